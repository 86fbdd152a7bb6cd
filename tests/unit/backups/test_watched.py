"""A folder that does not answer, or answers slowly. A named pipe stands for it: opening or reading it may wait."""

from __future__ import annotations

import os
import resource
import threading
import time
from typing import TYPE_CHECKING

import pytest

from nornir_etcd.backups import watched
from nornir_etcd.backups.folder import PART_BYTES
from nornir_etcd.backups.upkeep import cluster_stores
from nornir_etcd.backups.watched import WatchedFolder
from nornir_etcd.exceptions import BackupError
from tests.unit.builders import make_cluster

if TYPE_CHECKING:
    from pathlib import Path

LIMIT = 2.0


@pytest.fixture
def store(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> WatchedFolder:
    monkeypatch.setattr(watched, "TIMEOUT_SECONDS", LIMIT)
    monkeypatch.setattr(watched, "_timed_out_at", {})
    (tmp_path / "east").mkdir()
    os.mkfifo(tmp_path / "east/pipe")
    return WatchedFolder(tmp_path)


@pytest.mark.costly
def test_a_folder_that_does_not_answer_is_an_error_and_not_tried_again_at_once(
    store: WatchedFolder, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    began = time.monotonic()
    line = f"^{tmp_path}: .*no answer.* 2 s"
    with pytest.raises(BackupError, match=line):
        store.read("east/pipe")
    waited = time.monotonic() - began
    assert waited >= LIMIT
    for _ in range(100):
        with pytest.raises(BackupError, match=line):
            WatchedFolder(tmp_path).folders()
    assert time.monotonic() - began < waited + LIMIT
    monkeypatch.setattr(watched, "_timed_out_at", {})
    assert store.folders() == ("east",)


@pytest.mark.costly
def test_a_slow_folder_may_take_longer_than_the_limit_in_all(store: WatchedFolder, tmp_path: Path) -> None:
    def write() -> None:
        with (tmp_path / "east/pipe").open("wb", buffering=0) as pipe:
            for _ in range(6):
                time.sleep(LIMIT / 4)
                pipe.write(b"part")

    threading.Thread(target=write, daemon=True).start()
    began = time.monotonic()
    parts = []
    with store.reading("east/pipe") as file:
        while part := file.read(4):
            parts.append(part)
    assert time.monotonic() - began > LIMIT
    assert parts == [b"part"] * 6


@pytest.mark.costly
def test_the_other_process_ends_with_the_store_and_removes_an_unfinished_file(
    store: WatchedFolder, tmp_path: Path
) -> None:
    writing = store.writing("east/x")
    writing.__enter__().write(bytes(PART_BYTES))
    assert (tmp_path / "east/.x.incomplete").stat().st_size == PART_BYTES
    assert store._process is not None
    store._connection.close()  # as at the end of this process, however it ends
    store._process.wait(20)
    assert sorted(path.name for path in (tmp_path / "east").iterdir()) == ["pipe"]
    with pytest.raises(BackupError, match="its connection was closed"):
        writing.__exit__(None, None, None)


@pytest.mark.costly
def test_a_fault_of_the_other_process_is_not_blamed_on_the_folder(tmp_path: Path) -> None:
    store = WatchedFolder(tmp_path)
    limits = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (3, limits[1]))
    try:
        with pytest.raises(BackupError, match=r"not start.*Too many open files"):
            store.folders()
    finally:
        resource.setrlimit(resource.RLIMIT_NOFILE, limits)
    assert store.folders() == ()
    assert store._process is not None
    store._process.kill()
    with pytest.raises(BackupError, match="killed by signal 9"):
        store.folders()
    assert store.folders() == ()


def test_clusters_with_one_folder_share_its_process() -> None:
    folders = {"east": "/srv/a", "north": "/srv/b", "west": "/srv/a/"}
    clusters = [make_cluster(1, deploy_name=name, etcd_backup_store=folder) for name, folder in folders.items()]
    east, north, west = cluster_stores(clusters)
    assert east.store is west.store is not north.store
