"""Puts backups into the order in which they were saved, even if a clock was wrong, and finds those that must stay.

A backup is named after the controller's time. If that was a year ahead for one night, the name stays the last one for a
year, although the following backups have newer data. Two things prove a date wrong:

- A backup lists those that were already in the store, but have later dates (`MisdatedBackups`).
- A backup is dated in the future, and one with an earlier date continues its data.

The data alone does not overrule a date that is possible: a cluster that was built again has a lower revision too.
"""

from collections.abc import Collection, Iterator, Mapping, Sequence
from datetime import datetime, timedelta
from itertools import pairwise

from nornir_etcd.model.backup_manifest import Backup, BackupManifest
from nornir_etcd.model.lineage import samples_contradict

MAX_CLOCK_SKEW = timedelta(minutes=5)
"""Maximum time by which the clock of another controller may be ahead of this machine's clock."""
MIN_UPGRADE_BACKUP_AGE = timedelta(weeks=1)
"""The time for which the last backup before an upgrade stays in any case."""


def is_in_future(moment: datetime, now: datetime) -> bool:
    """Return whether a time shows that a clock is or was wrong."""
    return moment > now + MAX_CLOCK_SKEW


def in_saved_order(
    backups: Sequence[Backup],
    misdated: Mapping[Backup, Collection[str]],
    manifests: Mapping[Backup, BackupManifest],
    now: datetime,
) -> tuple[Backup, ...]:
    """Return backups with each one moved before the first that is proven to be newer.

    Args:
        backups: the backups, sorted by their dates.
        misdated: the IDs of the older backups with later dates, for each backup that has listed any.
        manifests: their manifests. They only matter if a backup is dated in the future.
        now: the current time.
    """

    def is_newer(other: Backup, backup: Backup) -> bool:
        is_doubtful = is_in_future(backup.time, now) and backup in manifests and other in manifests
        return backup.id in misdated.get(other, ()) or (is_doubtful and _continues(manifests[other], manifests[backup]))

    if not misdated and not manifests:
        return tuple(backups)
    ordered: list[Backup] = []
    for backup in backups:
        newer = (position for position, other in enumerate(ordered) if is_newer(other, backup))
        ordered.insert(next(newer, len(ordered)), backup)
    return tuple(ordered)


def _continues(later: BackupManifest, earlier: BackupManifest) -> bool:
    """Return whether a backup has the data of another one, and more."""
    if later.cluster_id != earlier.cluster_id or later.revision < earlier.revision:
        return False
    if later.line is None or earlier.line is None:
        return later.revision > earlier.revision
    has_more = (later.revision, later.line.raft_index) > (earlier.revision, earlier.line.raft_index)
    is_same_line = later.line.breaks == earlier.line.breaks
    return (
        has_more and is_same_line and not samples_contradict(earlier.line.sample, earlier.revision, later.line.sample)
    )


def kept_for_upgrades(
    manifests: Sequence[BackupManifest], tested: Collection[Backup], now: datetime
) -> Iterator[Backup]:
    """Yield the last backup before each change of release, as long as it may be the only way back.

    It stays for a week, and until a later backup has passed its test restore whose members all ran one release.

    Args:
        manifests: the backups of one cluster, oldest first.
        tested: the backups that have passed a test restore.
        now: the current time.
    """
    for position, (before, after) in enumerate(pairwise(manifests), start=1):
        if len(_releases(before)) == 1 and _releases(after) != _releases(before):
            is_replaced = any(later.backup in tested and len(_releases(later)) == 1 for later in manifests[position:])
            if not is_replaced or now - before.created_at < MIN_UPGRADE_BACKUP_AGE:
                yield before.backup


def kept_for_divergence(manifests: Sequence[BackupManifest], tainted: Collection[Backup]) -> Iterator[Backup]:
    """Yield the backups that are the way back if the members' data differs, or turns out to differ.

    These are the newest one that was compared, the newest one without a mark, and the last one before a divergence.
    That one stays for as long as a backup from the time of the divergence does.

    Args:
        manifests: the backups of one cluster, oldest first.
        tainted: the backups that are marked.
    """
    unmarked = [manifest for manifest in manifests if manifest.backup not in tainted]
    compared = [manifest for manifest in unmarked if manifest.same_data]
    yield from (manifest.backup for manifest in (*unmarked[-1:], *compared[-1:]))
    in_doubt = {*tainted, *(manifest.backup for manifest in manifests if manifest.differing)}
    for before, after in pairwise(manifest.backup for manifest in manifests):
        if before not in in_doubt and after in in_doubt:
            yield before


def _releases(manifest: BackupManifest) -> set[str]:
    return {manifest.etcd_version, *manifest.releases}
