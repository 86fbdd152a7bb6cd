"""A folder as a store: files appear whole or not at all, and only their owner can read them."""

from __future__ import annotations

import errno
import fcntl
import os
from typing import TYPE_CHECKING

import pytest

from nornir_etcd.backups.files import ABANDONED_SECONDS, MAX_SMALL_FILE_BYTES
from nornir_etcd.backups.folder import FolderStore
from nornir_etcd.backups.watched import WatchedFolder
from nornir_etcd.exceptions import BackupDamaged, BackupError

if TYPE_CHECKING:
    from pathlib import Path


@pytest.fixture(params=[FolderStore, WatchedFolder])
def store(request: pytest.FixtureRequest, tmp_path: Path) -> FolderStore:
    """A folder, alone and as it is used: in a process of its own."""
    made: FolderStore = request.param(tmp_path / "a" / "backups")
    return made


def test_an_empty_store_has_no_backups(store: FolderStore) -> None:
    assert (store.names("east"), store.folders()) == ((), ())
    with pytest.raises(BackupDamaged, match="no such file"):
        store.read("east/x")


def test_a_file_appears_when_it_is_complete(store: FolderStore, tmp_path: Path) -> None:
    with store.writing("east/x") as file:
        file.write(b"one")
        assert not store.names("east")
        file.write(b"two")
    assert store.names("east") == ("x",)
    assert store.read("east/x") == b"onetwo"
    assert store.folders() == ("east",)
    found = [path for path in tmp_path.rglob("*") if path.name != ".gitignore"]
    assert {oct(path.stat().st_mode & 0o777) for path in found} == {"0o700", "0o600"}
    assert (tmp_path / "a" / "backups" / ".gitignore").read_bytes() == b"*\n"


def test_a_file_is_never_replaced(store: FolderStore) -> None:
    store.put("east/x", b"first")
    with pytest.raises(BackupError, match="the file already exists"), store.writing("east/x"):
        pytest.fail("it was opened")
    with store.writing("east/y") as file:
        file.write(b"first")
        with pytest.raises(BackupError), store.writing("east/y"):
            pytest.fail("another run writes it")
    assert (store.read("east/x"), store.read("east/y")) == (b"first", b"first")


def test_an_interrupted_file_does_not_appear(store: FolderStore, tmp_path: Path) -> None:
    def interrupted() -> None:
        with store.writing("east/x") as file:
            file.write(b"one")
            raise KeyboardInterrupt

    with pytest.raises(KeyboardInterrupt):
        interrupted()
    assert not list((tmp_path / "a/backups/east").iterdir())


def test_the_next_run_removes_what_a_killed_one_left_but_not_what_may_still_grow(
    store: FolderStore, tmp_path: Path
) -> None:
    folder = tmp_path / "a/backups/east"
    with store.writing("east/running") as running:
        running.write(b"one")
        killed = folder / ".killed.incomplete"
        new = folder / ".new.incomplete"
        for path in (killed, new):
            path.touch()
        before = new.stat().st_mtime - 60
        for path in (killed, folder / ".running.incomplete"):
            os.utime(path, (before, before))
        with store.writing("east/y"):
            pass
        running.write(b"two")
    assert sorted(path.name for path in folder.iterdir()) == [".new.incomplete", "running", "y"]
    assert store.read("east/running") == b"onetwo"


def test_without_locks_only_old_files_are_abandoned(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """No file system without locks can be mounted here: the error of flock is a fake."""

    def flock(_file: object, _operation: int) -> None:
        raise OSError(errno.ENOLCK, os.strerror(errno.ENOLCK))

    monkeypatch.setattr(fcntl, "flock", flock)
    store = FolderStore(tmp_path / "a" / "backups")
    store.put("east/x", b"")
    folder = tmp_path / "a/backups/east"
    for name, age in ((".old.incomplete", ABANDONED_SECONDS + 60), (".paused.incomplete", 60)):
        (folder / name).touch()
        before = (folder / name).stat().st_mtime - age
        os.utime(folder / name, (before, before))
    store.remove_abandoned("east")
    assert sorted(path.name for path in folder.iterdir()) == [".paused.incomplete", "x"]


@pytest.mark.costly
def test_a_large_file_is_not_read_at_once(store: FolderStore) -> None:
    store.put("east/x", bytes(MAX_SMALL_FILE_BYTES + 1))
    with pytest.raises(BackupDamaged, match="it is larger than 16 MiB"):
        store.read("east/x")


def test_errors_name_the_file(store: FolderStore, tmp_path: Path) -> None:
    (tmp_path / "a").write_text("no folder", encoding="utf-8")
    for work in (lambda: store.put("east/x", b""), lambda: store.names("east"), store.folders):
        with pytest.raises(BackupError, match=f"^{tmp_path}/a/backups.*: Not a directory$"):
            work()
