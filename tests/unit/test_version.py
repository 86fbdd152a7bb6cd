"""The version comes from Git, and each commit installs over the one before."""

from __future__ import annotations

import re
import shutil
import sys
from typing import TYPE_CHECKING

import pytest
from packaging.version import Version

import hatch_build
from hatch_build import RELEASE
from tests.unit.program import PROGRAM, ROOT, run
from tests.unit.repository import git

if TYPE_CHECKING:
    from pathlib import Path

EARLIER = Version("0.1.1.post99999")
"""Above all builds before 0.2.0: they were 0.1.0, and then 0.1.1.postN."""
NEEDED = ("pyproject.toml", "hatch_build.py", "README.md", "LICENSE")


@pytest.fixture
def source(tmp_path: Path) -> Path:
    """What the build reads, without Git."""
    folder = tmp_path / "source"
    (folder / "nornir_etcd").mkdir(parents=True)
    for name in NEEDED:
        shutil.copy(ROOT / name, folder)
    return folder


def commit(folder: Path) -> Version:
    """Add a commit, and return the version that is built from it."""
    git(folder, "add", "--all")
    git(folder, "commit", "--quiet", "--allow-empty", "--message", "a change")
    return version_of(folder)


def version_of(folder: Path) -> Version:
    return Version(hatch_build.version(folder))


def built(folder: Path) -> Version:
    """Return the version as the build backend reads it."""
    done = run(sys.executable, "-m", "hatchling", "metadata", "version", cwd=folder)
    assert done.code == 0, done.err
    return Version(done.out.strip())


@pytest.mark.costly
def test_the_version_is_the_release_with_the_number_of_commits_and_the_last_one(source: Path) -> None:
    git(source, "init", "--quiet")
    git(source, "config", "core.abbrev", "5")
    commit(source)
    commit(source)
    version = built(source)
    assert str(version) == f"{RELEASE}.post2+g{git(source, 'rev-parse', 'HEAD')[:9]}"
    assert not version.is_prerelease, "pip would skip it"


@pytest.mark.costly
@pytest.mark.parametrize("tag", [f"v{RELEASE}", "v0.1.0", "v9.0.0", "before-the-move"])
def test_each_commit_sorts_above_the_last_and_a_tag_changes_nothing(source: Path, tag: str) -> None:
    git(source, "init", "--quiet")
    versions = [EARLIER, commit(source), commit(source)]
    git(source, "tag", tag)
    assert version_of(source) == versions[-1]
    versions += [commit(source), commit(source)]
    assert versions == sorted(set(versions))


@pytest.mark.costly
def test_a_merge_sorts_above_both_of_its_parents(source: Path) -> None:
    git(source, "init", "--quiet", "--initial-branch", "main")
    commit(source)
    git(source, "checkout", "--quiet", "-b", "longer")
    parents = [commit(source) for _ in range(3)]
    git(source, "checkout", "--quiet", "main")
    (source / "new").touch()
    parents.append(commit(source))
    git(source, "merge", "--quiet", "--no-edit", "longer")
    assert version_of(source) > max(parents)


@pytest.mark.costly
def test_changed_files_show_in_the_version_and_the_index_is_not_written(source: Path) -> None:
    git(source, "init", "--quiet")
    clean = commit(source)
    index = (source / ".git/index").stat()
    (source / "wheels").mkdir()
    (source / "wheels/some.whl").touch()
    (source / "LICENSE").touch()
    assert version_of(source) == clean
    (source / "README.md").write_text("changed", encoding="utf-8")
    dirty = version_of(source)
    assert str(dirty) == f"{clean}.dirty"
    assert (source / ".git/index").stat().st_mtime_ns == index.st_mtime_ns
    assert clean < dirty < commit(source)


@pytest.mark.costly
def test_a_shallow_clone_warns_and_never_sorts_above_a_later_commit(
    source: Path, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    git(source, "init", "--quiet")
    commit(source)
    complete = commit(source)
    clone = tmp_path / "clone"
    git(tmp_path, "clone", "--quiet", "--depth=1", source.as_uri(), str(clone))
    shallow = version_of(clone)
    assert "git fetch --unshallow" in capsys.readouterr().err
    assert EARLIER < shallow < complete
    assert shallow.local == complete.local

    later = commit(source)
    git(clone, "pull", "--quiet", "--ff-only")
    assert shallow < version_of(clone) < later
    git(clone, "fetch", "--quiet", "--unshallow")
    capsys.readouterr()
    assert version_of(clone) == later
    assert capsys.readouterr().err == ""


@pytest.mark.costly
def test_sources_without_git_have_the_release_even_inside_another_repository(source: Path, tmp_path: Path) -> None:
    git(tmp_path, "init", "--quiet")
    commit(tmp_path)
    assert built(source) == Version(RELEASE) > EARLIER


def test_a_clone_without_the_program_git_has_the_release_and_warns(
    source: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    git(source, "init", "--quiet")
    commit(source)
    monkeypatch.setenv("PATH", str(source))
    assert version_of(source) == Version(RELEASE)
    assert "with git installed" in capsys.readouterr().err


def test_the_newest_release_in_the_changelog_is_this_one() -> None:
    changelog = (ROOT / "CHANGELOG.md").read_text(encoding="utf-8")
    assert re.findall(r"(?m)^## (\d+\.\d+\.\d+)", changelog)[:1] == [RELEASE]


@pytest.mark.costly
def test_an_sdist_keeps_the_version_of_its_commit(source: Path, tmp_path: Path) -> None:
    git(source, "init", "--quiet")
    version = commit(source)
    assert run(sys.executable, "-m", "hatchling", "build", "-t", "sdist", "-d", str(tmp_path), cwd=source).code == 0
    (made,) = tmp_path.glob("*.tar.gz")
    shutil.unpack_archive(made, tmp_path / "unpacked", filter="data")
    (unpacked,) = (tmp_path / "unpacked").iterdir()
    assert built(unpacked) == version


def test_the_program_shows_its_version(tmp_path: Path) -> None:
    name, version = run(PROGRAM, "--version", cwd=tmp_path).out.split()
    assert name == "nornir-etcd"
    assert Version(version) > EARLIER
