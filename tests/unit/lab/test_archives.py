"""A folder of etcd's release archives: which files count, and what is taken out of them."""

from __future__ import annotations

import io
import random
import stat
import tarfile
from typing import TYPE_CHECKING

import pytest

from nornir_etcd.lab import LabError
from nornir_etcd.lab.archives import add_etcd_image, find_archives, unpack_binaries
from nornir_etcd.lab.debian import REPOSITORY
from nornir_etcd.lab.registry_storage import RegistryStorage
from tests.mentions import Mentions

if TYPE_CHECKING:
    from collections.abc import Mapping
    from pathlib import Path

TOP = "etcd-v3.6.5-linux-amd64"
RELEASE = {f"{TOP}/{name}": name.encode() for name in ("README.md", "etcd", "etcdctl", "etcdutl")}


@pytest.fixture(autouse=True)
def _amd64(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("platform.machine", lambda: "x86_64")


def archive(folder: Path, files: Mapping[str, bytes]) -> Path:
    path = folder / f"{TOP}.tar.gz"
    with tarfile.open(path, "w:gz") as tar:
        for name, content in files.items():
            entry = tarfile.TarInfo(name)
            entry.size = len(content)
            tar.addfile(entry, io.BytesIO(content))
    return path


def refusal(path: Path) -> str:
    """Return why an archive is not unpacked, and hold that nothing of it is."""
    target = path.with_name("programs")
    with pytest.raises(LabError) as caught:
        unpack_binaries(path, target)
    assert not target.exists()
    assert "\n" not in str(caught.value)
    return str(caught.value).removeprefix(f"lab: {path}: ")


def test_archives_are_found_by_the_tag_of_their_image_oldest_first(tmp_path: Path) -> None:
    paths = {version: tmp_path / f"etcd-v{version}-linux-amd64.tar.gz" for version in ("3.6.5", "3.6.14", "3.7.1")}
    for path in paths.values():
        path.touch()
    assert list(find_archives(tmp_path).items()) == [(f"{version}-0", path) for version, path in paths.items()]


@pytest.mark.parametrize(
    "name",
    [
        "etcd-v3.6.5-linux-arm64.tar.gz",
        "etcd-v3.6.5-darwin-amd64.zip",
        "etcd-v3.6.5-linux-amd64.tar.gz.part",
        "etcd-v3.7.0-rc.0-linux-amd64.tar.gz",
        "etcd-3.6.5.tar.gz",
        "SHA256SUMS",
    ],
)
def test_other_files_are_ignored(name: str, tmp_path: Path) -> None:
    (tmp_path / name).touch()
    (tmp_path / "etcd-v3.5.33-linux-amd64.tar.gz").touch()
    assert list(find_archives(tmp_path)) == ["3.5.33-0"]


def test_the_machines_architecture_chooses_the_archive(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("platform.machine", lambda: "aarch64")
    (tmp_path / "etcd-v3.6.5-linux-amd64.tar.gz").touch()
    with pytest.raises(LabError, match=r"named etcd-vX\.Y\.Z-linux-arm64\.tar\.gz$"):
        find_archives(tmp_path)
    (tmp_path / "etcd-v3.6.5-linux-arm64.tar.gz").touch()
    assert find_archives(tmp_path) == {"3.6.5-0": tmp_path / "etcd-v3.6.5-linux-arm64.tar.gz"}


@pytest.mark.parametrize("name", ["empty", "missing", f"{TOP}.tar.gz"])
def test_an_empty_folder_a_missing_one_and_a_file_are_refused(name: str, tmp_path: Path) -> None:
    (tmp_path / "empty").mkdir()
    archive(tmp_path, RELEASE)
    with pytest.raises(LabError) as caught:
        find_archives(tmp_path / name)
    expected = Mentions(f"lab: {tmp_path / name}:", "etcd-vX.Y.Z-linux-amd64.tar.gz", lines=1)
    assert str(caught.value) == expected


def test_only_the_programs_are_unpacked_and_can_be_run(tmp_path: Path) -> None:
    written = unpack_binaries(archive(tmp_path, RELEASE), tmp_path / "bin")
    assert written == sorted((tmp_path / "bin").iterdir())
    assert {path.name: path.read_text() for path in written} == {name: name for name in ("etcd", "etcdctl", "etcdutl")}
    assert {stat.S_IMODE(path.stat().st_mode) for path in written} == {0o755}


def test_an_archive_of_3_4_has_no_etcdutl(tmp_path: Path) -> None:
    files = {name: content for name, content in RELEASE.items() if content != b"etcdutl"}
    assert [path.name for path in unpack_binaries(archive(tmp_path, files), tmp_path / "bin")] == ["etcd", "etcdctl"]


@pytest.mark.parametrize("kept", [0, 5, 200, 60_000, -4])
def test_a_truncated_archive_is_refused(kept: int, tmp_path: Path) -> None:
    noise = random.Random(0).randbytes(100_000)  # noqa: S311 - only has to resist compression
    path = archive(tmp_path, RELEASE | {f"{TOP}/etcdutl": noise})
    path.write_bytes(path.read_bytes()[:kept])
    line = refusal(path)
    assert line.startswith("cannot be read (")
    assert line.endswith("); download it again")


def test_an_archive_with_a_changed_byte_is_refused(tmp_path: Path) -> None:
    noise = random.Random(0).randbytes(100_000)  # noqa: S311 - the same
    path = archive(tmp_path, RELEASE | {f"{TOP}/etcdutl": noise})
    content = bytearray(path.read_bytes())
    content[60_000] ^= 0xFF
    path.write_bytes(content)
    assert refusal(path).startswith("cannot be read (")


def test_a_web_page_under_the_name_of_an_archive_is_refused(tmp_path: Path) -> None:
    path = tmp_path / f"{TOP}.tar.gz"
    path.write_text("<html>Not Found</html>")
    assert refusal(path) == Mentions("Not a gzipped file", "download", lines=1)


@pytest.mark.parametrize(
    ("names", "missing"),
    [(["etcd-3.6.5/etcdctl/main.go", "etcd-3.6.5/go.mod"], "etcd and no etcdctl"), ([f"{TOP}/etcd"], "etcdctl")],
)
def test_an_archive_without_the_programs_is_refused(names: list[str], missing: str, tmp_path: Path) -> None:
    path = archive(tmp_path, dict.fromkeys(names, b"content"))
    assert refusal(path) == Mentions(f"no {missing}", "source", lines=1)


def test_the_image_of_an_archive_replaces_one_of_the_same_tag(tmp_path: Path) -> None:
    storage = RegistryStorage(tmp_path / "registry")
    (tmp_path / "debian").write_text("Debian's")
    storage.add_image(REPOSITORY, "3.6.5-0", {"usr/local/bin/etcd": tmp_path / "debian"}, ["etcd"])
    add_etcd_image(storage, "3.6.5-0", archive(tmp_path, RELEASE))
    for name in ("etcd", "etcdctl", "etcdutl"):
        assert storage.read_file(REPOSITORY, "3.6.5-0", f"usr/local/bin/{name}") == name.encode()
