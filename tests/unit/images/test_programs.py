"""Etcd's programs for services: from a directory, from the archive of a release, and what is refused."""

from __future__ import annotations

import io
import tarfile
from typing import TYPE_CHECKING

import pytest

from nornir_etcd.exceptions import ImageError
from nornir_etcd.images.programs import pack_from_path
from tests.mentions import Mentions
from tests.unit.images.archives import program

if TYPE_CHECKING:
    from pathlib import Path

PLATFORM = "linux/amd64"


@pytest.fixture(autouse=True)
def _own_cache(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))


def released(path: Path, files: dict[str, bytes]) -> Path:
    """Write an archive as etcd's releases have it."""
    with tarfile.open(path, "w:gz") as tar:
        for name, content in files.items():
            entry = tarfile.TarInfo(f"etcd-v3.5.16-linux-amd64/{name}")
            entry.size = len(content)
            tar.addfile(entry, io.BytesIO(content))
    return path


def content(packed: Path) -> dict[str, tuple[bytes, int]]:
    """Return content and mode of each file in an archive."""
    with tarfile.open(packed) as tar:
        return {one.name: (found.read(), one.mode) for one in tar if (found := tar.extractfile(one))}


def test_a_directory_and_an_archive_with_the_same_programs_give_the_same_bytes(tmp_path: Path) -> None:
    files = {"README.md": b"text", "etcd": program(), "etcdctl": program(content=b"ctl")}
    folder = tmp_path / "programs"
    folder.mkdir()
    for name, one in files.items():
        (folder / name).write_bytes(one)
    packed = [pack_from_path(folder, PLATFORM), pack_from_path(released(tmp_path / "etcd.tar.gz", files), PLATFORM)]
    assert content(packed[0]) == {"etcd": (files["etcd"], 0o755), "etcdctl": (files["etcdctl"], 0o755)}
    assert packed[0].read_bytes() == packed[1].read_bytes()
    changed = packed[0].stat().st_ino
    assert pack_from_path(folder, PLATFORM).stat().st_ino == changed


@pytest.mark.parametrize(
    ("files", "line"),
    [
        ({"etcd": program(183)}, Mentions("linux/amd64", "arm64")),
        ({"etcd": b"#!/bin/sh\n"}, Mentions("no program", "Linux")),
        ({"etcdctl": program()}, Mentions("not contain", "etcd")),
    ],
)
def test_what_is_no_etcd_for_the_host_is_refused_in_one_line(
    tmp_path: Path, files: dict[str, bytes], line: Mentions
) -> None:
    path = released(tmp_path / "etcd.tar.gz", files)
    with pytest.raises(ImageError) as refused:
        pack_from_path(path, PLATFORM)
    assert str(refused.value).startswith(f"{path}: ")
    assert str(refused.value) == line


def test_a_path_without_an_archive_is_refused(tmp_path: Path) -> None:
    (tmp_path / "page").write_text("<html>")
    for name, line in (("page", "expected a tar"), ("none", "No such file or directory")):
        with pytest.raises(ImageError, match=line):
            pack_from_path(tmp_path / name, PLATFORM)


def test_a_cached_archive_is_not_used_for_another_platform(tmp_path: Path) -> None:
    path = released(tmp_path / "etcd.tar.gz", {"etcd": program()})
    pack_from_path(path, PLATFORM)
    with pytest.raises(ImageError, match="linux/arm64"):
        pack_from_path(path, "linux/arm64")
