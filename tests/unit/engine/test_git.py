"""Whether a checkout has the changes of the commit from which the hosts were last changed."""

import pytest

from nornir_etcd.engine.git import commit_time, inclusion_of
from tests.unit.repository import git

BEGIN = 1_700_000_000


@pytest.fixture
def commit(monkeypatch):
    """A function that writes a file and commits it, a minute after the previous commit."""
    minutes = iter(range(100))

    def make(folder, name, *options):
        monkeypatch.setenv("GIT_COMMITTER_DATE", f"{BEGIN + 60 * next(minutes)} +0000")
        (folder / name).write_text(name)
        git(folder, "add", "-A")
        git(folder, "commit", "-qm", name, *options)
        return git(folder, "rev-parse", "HEAD")

    return make


@pytest.fixture
def origin(tmp_path, commit):
    git(tmp_path, "init", "-qb", "main", "origin")
    commit(tmp_path / "origin", "first")
    return tmp_path / "origin"


def clone(origin, *options):
    git(origin.parent, "clone", "-q", *options, origin.as_uri(), "clone")
    return origin.parent / "clone"


def test_a_commit_counts_once_it_is_merged_and_not_when_it_is_only_fetched(origin, commit):
    copy = clone(origin)
    theirs = commit(origin, "theirs")
    commit(copy, "ours")
    assert inclusion_of(copy, theirs, BEGIN) == "missing"
    git(copy, "fetch", "-q")
    assert inclusion_of(copy, theirs, BEGIN) == "unmerged"
    git(copy, "merge", "-q", "--no-edit", "origin/main")
    assert inclusion_of(copy, theirs, BEGIN) == "included"


def test_an_amended_or_rebased_commit_counts(origin, commit):
    amended = commit(origin, "typo")
    commit(origin, "correction", "--amend")
    assert inclusion_of(origin, amended, BEGIN) == "included"
    git(origin, "switch", "-qc", "topic")
    picked = commit(origin, "topic")
    git(origin, "switch", "-q", "main")
    commit(origin, "other")
    assert inclusion_of(origin, picked, BEGIN) == "unmerged"
    git(origin, "cherry-pick", picked)
    assert inclusion_of(origin, picked, BEGIN) == "included"


def test_a_checkout_that_has_gone_back_lacks_the_commit(origin, commit):
    newer = commit(origin, "newer")
    git(origin, "reset", "-q", "--hard", "HEAD~")
    assert inclusion_of(origin, newer, BEGIN) == "unmerged"


def test_a_shallow_clone_lacks_only_what_is_newer_than_its_history(origin, commit):
    older = commit(origin, "older")
    commit(origin, "cloned")
    copy = clone(origin, "--depth=1")
    newer = commit(origin, "newer")
    assert inclusion_of(copy, older, commit_time(origin, older)) == "included"
    assert inclusion_of(copy, newer, commit_time(origin, newer)) == "missing"


def test_a_partial_clone_fetches_nothing(origin, commit):
    git(origin, "config", "uploadpack.allowFilter", "true")
    git(origin, "config", "uploadpack.allowAnySHA1InWant", "true")
    copy = clone(origin, "--filter=blob:none")
    assert inclusion_of(copy, commit(origin, "newer"), BEGIN) == "missing"


@pytest.mark.parametrize("text", ["HEAD", "main", "--all", "", "0" * 40])
def test_only_the_full_id_of_a_commit_is_looked_up(origin, text):
    assert inclusion_of(origin, text, BEGIN) == "missing"
