"""Backups with wrong dates are put in order, and those that are still needed outlast the retention policy."""

from datetime import UTC, datetime, timedelta

import pytest

from nornir_etcd.backups import catalogue
from nornir_etcd.backups.archive import save_archive
from nornir_etcd.backups.folder import FolderStore
from nornir_etcd.backups.retention import RetentionPolicy, prune_backups
from nornir_etcd.exceptions import BackupDamaged, BackupError, BackupNotTested
from nornir_etcd.model.backup_manifest import KeyMark, KeySample, LineageRecord, MisdatedBackups, RestoreTestResult
from nornir_etcd.model.lineage import LineageBreak, split_into_lineages
from tests.unit.backups.samples import manifest

NOW = datetime.now(UTC).replace(microsecond=0)
ONLY_THE_LAST = RetentionPolicy(1, 0, 0, 0)


@pytest.fixture
def store(tmp_path):
    return FolderStore(tmp_path / "store")


def save(store, days, revision=50, key="a", **changes):
    """Save a backup that is dated so many days from now."""
    line = LineageRecord(raft_index=revision, sample=KeySample(first=(KeyMark(key, 2, 2),), is_complete=True))
    facts = {"created_at": NOW + timedelta(days=days), "revision": revision, "line": line} | changes
    return save_archive(store, manifest(**facts), [], ()).backup


def order(store):
    return list(catalogue.read_saved_order(store, "east"))


def pruned(store):
    list(prune_backups(store, "east", ONLY_THE_LAST))
    return order(store)


def passes(store, backup):
    catalogue.save_test_restore_result(store, backup, RestoreTestResult(at=datetime.now(UTC), seconds=1))


def fails(store, backup, kind):
    with pytest.raises(kind), catalogue.recording_failure(store, backup, BackupError):
        raise kind("it fails")


def failed(store):
    newest = catalogue.read_newest_backups(store, "east")
    return newest.failed and newest.failed[0]


def test_a_backup_from_the_future_comes_before_those_that_continue_it(store):
    first, future, last = save(store, -3, 10), save(store, 400, 20), save(store, -1, 30)
    assert order(store) == [first, future, last]
    newest = catalogue.read_newest_backups(store, "east")
    assert (newest.begun, newest.in_future) == (last.time, (future,))
    assert pruned(store) == [future, last]


@pytest.mark.parametrize("other", [{"revision": 10}, {"revision": 30, "key": "b"}, {"cluster_id": "cd"}])
def test_a_backup_from_the_future_is_the_newest_if_none_continues_it(store, other):
    earlier, future = save(store, -1, **other), save(store, 400, 20)
    assert order(store) == [earlier, future]


def test_a_wrong_date_that_has_passed_is_known_from_the_backup_after_it(store):
    early = save(store, -1, 20)
    last = save(store, -900, 30)
    catalogue.save_record(store, last.order, MisdatedBackups(ids=(early.id,)))
    assert order(store) == [early, last]
    assert last in pruned(store)


def test_a_cluster_that_was_built_again_has_the_newest_backup_despite_its_revision(store):
    assert [save(store, -2, 900), save(store, -1, 5)] == order(store)


def test_a_break_splits_backups_by_their_order():
    old, future, new = "20260101T000000Z", "20990101T000000Z", "20260103T000000Z"
    assert split_into_lineages([old, future, new], [LineageBreak(after=future, reason="")]) == [[old, future], [new]]
    assert split_into_lineages([future, old, new], [LineageBreak(after=old, reason="")]) == [[future, old], [new]]


@pytest.mark.parametrize(("days", "is_tested", "stays"), [(6, True, True), (30, False, True), (8, True, False)])
def test_the_backup_before_an_upgrade_stays_for_a_week_and_until_a_later_one_passes(store, days, is_tested, stays):
    save(store, -40)
    before = save(store, -days)
    save(store, -2, etcd_version="3.6.5")
    last = save(store, -1, etcd_version="3.6.5")
    if is_tested:
        passes(store, last)
    assert pruned(store) == [*[before] * stays, last]


def test_a_backup_from_the_middle_of_an_upgrade_does_not_replace_it(store):
    before = save(store, -30)
    passes(store, canary := save(store, -1, releases=("3.5.16", "3.6.5")))
    assert pruned(store) == [before, canary]


def test_a_failure_counts_until_that_backup_or_a_newer_one_passes(store):
    old, broken = save(store, -3), save(store, -2)
    passes(store, old)
    fails(store, broken, BackupNotTested)
    assert not failed(store)
    fails(store, broken, BackupError)
    last = save(store, -1)
    assert (pruned(store), failed(store)) == ([old, broken, last], broken)
    passes(store, broken)
    fails(store, broken, BackupError)
    assert not failed(store), "the machine of the second test is at fault"
    fails(store, broken, BackupDamaged)
    assert (pruned(store), failed(store)) == ([old, broken, last], broken)
    passes(store, last)
    assert (pruned(store), failed(store)) == ([last], None)


def test_a_backup_without_its_archive_does_not_count_as_recent(store):
    old, emptied = save(store, -3), save(store, -1)
    store.remove(emptied.archive(encrypted=False))
    assert catalogue.read_newest_backups(store, "east").begun == old.time
