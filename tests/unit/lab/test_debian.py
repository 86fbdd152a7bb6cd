from __future__ import annotations

import json
import os
import time
from typing import TYPE_CHECKING

import pytest

from nornir_etcd.lab import LabError, debian
from tests.contract.releases import need_debian
from tests.unit.tools import need

if TYPE_CHECKING:
    from pathlib import Path

TAG = "3.5.16-0"


@pytest.fixture
def kept(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """A sound build, and a mirror that refuses connections: what is not kept cannot be had."""
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))
    monkeypatch.setattr(debian, "debian_mirror", lambda: "http://127.0.0.1:9/debian")
    directory = debian.build_directory()
    (directory / "bin").mkdir(parents=True)
    (directory / "bin/etcdctl").write_text("x" * 10)
    (directory / "build.json").write_text(json.dumps({"tags": [TAG], "files": {"bin/etcdctl": 10}}))
    return directory


def set_age(directory: Path, seconds: float) -> None:
    os.utime(directory / "build.json", times=(time.time(), time.time() - seconds))


def test_a_sound_build_is_used_as_it_is(kept: Path) -> None:
    build = debian.ready_build()
    assert (build.tags, [tool.name for tool in build.tools]) == ([TAG], ["etcdctl"])
    assert build.storage == kept / "registry"
    assert build.cfssl.relative_to(kept).as_posix() == "cfssl/cfssl"


@pytest.mark.costly
@pytest.mark.parametrize("damage", ["shorter", "missing", "no list"])
def test_a_damaged_build_is_not_used_and_the_reason_why_no_other_could_be_made_is_shown(
    kept: Path, damage: str
) -> None:
    if damage == "shorter":
        (kept / "bin/etcdctl").write_text("x" * 9)
    else:
        (kept / ("bin/etcdctl" if damage == "missing" else "build.json")).unlink()
    with pytest.raises(LabError, match="apt-get"):
        debian.ready_build()
    assert [path.name for path in kept.parent.iterdir() if ".new-" in path.name] == []


@pytest.mark.costly
def test_an_old_build_stays_in_use_if_no_new_one_can_be_made_and_is_tried_again_later(kept: Path) -> None:
    set_age(kept, debian.MAX_AGE_SECONDS + 3600)
    assert debian.ready_build().tags == [TAG]
    age = time.time() - (kept / "build.json").stat().st_mtime
    assert debian.MAX_AGE_SECONDS - debian.RETRY_SECONDS - 60 < age < debian.MAX_AGE_SECONDS


@pytest.mark.costly
def test_what_a_killed_build_has_left_goes_with_the_next(kept: Path) -> None:
    left = kept.parent / f"{kept.name}.new-killed"
    left.mkdir()
    set_age(kept, debian.MAX_AGE_SECONDS + 3600)
    debian.ready_build()
    assert not left.exists()


def test_a_build_is_not_replaced_by_one_that_lacks_a_suite(kept: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    def build_without_sid(directory: Path) -> None:
        (directory / "build/bin").mkdir(parents=True)
        (directory / "build/build.json").write_text(json.dumps({"tags": [], "missing": {"sid": "404"}, "files": {}}))

    monkeypatch.setattr(debian, "_build_from_packages", build_without_sid)
    set_age(kept, debian.MAX_AGE_SECONDS + 3600)
    assert debian.ready_build().tags == [TAG]


@pytest.mark.long
def test_one_stable_suite_is_enough_and_the_others_are_tried_again(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """With the real mirror, which has no suite of this name."""
    need_debian()
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))
    monkeypatch.setattr(debian, "FURTHER_SUITES", ("no-such-suite",))
    build = debian.ready_build()
    assert (build.tags, list(build.missing)) == ([TAG], ["no-such-suite"])
    assert "apt-get" in build.missing["no-such-suite"]
    assert [tool.name for tool in build.tools] == ["etcdctl", "etcdutl"]
    age = time.time() - (debian.build_directory() / "build.json").stat().st_mtime
    assert debian.MAX_AGE_SECONDS - debian.RETRY_SECONDS - 60 < age < debian.MAX_AGE_SECONDS


def test_the_user_can_name_a_mirror(monkeypatch: pytest.MonkeyPatch) -> None:
    need("apt-get", "apt")
    monkeypatch.setenv(debian.MIRROR_VARIABLE, "http://127.0.0.1:9/debian\n")
    assert debian.debian_mirror() == "http://127.0.0.1:9/debian"
    monkeypatch.setenv(debian.MIRROR_VARIABLE, "deb http://127.0.0.1:9/debian trixie main")
    with pytest.raises(LabError, match="LAB_DEBIAN_MIRROR: expected one URL"):
        debian.debian_mirror()


def test_a_machine_without_debians_sources_is_told_how_to_name_a_mirror(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    need("apt-get", "apt")
    (tmp_path / "sources.list").write_text("deb http://127.0.0.1:9/ubuntu noble main\n")
    (tmp_path / "apt.conf").write_text(f'Dir::Etc "{tmp_path}";\n')
    monkeypatch.setenv("APT_CONFIG", str(tmp_path / "apt.conf"))
    monkeypatch.delenv(debian.MIRROR_VARIABLE, raising=False)
    with pytest.raises(LabError, match="no Debian mirror; name one: LAB_DEBIAN_MIRROR="):
        debian.debian_mirror()
