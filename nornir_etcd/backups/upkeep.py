"""Lists, verifies and prunes the backups of an inventory's clusters, without connecting to a host or printing."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import TYPE_CHECKING, Any, NamedTuple

from nornir_etcd.backups import catalogue, retention
from nornir_etcd.backups.store import Store, backup_store
from nornir_etcd.exceptions import BackupDamaged, BackupError, NornirEtcdError

if TYPE_CHECKING:
    from nornir_etcd.model.backup_manifest import (
        Backup,
        BackupManifest,
        LineageBreak,
        RestoreTestFailure,
        RestoreTestResult,
    )
    from nornir_etcd.model.cluster import Cluster
    from nornir_etcd.settings.defaults import Settings

BeginTransfer = Callable[[int], Callable[[int], None]]
"""A function that starts a progress display. It takes the total bytes, and returns a callback for the bytes read."""


class ClusterStore(NamedTuple):
    """A cluster's name, together with its backup store and its settings."""

    cluster: str
    store: Store
    settings: Settings


def cluster_stores(clusters: Iterable[Cluster]) -> list[ClusterStore]:
    """Return the store of each cluster, for use one cluster after another.

    Clusters with the same location share one store object, because each folder store needs a child process.
    """
    stores: dict[object, Store] = {}
    per_cluster = []
    for cluster in clusters:
        settings = cluster.members[0].settings
        place = settings.etcd_backup_store, settings.etcd_backup_endpoint
        if place not in stores:
            stores[place] = backup_store(settings)
        per_cluster.append(ClusterStore(cluster.name, stores[place], settings))
    return per_cluster


class BackupListing(NamedTuple):
    """The backups that were found in one or more stores.

    Attributes:
        backups: each manifest with its mark, and the result of its last test restore; by cluster, the oldest first.
        breaks: the breaks in the lineage of each cluster, by cluster name.
        errors: the reasons why stores or backups are missing from the list.
    """

    backups: list[tuple[BackupManifest, RestoreTestResult | RestoreTestFailure | None]]
    breaks: dict[str, tuple[LineageBreak, ...]]
    errors: list[NornirEtcdError]


class VerifiedBackup(NamedTuple):
    """The result of verifying a backup that has no damage."""

    size: int  # The size of the archive in bytes.
    with_files: bool  # False: only the archive was verified, because its files need a private key


class VerifiedSnapshot(NamedTuple):
    """A snapshot whose keys can all be read."""

    name: str
    size: int
    revision: int
    keys: int
    has_checksum: bool
    is_big_endian: bool


def list_backups(stores: Sequence[ClusterStore]) -> BackupListing:
    """Return the backups of the given clusters, and of all other clusters in the same stores."""
    listing = BackupListing([], {}, [])
    for cluster, store, _ in _with_other_clusters(stores):
        with _collecting_errors(listing.errors):
            names = store.names(cluster)
            for backup in catalogue.read_saved_order(store, cluster):
                with _collecting_errors(listing.errors):
                    manifest = catalogue.read_backup_manifest(store, backup)
                    manifest = manifest.model_copy(update={"taint": catalogue.read_taint(store, manifest, names)})
                    listing.backups.append((manifest, catalogue.read_test_restores(store, backup, names)))
            listing.breaks[cluster] = catalogue.read_backup_history(store, cluster).breaks
    return listing


@contextmanager
def _collecting_errors(errors: list[NornirEtcdError]) -> Iterator[None]:
    """Catch an error in the block and append it to `errors`, so that one damaged backup does not end the listing."""
    try:
        yield
    except NornirEtcdError as error:
        if str(error) not in map(str, errors[-1:]):  # A broken store raises the same error for each of its clusters.
            errors.append(error)


def _with_other_clusters(stores: Sequence[ClusterStore]) -> Iterator[ClusterStore]:
    """Yield the given clusters, and then every other cluster that has a folder in one of their stores."""
    yield from stores
    listed = {(stored.store.place, stored.cluster) for stored in stores}
    for stored in stores:
        try:
            folders = stored.store.folders()
        except BackupError:  # The error was already reported when the cluster's own backups were listed.
            continue
        for name in folders:
            if (stored.store.place, name) not in listed:
                listed.add((stored.store.place, name))
                yield stored._replace(cluster=name)


def select_backups(stored: ClusterStore, backup_id: str = "", *, every: bool = False) -> tuple[Backup, ...]:
    """Return the backup with this ID, if the cluster has it. Without an ID, return the newest, or all with `every`.

    Raises:
        BackupDamaged: the cluster has no backup.
        BackupError: the store does not work.
    """
    complete = catalogue.read_saved_order(stored.store, stored.cluster)
    if not complete:
        raise BackupDamaged(f"{stored.cluster}: no backup in {stored.store.place}")
    if backup_id:
        named = catalogue.named_backup(complete, backup_id)
        return (named,) if named else ()
    return complete if every else complete[-1:]


def breaks_before(stored: ClusterStore, backups: Iterable[Backup]) -> list[LineageBreak]:
    """Return the open breaks in the cluster's lineage that precede the newest of the given backups.

    Raises:
        BackupError: the store does not work.
    """
    newest = max((backup.id for backup in backups), default="")
    return [gap for gap in catalogue.read_backup_history(stored.store, stored.cluster).breaks if gap.after < newest]


def verify_backup(
    stored: ClusterStore, manifest: BackupManifest, begin: BeginTransfer, key_archive_identities: Sequence[Any] = ()
) -> VerifiedBackup:
    """Read a backup and verify it, including the files in its key archive if it can be decrypted with these keys.

    Raises:
        BackupError: it is damaged, or cannot be read.
    """
    from nornir_etcd.backups.archive import verify_archive  # noqa: PLC0415 - it loads pyrage and zstd

    identity = Path(path) if (path := stored.settings.etcd_backup_identity) else None
    with catalogue.recording_failure(stored.store, manifest.backup, BackupDamaged):
        size = manifest.archive.size if manifest.archive else 0
        with_files = verify_archive(stored.store, manifest, identity, begin(size), key_archive_identities)
        return VerifiedBackup(size, with_files=with_files)


def verify_snapshot(
    path: Path, name: str, identities: Callable[[], list[Any]], begin: BeginTransfer
) -> VerifiedSnapshot:
    """Read all keys of the snapshot in a file or folder. For the arguments, see `snapshot.open_snapshot`.

    Raises:
        BackupError: it is damaged, or cannot be read.
    """
    from nornir_etcd.backups import contents, folder, snapshot  # noqa: PLC0415 - they load pyrage, zstd and sqlite3

    with folder.file_errors(path):
        progress = begin(snapshot.file_status(path).st_size)
        with snapshot.open_snapshot(path, name, identities, progress) as opened:
            entries = contents.SnapshotContents(opened, lambda _: None)
            keys = sum(key_size > 0 for _, key_size, *_ in entries)
    return VerifiedSnapshot(
        opened.name, entries.size, entries.revision, keys, opened.has_checksum, opened.is_big_endian
    )


def prune_store(stored: ClusterStore, *, dry_run: bool = False) -> Iterator[str]:
    """Remove a cluster's expired backups and the leftovers of interrupted runs. Yield their paths in the store.

    Raises:
        BackupError: the store does not work.
    """
    if not dry_run:
        stored.store.remove_abandoned(stored.cluster)
    keep = retention.RetentionPolicy.from_settings(stored.settings)
    yield from retention.prune_backups(stored.store, stored.cluster, keep, dry_run=dry_run)
