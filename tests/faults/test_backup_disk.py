"""A disk that becomes full or no longer answers, under a backup or while one is read. It is a mount of its own."""

from __future__ import annotations

import ctypes
import os
import shutil
import struct
import subprocess
import sys
import tempfile
import time
from contextlib import closing, suppress
from typing import TYPE_CHECKING

import pytest

from nornir_etcd.apply.data.unpacked import UnpackedData
from nornir_etcd.backups import watched
from nornir_etcd.backups.archive import fetch, save_archive
from nornir_etcd.backups.folder import RESERVE_BYTES, FolderStore
from nornir_etcd.exceptions import BackupError
from nornir_etcd.settings import Settings
from nornir_etcd.testing import need_root
from tests.mentions import Mentions
from tests.unit.backups.samples import database, manifest, sources, stored
from tests.unit.cli.workspaces import CONFIG, HOSTS
from tests.unit.program import run

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

pytestmark = pytest.mark.lab

MIB = 1024 * 1024
COMMAND_TIMEOUT = 20.0  # seconds


@pytest.fixture
def disk(tmp_path: Path) -> Iterator[Path]:
    """A file system of 4 MiB."""
    need_root()
    place = tmp_path / "disk"
    place.mkdir()
    _run("mount", "-t", "tmpfs", "-o", f"size={4 * MIB},mode=0700", "tmpfs", str(place))
    try:
        yield place
    finally:
        _run("umount", str(place))


def _run(*command: str) -> None:
    subprocess.run(command, check=True, timeout=COMMAND_TIMEOUT)  # noqa: S603 - mount and umount of our own folder


def test_a_full_disk_leaves_the_former_backups_and_no_part_of_the_new_one(disk: Path) -> None:
    store = FolderStore(disk)
    stored(store, content=database(MIB))
    before = list(store.names("east"))
    files = set((disk / "east").iterdir())
    with pytest.raises(BackupError, match=": No space left on device"):
        stored(store, hours=1, content=database(3 * MIB))
    assert list(store.names("east")) == before
    assert set((disk / "east").iterdir()) == files


def test_a_backup_that_does_not_fit_ends_before_the_disk_is_full(disk: Path) -> None:
    _run("mount", "-o", f"remount,size={RESERVE_BYTES + 10 * MIB}", str(disk))
    (source, *_) = sources(database(RESERVE_BYTES + 16 * MIB))

    def chunks() -> Iterator[bytes]:
        for chunk in source.chunks:
            assert shutil.disk_usage(disk).free >= RESERVE_BYTES
            yield chunk

    with pytest.raises(BackupError, match=r"64 MiB.*etcd_backup_store"):
        save_archive(watched.WatchedFolder(disk), manifest(), [source._replace(chunks=chunks())], [])
    assert not list(disk.rglob("*.tar*"))


def test_a_file_system_without_a_size_is_not_full(disk: Path) -> None:
    _run("mount", "-o", "remount,size=0", str(disk))
    store = FolderStore(disk)
    assert store.room("east") is None
    stored(store, content=database(8 * MIB))


def test_a_full_disk_keeps_no_part_of_what_is_unpacked(disk: Path, tmp_path: Path) -> None:
    store = FolderStore(tmp_path / "backups")
    saved = stored(store, content=database(8 * MIB))
    with pytest.raises(BackupError, match=": No space left on device"):
        fetch(store, saved, None, disk / "out", lambda _: None)
    assert not list((disk / "out").iterdir())


