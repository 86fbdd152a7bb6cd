"""Counts the later writes that a restore discards: the revisions that clients have made since its backup.

The difference of two revisions is only an upper bound, because each run that locks etcd makes two revisions itself.
Across a restore or recovery, which bumps the revision by billions, the difference means nothing. An exact count needs
the keys of all revisions, and those can be read from the old database once the members have stopped.
"""

from typing import NamedTuple

from nornir_etcd.model.backup_manifest import BackupManifest
from nornir_etcd.model.lineage import MIN_REVISION_BUMP, BackupHistory
from nornir_etcd.unknown import Maybe, Unknown

REPLACED_SINCE = Unknown("the cluster's data was replaced since the backup")
_RESTORED_SINCE = "the cluster was restored or recovered since the backup"


class OldData(NamedTuple):
    """What is known about the revisions of the data that a restore replaces.

    Attributes:
        cluster_id: the ID of its cluster, hexadecimal.
        revision: its newest revision.
        by_clients: the revisions after the backup that clients are known to have made.
        by_program: the revisions after the backup that are known to have written only this program's own keys.
        compacted: the revision up to which it is compacted; 0 if it is not, or that is unknown.
        bumped_to: the revision at which a restore or recovery after the backup has started it; 0 if none was seen.
    """

    cluster_id: str
    revision: int
    by_clients: tuple[int, ...] = ()
    by_program: tuple[int, ...] = ()
    compacted: int = 0
    bumped_to: int = 0


class WriteCount(NamedTuple):
    """The bounds of a number of writes. They are equal if the number is exact."""

    least: int
    most: int | None  # None if there is no upper bound
    reason: str = ""  # why the bounds differ


def count_later_writes(backup: BackupManifest, history: BackupHistory, old: OldData) -> Maybe[WriteCount]:
    """Return how many writes of clients the old data has after a backup.

    Args:
        backup: the backup to restore.
        history: the history of the backups of the cluster that gets this backup.
        old: the data that the backup replaces.
    """
    start = history.starts.get(old.cluster_id)
    first = backup.revision
    last = backup.last_revision
    if start is not None and start.restored == backup.backup.manifest:
        if old.bumped_to:
            return _count_after(old.bumped_to, old.bumped_to, old)
        # The bump is added to the last stored revision, which a compaction up to the backup's revision may remove.
        if (start.bump and backup.compact_revision >= first) or old.revision < first + start.bump:
            return Unknown(_RESTORED_SINCE)
        return _count_after(first + start.bump, last + start.bump, old)
    if old.bumped_to or old.revision >= last + MIN_REVISION_BUMP:
        least = sum(revision > last for revision in old.by_clients)
        return WriteCount(least, None, _RESTORED_SINCE) if least else Unknown(_RESTORED_SINCE)
    # A cluster that is built again on the same hosts has the same ID.
    resets = (*history.breaks, *(start.breaks if start else ()))
    is_reset = any(gap.after >= backup.backup.id for gap in resets)
    if old.cluster_id != backup.cluster_id or is_reset or old.revision < first:
        return REPLACED_SINCE
    return _count_after(first, last, old)


def _count_after(first: int, last: int, old: OldData) -> WriteCount:
    """Count the writes after a backup that has every revision up to `first`, and none after `last`."""
    least = sum(revision > last for revision in old.by_clients)
    most = old.revision - first - sum(revision > first for revision in old.by_program)
    if least == most:
        return WriteCount(least, most)
    if sum(revision > first for revision in old.by_clients) == most:
        return WriteCount(least, most, "clients wrote while the backup began")
    if old.compacted > first:
        return WriteCount(least, most, "the history was compacted")
    return WriteCount(least, most, "only the newest were read")
