"""Lists, verifies and prunes the backups of an inventory's clusters. It reaches no host, and prints nothing."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import TYPE_CHECKING, Any, NamedTuple

from nornir_etcd.backups import catalogue
from nornir_etcd.backups.store import Store, backup_store
from nornir_etcd.exceptions import BackupDamaged, BackupError, NornirEtcdError

if TYPE_CHECKING:
    from nornir_etcd.model.backup_manifest import Backup, BackupManifest, Break, Proof
    from nornir_etcd.model.cluster import Cluster
    from nornir_etcd.settings.defaults import Settings

BeginTransfer = Callable[[int], Callable[[int], None]]
"""Gets the number of bytes to read, and returns the function that gets the number of those that were read."""


class ClusterStore(NamedTuple):
    """Where the backups of a cluster are stored."""

    cluster: str
    store: Store
    settings: Settings


def cluster_stores(clusters: Iterable[Cluster]) -> list[ClusterStore]:
    """Return the stores of clusters that are read in turn. Each store is opened once: a folder needs a process."""
    stores: dict[object, Store] = {}
    of_clusters = []
    for cluster in clusters:
        settings = cluster.members[0].settings
        place = settings.etcd_backup_store, settings.etcd_backup_endpoint
        if place not in stores:
            stores[place] = backup_store(settings)
        of_clusters.append(ClusterStore(cluster.name, stores[place], settings))
    return of_clusters


class Listing(NamedTuple):
    """The backups in some stores.

    Attributes:
        backups: each with its last rehearsal, if it has one; by cluster, the oldest first.
        breaks: where the backups of a cluster do not continue each other, by its name.
        errors: why a store or a backup is missing from the list.
    """

    backups: list[tuple[BackupManifest, Proof | None]]
    breaks: dict[str, tuple[Break, ...]]
    errors: list[NornirEtcdError]


class VerifiedBackup(NamedTuple):
    """A backup without damage."""

    size: int  # of its archive, in bytes
    with_files: bool  # False: only the archive was verified, because its files need a private key


class VerifiedSnapshot(NamedTuple):
    """A snapshot whose keys can all be read."""

    name: str
    size: int
    revision: int
    keys: int
    has_checksum: bool
    is_big_endian: bool


def list_backups(stores: Sequence[ClusterStore]) -> Listing:
    """Return the backups of some clusters, and those of other clusters in the same stores."""
    listing = Listing([], {}, [])
    for cluster, store, _ in _with_other_clusters(stores):
        with _collected(listing.errors):
            for backup in catalogue.backups(store, cluster):
                with _collected(listing.errors):
                    listing.backups.append(
                        (catalogue.backup_manifest_of(store, backup), catalogue.proof_of(store, backup))
                    )
            listing.breaks[cluster] = catalogue.history_of(store, cluster).breaks
    return listing


@contextmanager
def _collected(errors: list[NornirEtcdError]) -> Iterator[None]:
    """Add an error to a list, and continue after the block: one damaged backup must not hide the others."""
    try:
        yield
    except NornirEtcdError as error:
        if str(error) not in map(str, errors[-1:]):  # a store fails alike for all its clusters
            errors.append(error)


def _with_other_clusters(stores: Sequence[ClusterStore]) -> Iterator[ClusterStore]:
    """Yield each of the stores, and then one for each further cluster that has a folder in them."""
    yield from stores
    listed = {(stored.store.place, stored.cluster) for stored in stores}
    for stored in stores:
        try:
            folders = stored.store.folders()
        except BackupError:  # reported for the cluster itself
            continue
        for name in folders:
            if (stored.store.place, name) not in listed:
                listed.add((stored.store.place, name))
                yield stored._replace(cluster=name)


def select_backups(stored: ClusterStore, backup_id: str = "", *, every: bool = False) -> tuple[Backup, ...]:
    """Return the backup with an ID, if the cluster has it. Without an ID, return its newest backup, or every one.

    Raises:
        BackupDamaged: the cluster has no backup.
        BackupError: the store does not work.
    """
    complete = catalogue.backups(stored.store, stored.cluster)
    if not complete:
        raise BackupDamaged(f"{stored.cluster}: no backup in {stored.store.place}")
    if backup_id:
        named = catalogue.named_backup(complete, backup_id)
        return (named,) if named else ()
    return complete if every else complete[-1:]


def breaks_before(stored: ClusterStore, backups: Iterable[Backup]) -> list[Break]:
    """Return the open breaks that lie before one of some backups.

    Raises:
        BackupError: the store does not work.
    """
    newest = max((backup.id for backup in backups), default="")
    return [gap for gap in catalogue.history_of(stored.store, stored.cluster).breaks if gap.after < newest]


def verify_backup(stored: ClusterStore, backup: Backup, begin: BeginTransfer) -> VerifiedBackup:
    """Read a backup and verify it.

    Raises:
        BackupError: it is damaged, or cannot be read.
    """
    from nornir_etcd.backups.archive import verify_archive  # noqa: PLC0415 - a list needs no compression or encryption

    manifest = catalogue.backup_manifest_of(stored.store, backup)
    size = manifest.archive.size if manifest.archive else 0
    identity = Path(path) if (path := stored.settings.etcd_backup_identity) else None
    return VerifiedBackup(size, with_files=verify_archive(stored.store, manifest, identity, begin(size)))


def verify_snapshot(
    path: Path, name: str, identities: Callable[[], list[Any]], begin: BeginTransfer
) -> VerifiedSnapshot:
    """Read all keys of the snapshot in a file or folder. For the arguments, see `snapshot.open_snapshot`.

    Raises:
        BackupError: it is damaged, or cannot be read.
    """
    from nornir_etcd.backups import contents, folder, snapshot  # noqa: PLC0415 - only a file needs their readers

    with folder.file_errors(path):
        progress = begin(snapshot.file_status(path).st_size)
        with snapshot.open_snapshot(path, name, identities, progress) as opened:
            entries = contents.Contents(opened, lambda _: None)
            keys = sum(key_size > 0 for _, key_size, *_ in entries)
    return VerifiedSnapshot(
        opened.name, entries.size, entries.revision, keys, opened.has_checksum, opened.is_big_endian
    )


def prune_store(stored: ClusterStore, *, dry_run: bool = False) -> Iterator[str]:
    """Remove a cluster's expired backups and what interrupted ones left, and yield where each file was.

    Raises:
        BackupError: the store does not work.
    """
    if not dry_run:
        stored.store.remove_abandoned(stored.cluster)
    keep = catalogue.Keep.of(stored.settings)
    for path in catalogue.prune_backups(stored.store, stored.cluster, keep, dry_run=dry_run):
        yield f"{stored.store.place}/{path}"
