"""A copy of the workspace that lacks a colleague's commit undoes nothing without a confirmation."""

import shutil
from types import FunctionType

import pytest

import nornir_etcd
from nornir_etcd.engine.git import commit_of
from nornir_etcd.model.history import HISTORY_FILE
from tests.mentions import Mentions
from tests.unit.repository import git
from tests.unit.simulation.harness import NEW, Harness
from tests.unit.simulation.swaps import swapped

pytestmark = pytest.mark.costly

REAL_COMMIT_OF = FunctionType(commit_of.__code__, commit_of.__globals__)


@pytest.fixture
def team(tmp_path):
    """A cluster whose workspace is in Git."""
    with Harness(tmp_path) as harness, swapped(commit_of, REAL_COMMIT_OF):
        git(harness.workspace, "init", "-q")
        commit(harness)
        yield harness


def commit(harness, *options):
    git(harness.workspace, "add", "-A")
    git(harness.workspace, "commit", "-qm", "settings", *options)
    return git(harness.workspace, "rev-parse", "HEAD")


def by_colleague(harness, *words, host=None, **settings):
    """Run a command from a new commit with these settings, and return to the commit before. Return the new one."""
    before = dict(harness.settings), {name: dict(values) for name, values in harness.variables.items()}
    harness.set(host, **settings)
    theirs = commit(harness, "--allow-empty")
    result = harness.cli(*words)
    assert result.code == 0, result.output
    git(harness.workspace, "reset", "-q", "--hard", "HEAD~")
    harness.settings, harness.variables = before
    harness.set()
    harness.log.clear()
    return theirs


def codes(report):
    return [refusal.code for refusal in report.clusters[0].refused]


def test_verify_and_a_dry_run_name_the_commit_and_deploy_needs_the_confirmation(team):
    theirs = by_colleague(team, "deploy", etcd_snapshot_count=20000)[:10]
    remedies = {finding.remedy for finding in nornir_etcd.verify(team.nr).findings if finding.code == "manifest.drift"}
    assert list(remedies) == [Mentions(theirs, "git pull", without=["deploy"])]
    (planned,) = nornir_etcd.deploy(team.nr, dry_run=True).clusters
    assert planned.notes[0] == Mentions(theirs, "--snapshot-count from 20000 to 10000")
    assert planned.confirmations == ["--accept-revert"]
    result = team.cli("deploy")
    assert result.stdout.splitlines()[0] == Mentions("REFUSED", theirs)
    assert codes(nornir_etcd.upgrade(team.nr, to=NEW)) == ["confirm.revert"]
    assert team.log == []
    assert team.cli("deploy", "--accept-revert").code == 0
    team.set(etcd_snapshot_count=30000)
    assert team.cli("deploy").code == 0


def test_work_that_undoes_nothing_runs_and_does_not_hide_the_commit(team):
    by_colleague(team, "deploy", etcd_snapshot_count=20000)
    assert team.cli("certs", "renew", "--force").code == 0
    assert team.cli("move-leader").code == 0
    assert codes(nornir_etcd.deploy(team.nr)) == ["confirm.revert"]
    team.add_host()
    assert codes(nornir_etcd.members_apply(team.nr)) == ["confirm.revert"]


def test_a_commit_that_has_changed_no_setting_needs_no_confirmation(team):
    by_colleague(team, "certs", "renew", "--force")
    team.set(etcd_snapshot_count=20000)
    assert team.cli("deploy").code == 0


def test_one_user_who_edits_amends_and_discards_is_never_asked(team):
    for count, then in ((20000, ("--amend",)), (30000, ()), (40000, None), (30000, None)):
        team.set(etcd_snapshot_count=count)
        result = team.cli("deploy")
        assert result.code == 0, result.output
        if then is not None:
            commit(team, *then)


def test_uncommitted_changes_of_another_copy_count(team):
    team.set(etcd_snapshot_count=20000)
    assert team.cli("deploy").code == 0
    team.workspace = shutil.copytree(team.workspace, team.folder / "other")
    git(team.workspace, "checkout", "-q", ".")
    assert team.cli("deploy").output == Mentions("REFUSED", "uncommitted")


def test_a_copy_without_git_lacks_every_commit(team):
    team.set(etcd_snapshot_count=20000)
    commit(team)
    assert team.cli("deploy").code == 0
    team.workspace = shutil.copytree(team.workspace, team.folder / "other", ignore=shutil.ignore_patterns(".git"))
    team.set(etcd_snapshot_count=10000)
    assert codes(nornir_etcd.deploy(team.nr)) == ["confirm.revert"]


def test_a_record_without_the_id_of_a_commit_is_ignored(team):
    theirs = by_colleague(team, "deploy", etcd_snapshot_count=20000)
    for name in team.variables:
        history = team.file_on(name, HISTORY_FILE)
        history.write_text(history.read_text().replace(theirs, "--all"))
    assert not nornir_etcd.deploy(team.nr, dry_run=True).clusters[0].confirmations


def test_a_removed_member_is_not_added_again(team):
    by_colleague(team, "members", "apply", "--accept-no-margin", host="master-3", etcd_member="absent")
    assert team.cli("deploy").output == Mentions("REFUSED", "was removed")


def test_a_renewal_does_not_drop_a_name(team):
    by_colleague(team, "certs", etcd_extra_sans=["etcd.example.org"])
    assert team.cli("certs", "renew", "--force").output == Mentions("REFUSED", "etcd.example.org")
    assert team.cli("certs", "renew", "--force", "--accept-revert").code == 0


def test_no_confirmation_allows_a_quota_below_the_database(team):
    team.set(etcd_quota_backend_bytes="100Mi")
    commit(team)
    by_colleague(team, "deploy", etcd_quota_backend_bytes="4Gi")
    assert codes(nornir_etcd.deploy(team.nr)) == ["confirm.revert", "plan.stops_serving"]
    assert codes(nornir_etcd.deploy(team.nr, accept_revert=True)) == ["plan.stops_serving"]
    assert team.log == []


def test_a_stopped_cluster_is_not_started_or_recovered_with_a_quota_below_its_database(harness):
    for name in harness.variables:
        harness.stop(name)
    harness.set(etcd_quota_backend_bytes="100Mi")
    assert codes(nornir_etcd.deploy(harness.nr)) == ["plan.stops_serving"]
    harness.switch_off("master-2")
    harness.switch_off("master-3")
    report = nornir_etcd.recover(harness.nr, lost=["master-2", "master-3"], confirm="example")
    assert codes(report) == ["plan.stops_serving"]
    assert harness.log == []
