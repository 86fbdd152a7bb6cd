"""Which releases the contract tests get on a machine that has no cache of the lab yet."""

from __future__ import annotations

import json
import runpy
from pathlib import Path
from typing import Any

import pytest

from nornir_etcd.lab import LabError, archives, debian
from nornir_etcd.lab.registry_storage import RegistryStorage

MODULE = Path(__file__).parents[2] / "contract/releases.py"
TAGS = ["3.4.23-0", "3.5.16-0", "3.5.30-0"]


@pytest.fixture(autouse=True)
def _new_machine(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    monkeypatch.delenv("CI", raising=False)
    monkeypatch.delenv(archives.FOLDER_VARIABLE, raising=False)
    monkeypatch.setattr("tests.effort.TRIES", "some")
    assert debian.valid_build(debian.build_directory()) is None


def load() -> dict[str, Any]:
    return runpy.run_path(str(MODULE))


def without_mirror(monkeypatch: pytest.MonkeyPatch) -> None:
    def fail() -> str:
        raise LabError("lab: no mirror")

    monkeypatch.setattr(debian, "debian_mirror", fail)


def test_debians_releases_are_fetched_first(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    def build(directory: Path) -> None:
        """Stands in for the download: each etcd is a file with its tag."""
        (directory / "build/bin").mkdir(parents=True)
        storage = RegistryStorage(directory / "build/registry")
        for tag in TAGS:
            (directory / tag).write_text(tag)
            storage.add_image(debian.REPOSITORY, tag, {"usr/local/bin/etcd": directory / tag}, ["etcd"])
        (directory / "build/build.json").write_text(json.dumps({"tags": TAGS, "files": {}}))

    monkeypatch.setattr(debian, "_build_from_packages", build)
    module = load()
    assert module["RELEASES"] == [TAGS[0], TAGS[-1]]
    assert [(module["programs"](tag, tmp_path) / "etcd").read_text() for tag in TAGS] == TAGS


def test_without_a_mirror_they_are_skipped_and_never_replaced_by_etcd_distros(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    without_mirror(monkeypatch)
    module = load()
    (only,) = module["RELEASES"]
    assert [(mark.name, mark.args) for mark in only.marks] == [("cannot_run", ("lab: no mirror",))]
    with pytest.raises(LabError, match="no mirror"):
        module["programs"](TAGS[-1], tmp_path)


def test_without_a_mirror_ci_fails(monkeypatch: pytest.MonkeyPatch) -> None:
    without_mirror(monkeypatch)
    monkeypatch.setenv("CI", "true")
    with pytest.raises(LabError, match="no mirror"):
        load()


def with_build(monkeypatch: pytest.MonkeyPatch, tags: list[str], missing: dict[str, str]) -> dict[str, Any]:
    monkeypatch.setattr(debian, "ready_build", lambda: debian.DebianBuild(tags, Path(), [], Path(), missing))
    return load()


def test_tests_follow_sid_to_its_next_release(monkeypatch: pytest.MonkeyPatch) -> None:
    module = with_build(monkeypatch, [*TAGS[:2], "3.5.41-0"], {})
    assert [module[name]() for name in ("newer_release", "newer_patch", "release_that_defragments")] == ["3.5.41-0"] * 3
    module = with_build(monkeypatch, [*TAGS[:2], "3.6.20-0"], {})
    assert module["release_that_defragments"]() == "3.6.20-0"
    with pytest.raises(pytest.skip.Exception, match=r"no patch release after 3\.5\.16: Debian has .*3\.6\.20"):
        module["newer_patch"]()


@pytest.mark.parametrize(("ci", "end"), [("", pytest.skip.Exception), ("true", pytest.fail.Exception)])
def test_without_sid_only_tests_that_need_its_release_end_with_the_reason(
    ci: str, end: type[BaseException], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("CI", ci)
    module = with_build(monkeypatch, TAGS[:2], {"sid": "404 Not Found"})
    module["need_debian"]()
    assert module["older_minor"]() == TAGS[0]
    with pytest.raises(end, match="Debian's sid could not be read: 404 Not Found"):
        module["newer_release"]()
