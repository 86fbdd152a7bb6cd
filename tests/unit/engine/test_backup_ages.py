"""The ages of backups, read from a folder while hosts are observed."""

from __future__ import annotations

import threading
from datetime import UTC, datetime, timedelta
from typing import TYPE_CHECKING, Any

import pytest

from nornir_etcd.backups.catalogue import save_test_restore_result
from nornir_etcd.backups.store import backup_store
from nornir_etcd.engine import backup_ages
from nornir_etcd.engine.backup_ages import backup_line, backup_report, start_reading_backups
from nornir_etcd.exceptions import BackupError
from nornir_etcd.model.backup_manifest import Backup, RestoreTestResult
from nornir_etcd.model.lineage import NewestBackups
from nornir_etcd.unknown import Unknown
from tests.mentions import Mentions
from tests.unit.builders import deployed

if TYPE_CHECKING:
    from pathlib import Path

    from nornir_etcd.model.cluster import Cluster

NOW = datetime(2026, 1, 2, 3, 4, 5, tzinfo=UTC)


@pytest.fixture
def cluster(tmp_path: Path) -> Cluster:
    return deployed(etcd_backup_store=str(tmp_path / "store")).cluster


@pytest.mark.costly
def test_the_newest_backup_and_the_newest_proven_one_are_found(cluster: Cluster) -> None:
    assert start_reading_backups(cluster)() == NewestBackups()
    assert backup_report(NewestBackups()) is None
    store = backup_store(cluster.members[0].settings)
    proof = RestoreTestResult(at=NOW - timedelta(hours=6), seconds=41)
    for hours in (30, 20, 10):
        backup = Backup(cluster.name, NOW - timedelta(hours=hours))
        store.put(backup.manifest, b"{}")
        store.put(backup.archive(encrypted=False), b"")
        if hours == 20:
            save_test_restore_result(store, backup, proof)
    found = start_reading_backups(cluster)()
    assert found == NewestBackups(NOW - timedelta(hours=10), proof, with_keys=())
    report = backup_report(found)
    assert report is not None
    assert backup_line(report, NOW) == Mentions("saved 10.0 h", "6.0 h ago", "41.0 s")


def test_a_store_that_hangs_ends_no_run_and_a_folder_of_another_user_is_not_ours(
    cluster: Cluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    answers = threading.Event()

    def hang(_: object) -> None:
        answers.wait(20)
        raise BackupError("too late")

    monkeypatch.setattr(backup_ages, "STORE_WAIT_SECONDS", 0.01)
    monkeypatch.setattr(backup_ages, "backup_store", hang)
    found = start_reading_backups(cluster)()
    assert isinstance(found, Unknown)
    assert found.reason == Mentions("/store", "0.01 s")

    def refused(cause: Exception) -> Any:
        def store_of(_: object) -> None:
            raise BackupError("the store") from cause

        return store_of

    monkeypatch.setattr(backup_ages, "STORE_WAIT_SECONDS", 20)
    monkeypatch.setattr(backup_ages, "backup_store", refused(PermissionError()))
    assert start_reading_backups(cluster)() is None
    monkeypatch.setattr(backup_ages, "backup_store", refused(TimeoutError()))
    assert start_reading_backups(cluster)() == Unknown("the store")
    answers.set()