def test_a_restore_unpacks_where_there_is_room_and_leaves_no_file(
    disk: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    content = database(8 * MIB)
    saved = stored(FolderStore(tmp_path / "backups"), content=content)
    settings = Settings.model_construct(
        etcd_backup_store=str(tmp_path / "backups"), generate_certs_dir=str(disk / "certs")
    )
    with closing(UnpackedData()) as data:
        monkeypatch.setattr(tempfile, "tempdir", str(disk))
        with pytest.raises(BackupError, match=rf"no room.*8\.42 MiB.*4\.00 MiB in {disk}"):
            data.read_backup(settings, saved, lambda _: int)
        monkeypatch.setattr(tempfile, "tempdir", str(tmp_path))
        source = data.read_backup(settings, saved, lambda _: int)
        assert b"".join(source.pieces(0, source.size)) == content
        assert {path.name for path in tmp_path.iterdir()} == {"backups", "disk"}
        assert source.snapshot.path.stat().st_mode & 0o777 == 0o600


@pytest.fixture
def dead(tmp_path: Path) -> Iterator[Path]:
    """A FUSE file system that takes requests and never answers, as sshfs does when its server is gone."""
    need_root()
    place = tmp_path / "dead"
    place.mkdir()
    device = os.open("/dev/fuse", os.O_RDWR | os.O_CLOEXEC)
    options = f"fd={device},rootmode=40000,user_id=0,group_id=0".encode()
    libc = ctypes.CDLL(None, use_errno=True)
    assert libc.mount(b"dead", os.fsencode(place), b"fuse", 0, options) == 0, os.strerror(ctypes.get_errno())
    try:
        number, readahead = struct.unpack_from("<8xQ32xI", request := os.read(device, 2**20))
        assert len(request) >= 56
        # struct fuse_out_header and fuse_init_out: https://github.com/libfuse/libfuse/blob/master/include/fuse_kernel.h
        answer = struct.pack("<IIIIHHIIHH32x", 7, 31, readahead, 0, 12, 9, 2**17, 1, 0, 0)
        os.write(device, struct.pack("<IiQ", 16 + len(answer), 0, number) + answer)
        yield place
    finally:
        os.close(device)  # this ends every request, and nobody waits any longer
        _run("umount", str(place))


def test_a_store_that_never_answers_ends_a_command_with_one_line(dead: Path, tmp_path: Path) -> None:
    for name, content in {"config.yaml": CONFIG, "hosts.yaml": HOSTS, "groups.yaml": "etcd: {}\n"}.items():
        (tmp_path / name).write_text(content, encoding="utf-8")
    code = (
        "import sys\nfrom nornir_etcd.backups import watched\nfrom nornir_etcd.cli.main import main\n"
        "watched.TIMEOUT_SECONDS = 2.0\n"
        f"sys.argv = ['nornir-etcd', 'backup', 'list', '--set', 'etcd_backup_store={dead}']\n"
        "main()\n"
    )
    done = run(sys.executable, "-c", code, cwd=tmp_path)
    assert (done.code, done.err) == (4, Mentions(f"error: {dead}:", "no answer", "2 s", "disk", lines=1))


@pytest.fixture
def frozen(tmp_path: Path) -> Iterator[Path]:
    """An ext4 of its own, which a test may freeze: then every write waits, and cannot be killed."""
    need_root()
    place = tmp_path / "frozen"
    image = tmp_path / "image"
    place.mkdir()
    with image.open("wb") as file:
        file.truncate(RESERVE_BYTES + 64 * MIB)
    _run("mkfs.ext4", "-q", str(image))
    _run("mount", "-o", "loop", str(image), str(place))
    try:
        yield place
    finally:
        with suppress(subprocess.CalledProcessError):  # the test may have done it
            _run("fsfreeze", "--unfreeze", str(place))
        _run("umount", "--lazy", str(place))  # what was left behind may still end


def test_no_backup_appears_if_the_disk_stops_answering_and_comes_back(
    frozen: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(watched, "TIMEOUT_SECONDS", 3.0)
    monkeypatch.setattr(watched, "_timed_out_at", {})
    store = watched.WatchedFolder(frozen / "backups")
    former = stored(store, content=database(MIB))
    (source, *_) = sources(database(16 * MIB))

    def chunks() -> Iterator[bytes]:
        for number, chunk in enumerate(source.chunks):
            if number == 100:
                _run("fsfreeze", "--freeze", str(frozen))
            yield chunk

    began = time.monotonic()
    with pytest.raises(BackupError, match=r"frozen/backups: .*no answer.* 3 s"):
        save_archive(store, manifest(hours=1), [source._replace(chunks=chunks())], [])
    assert time.monotonic() - began < 20
    _run("fsfreeze", "--unfreeze", str(frozen))
    monkeypatch.setattr(watched, "_timed_out_at", {})
    assert [name for name in store.names("east") if former.backup.id not in name] == []
    stored(store, hours=2, content=database(MIB))
