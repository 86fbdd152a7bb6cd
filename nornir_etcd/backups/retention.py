"""Decides which backups to keep, and removes the others."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Mapping
from datetime import UTC, datetime, timedelta
from typing import NamedTuple

from nornir_etcd.backups.catalogue import (
    is_damaged,
    list_complete_backups,
    read_saved_order,
    read_sound_manifests,
    read_start_records,
    read_taint,
    read_test_restores,
)
from nornir_etcd.backups.files import ABANDONED_SECONDS
from nornir_etcd.backups.store import Store
from nornir_etcd.model.backup_keys import kept_for_keys
from nornir_etcd.model.backup_manifest import Backup, BackupManifest, RestoreTestFailure, RestoreTestResult
from nornir_etcd.model.backup_order import is_in_future, kept_for_divergence, kept_for_upgrades
from nornir_etcd.model.lineage import BackupHistory, split_into_lineages
from nornir_etcd.settings.defaults import Settings


class RetentionPolicy(NamedTuple):
    """How many backups to keep: the `last` newest, and the newest backup of each of the last hours, days and weeks."""

    last: int
    hourly: int
    daily: int
    weekly: int

    @classmethod
    def from_settings(cls, settings: Settings) -> RetentionPolicy:
        """Return the retention policy that the `etcd_backup_keep_*` settings define."""
        return cls(*(getattr(settings, f"etcd_backup_keep_{name}") for name in cls._fields))


_PERIODS: tuple[Callable[[datetime], object], ...] = (
    lambda time: time,
    lambda time: time.replace(minute=0, second=0, microsecond=0),
    lambda time: time.date(),
    lambda time: time.isocalendar()[:2],
)
"""For each field of `RetentionPolicy`, the function that maps a time to its period, such as its hour or its day."""


def prune_backups(store: Store, cluster: str, keep: RetentionPolicy, *, dry_run: bool = False) -> Iterator[str]:
    """Remove expired backups, and the files that interrupted runs left behind.

    The retention policy applies to each lineage separately, so the backups after an open break in the lineage do not
    displace the backups before the break. Beyond the policy, these backups stay: those before a recent or untested
    upgrade, those that are dated in the future, the last one that could not be restored, until a newer one passes, the
    last one from before the members' data began to differ, and the newest ones with keys that the others lack.

    Args:
        store: the store that has the backups.
        cluster: the name of the cluster.
        keep: how many backups to keep.
        dry_run: only yield the paths, and remove nothing.

    Yields:
        The path of each file after it was removed.

    Raises:
        BackupError: the store does not work.
    """
    names = store.names(cluster)
    files = {name: backup for name in names if (backup := Backup.of(cluster, name))}
    complete = list_complete_backups(store, cluster)
    now = datetime.now(UTC)
    cutoff = now - timedelta(seconds=ABANDONED_SECONDS)
    removed = {backup for backup in files.values() if backup not in complete and backup.time < cutoff}
    if expired_backups(complete, (), keep):
        # A backup with a damaged manifest may belong to any lineage, so it is kept.
        manifests = tuple(read_sound_manifests(store, read_saved_order(store, cluster)))
        results = {manifest.backup: read_test_restores(store, manifest.backup, names) for manifest in manifests}
        tainted = {manifest.backup for manifest in manifests if read_taint(store, manifest, names)}
        history = BackupHistory(manifests, read_start_records(store, cluster, names))
        with_archive = {backup for name, backup in files.items() if ".tar.zst" in name}
        sound = {backup for backup, result in results.items() if backup in with_archive and not is_damaged(result)}
        removed |= _surplus(history, results, tainted, sound, keep)
    # Manifests are removed first: a backup without a manifest is not listed, and the next run removes its other files.
    for name in sorted(files, key=lambda name: (not name.endswith(".json"), name)):
        if files[name] in removed:
            if not dry_run:
                store.remove(f"{cluster}/{name}")
            yield f"{cluster}/{name}"


def _surplus(
    history: BackupHistory,
    results: Mapping[Backup, RestoreTestResult | RestoreTestFailure | None],
    tainted: Collection[Backup],
    sound: Collection[Backup],
    keep: RetentionPolicy,
) -> set[Backup]:
    """Return the backups to remove, given their test restores, the marked ones, and those without known damage."""
    now = datetime.now(UTC)
    tested = {backup for backup, result in results.items() if isinstance(result, RestoreTestResult)}
    kept = {manifest.backup for manifest in history.evidence}
    expired: set[Backup] = set()
    lineages: list[list[BackupManifest]] = []
    for manifests in _clusters(history):
        kept.update(kept_for_upgrades(manifests, tested, now), kept_for_divergence(manifests, tainted))
        by_id = {manifest.backup.id: manifest for manifest in manifests}
        for backup_ids in split_into_lineages(by_id, history.breaks_of(manifests[-1])):
            lineages.append([by_id[backup_id] for backup_id in backup_ids])
            lineage = [manifest.backup for manifest in lineages[-1]]
            expired.update(
                expired_backups([backup for backup in lineage if not is_in_future(backup.time, now)], tested, keep)
            )
            kept.update(lineage[-1:], [backup for backup in lineage if results[backup]][-1:])
    expired -= kept
    remaining = results.keys() - expired
    return expired.difference(*(kept_for_keys(manifests, sound, remaining) for manifests in lineages))


def expired_backups(
    complete: Collection[Backup], tested: Collection[Backup], keep: RetentionPolicy
) -> tuple[Backup, ...]:
    """Return the backups to remove, the oldest first.

    Hours, days and weeks without a backup do not count. While fewer periods have a backup than the policy asks for, the
    oldest backup stays too. These are the rules of `restic forget --keep-...` (ApplyPolicy in snapshot_policy.go).

    Args:
        complete: all complete backups of a cluster. The newest is never removed.
        tested: the backups that passed a test restore. The newest of them is never removed either.
        keep: how many backups to keep.
    """
    newest_first = sorted(complete, key=lambda backup: backup.time, reverse=True)
    kept = {*newest_first[:1], *[backup for backup in newest_first if backup in tested][:1]}
    for period_of, count in zip(_PERIODS, keep, strict=True):
        periods: list[object] = []
        for backup in newest_first:
            period = period_of(backup.time.astimezone(UTC))
            if len(periods) < count and (period not in periods[-1:] or backup is newest_first[-1]):
                periods.append(period)
                kept.add(backup)
    return tuple(backup for backup in reversed(newest_first) if backup not in kept)


def _clusters(history: BackupHistory) -> Iterator[list[BackupManifest]]:
    """Yield the backups of each cluster, oldest first. Different clusters with the same name may share a store."""
    origins: list[tuple[frozenset[str], list[BackupManifest]]] = []
    for manifest in history.manifests:
        identifiers = manifest.identifiers
        siblings = [manifest]
        for origin in [origin for origin in origins if origin[0] & identifiers]:
            origins.remove(origin)
            identifiers = identifiers | origin[0]
            siblings = origin[1] + siblings
        origins.append((identifiers, siblings))
    for _, siblings in origins:
        yield sorted(siblings, key=history.manifests.index)
