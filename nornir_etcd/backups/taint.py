"""Finds and marks the backups that may have a member's wrong data.

It is not known when a member's data began to differ. So once it does, all its backups are in doubt, back to the last
backup for which its data was compared and found equal. A mark is a file beside the backup, because its manifest
never changes.
"""

from collections.abc import Iterator

from nornir_etcd.backups.catalogue import read_saved_order, read_sound_manifests, read_taint, save_record
from nornir_etcd.backups.store import Store
from nornir_etcd.model.backup_manifest import Backup, BackupManifest, Taint
from nornir_etcd.model.divergence import Divergence


def newly_tainted(store: Store, cluster: str, record: Divergence) -> Iterator[tuple[BackupManifest, Taint]]:
    """Yield the backups on which a record casts doubt, the newest first. Raise BackupError if the store fails."""
    doubtful = set(record.suspects)
    for manifest in read_sound_manifests(store, reversed(read_saved_order(store, cluster)) if doubtful else ()):
        if manifest.cluster_id == record.cluster_id:
            doubtful -= set(manifest.same_data)
            if manifest.may_come_from(doubtful):
                yield manifest, Taint(has_majority=bool(record.majority))
        if not doubtful:
            return


def read_taints(
    store: Store, cluster: str, record: Divergence | None, only: Backup | None = None
) -> Iterator[tuple[BackupManifest, Taint | None]]:
    """Yield the backups with their marks, the newest first, or `only` one.

    A backup also counts as marked if the hosts' record casts doubt on it: the run that wrote the record may not have
    been able to write to this store.
    """
    names = store.names(cluster)
    implied = {manifest.backup: taint for manifest, taint in newly_tainted(store, cluster, record)} if record else {}
    for manifest in read_sound_manifests(store, [only] if only else reversed(read_saved_order(store, cluster))):
        yield manifest, read_taint(store, manifest, names) or implied.get(manifest.backup)


def mark_tainted(store: Store, cluster: str, record: Divergence) -> list[Backup]:
    """Mark the backups on which a record casts doubt, and return those that had no mark, the oldest first.

    Raises:
        BackupError: the store does not work.
    """
    names = store.names(cluster)
    marked = []
    for manifest, taint in newly_tainted(store, cluster, record):
        if read_taint(store, manifest, names) is None:
            save_record(store, manifest.backup.mark, taint)
            marked.append(manifest.backup)
    return marked[::-1]
