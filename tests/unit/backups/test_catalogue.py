"""The list of backups, their proofs, and what is removed."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta
from typing import TYPE_CHECKING

import pytest

from nornir_etcd.backups.archive import save_archive
from nornir_etcd.backups.catalogue import (
    list_complete_backups,
    read_backup_manifest,
    read_newest_backups,
    read_test_restore_result,
    save_test_restore_result,
)
from nornir_etcd.backups.folder import FolderStore
from nornir_etcd.backups.retention import RetentionPolicy, prune_backups
from nornir_etcd.exceptions import BackupDamaged
from nornir_etcd.model.backup_manifest import BackedUpMember, Backup, RestoreTestResult
from tests.unit.backups.samples import TIME, database, manifest, stored

if TYPE_CHECKING:
    from pathlib import Path

KEEP = RetentionPolicy(last=1, hourly=0, daily=0, weekly=0)


@pytest.fixture
def store(tmp_path: Path) -> FolderStore:
    made = FolderStore(tmp_path)
    for hours in (2, 0, 1):
        stored(made, hours=hours, content=database(512))
    return made


def test_backups_are_listed_by_time(store: FolderStore) -> None:
    store.put("east/notes.txt", b"")
    store.put("east/20269999T999999Z.json", b"")
    found = list_complete_backups(store, "east")
    assert [one.id for one in found] == ["20260102T030405Z", "20260102T040405Z", "20260102T050405Z"]
    assert list_complete_backups(store, "west") == ()


def test_a_manifest_under_another_name_is_refused(store: FolderStore) -> None:
    first, second, _ = list_complete_backups(store, "east")
    store.put(first.manifest, store.read(second.manifest))
    with pytest.raises(BackupDamaged, match="found that of east 20260102T040405Z"):
        read_backup_manifest(store, first)


def test_a_proof_is_replaced_by_a_later_one(store: FolderStore) -> None:
    backup = list_complete_backups(store, "east")[0]
    assert read_test_restore_result(store, backup) is None
    for seconds in (1.0, 2.0):
        save_test_restore_result(store, backup, RestoreTestResult(at=TIME, seconds=seconds))
        assert read_test_restore_result(store, backup) == RestoreTestResult(at=TIME, seconds=seconds)
    assert read_newest_backups(store, "east").proof == RestoreTestResult(at=TIME, seconds=2)
    store.put(backup.proof, b"{")
    assert read_test_restore_result(store, backup) is None


def test_old_backups_are_removed_with_all_their_files_unless_they_are_proven(store: FolderStore) -> None:
    first, second, third = list_complete_backups(store, "east")
    save_test_restore_result(store, first, RestoreTestResult(at=TIME, seconds=1))
    gone = [second.manifest, second.archive(encrypted=False)]
    assert list(prune_backups(store, "east", KEEP, dry_run=True)) == gone
    assert list_complete_backups(store, "east") == (first, second, third)
    assert list(prune_backups(store, "east", KEEP)) == gone
    assert list_complete_backups(store, "east") == (first, third)
    assert list(prune_backups(store, "east", KEEP)) == []


def test_two_clusters_of_the_same_name_keep_their_own_backups(store: FolderStore) -> None:
    other = save_archive(store, manifest(hours=3, cluster_id="cd"), [], ())
    restored = save_archive(store, manifest(hours=4, cluster_id="ef"), [], ())
    *_, third, _, _ = list_complete_backups(store, "east")
    list(prune_backups(store, "east", KEEP))
    assert list_complete_backups(store, "east") == (third, other.backup, restored.backup)


def test_a_restored_cluster_on_the_same_hosts_is_the_same(store: FolderStore) -> None:
    member = BackedUpMember(name="a", id="1", peer_urls=("https://192.0.2.1:2380",), client_urls=())
    former = save_archive(store, manifest(hours=3, cluster_id="cd", members=(member,)), [], ())
    save_archive(store, manifest(hours=4, cluster_id="ef", members=(member,)), [], ())
    list(prune_backups(store, "east", KEEP))
    assert former.backup not in list_complete_backups(store, "east")


def test_what_an_interrupted_run_left_is_removed_when_it_is_old(store: FolderStore) -> None:
    now = Backup("east", datetime.now(tz=UTC))
    old = Backup("east", TIME.replace(year=2025))
    for one in (now, old):
        store.put(one.archive(encrypted=True), b"")
    store.put("east/notes.txt", b"")
    assert list(prune_backups(store, "east", KEEP._replace(last=9))) == [old.archive(encrypted=True)]


def test_a_backup_from_before_the_clock_was_set_back_does_not_hide_that_later_ones_are_missing(
    store: FolderStore,
) -> None:
    stored(store, hours=24 * 36500, content=database(512))
    assert read_newest_backups(store, "east").begun == TIME + timedelta(hours=2)
