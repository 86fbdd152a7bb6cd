"""Checks before a change that a store has room for a backup."""

from contextlib import suppress

from nornir_etcd.backups.catalogue import list_complete_backups, read_backup_manifest
from nornir_etcd.backups.folder import NO_SPACE_REMEDY, RESERVE_BYTES
from nornir_etcd.backups.store import backup_store
from nornir_etcd.exceptions import BackupError
from nornir_etcd.model.backup_manifest import DATABASE, BackupManifest
from nornir_etcd.report.figures import size
from nornir_etcd.settings import Settings

GOOD_COMPRESSION = 0.1
"""The share of its size that a database keeps if it compresses well. Encrypted values do not compress at all."""


def check_store(settings: Settings, cluster: str, database: int) -> None:
    """Check that a backup can be saved: the store answers and, if it is a folder, has enough space.

    Args:
        settings: the cluster's settings.
        cluster: name of the cluster.
        database: size of the database in bytes.

    Raises:
        BackupError: the store does not work, or has too little space.
    """
    store = backup_store(settings)
    saved_backups = list_complete_backups(store, cluster)
    free = store.room(cluster)
    if free is None:
        return
    previous = None
    with suppress(BackupError):  # `backup check` reports a damaged manifest.
        previous = read_backup_manifest(store, saved_backups[-1]) if saved_backups else None
    needed = estimate_archive_size(database, previous) + RESERVE_BYTES
    if free < needed:
        expected = f"{size(needed)} free for a backup"
        raise BackupError(store.place, expected=expected, found=size(free), remedy=NO_SPACE_REMEDY)


def estimate_archive_size(database: int, previous: BackupManifest | None) -> int:
    """Return about how many bytes the backup of a database of this size needs.

    As much data as the previous backup had compresses as it did then. For the rest, the estimate is low, so as not to
    refuse a backup that would fit. If it does not fit after all, the store stops it before the disk is full.
    """
    previous_size = sum(file.size for file in previous.files if file.name == DATABASE) if previous else 0
    if not (previous and previous.archive and previous_size):
        return round(database * GOOD_COMPRESSION)
    ratio = previous.archive.size / previous_size
    growth = max(0, database - previous_size)
    return round((database - growth) * ratio + growth * min(ratio, GOOD_COMPRESSION))
