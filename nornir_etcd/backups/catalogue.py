"""The backups in a store, and which of them are kept. The store itself is the list."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Mapping
from contextlib import suppress
from datetime import datetime, timedelta, timezone
from typing import NamedTuple

from pydantic import ValidationError

from nornir_etcd.backups.files import ABANDONED
from nornir_etcd.backups.manifest import Backup, Manifest, Proof
from nornir_etcd.backups.store import Store
from nornir_etcd.exceptions import BackupDamaged, BackupError
from nornir_etcd.settings.defaults import Settings

_AHEAD = timedelta(minutes=5)
"""By how much the clock of another controller may be ahead."""


class Newest(NamedTuple):
    """The newest backups of a cluster.

    Attributes:
        begun: when the newest one was begun; None if there is none.
        proof: of the newest one that was restored successfully; None if there is none.
        path: path or URL of the newest one's archive; empty if its manifest cannot be read.
        size: bytes of that archive.
    """

    begun: datetime | None = None
    proof: Proof | None = None
    path: str = ""
    size: int | None = None


class Keep(NamedTuple):
    """How many backups to keep: the newest ones, and the newest one of each of the last hours, days and weeks."""

    last: int
    hourly: int
    daily: int
    weekly: int

    @classmethod
    def of(cls, settings: Settings) -> Keep:
        """Return what the settings say."""
        return cls(*(getattr(settings, f"etcd_backup_keep_{name}") for name in cls._fields))


_PERIODS: tuple[Callable[[datetime], object], ...] = (
    lambda time: time,
    lambda time: time.replace(minute=0, second=0, microsecond=0),
    lambda time: time.date(),
    lambda time: time.isocalendar()[:2],
)
"""The period that a time belongs to, for each field of Keep."""


def backups(store: Store, cluster: str) -> tuple[Backup, ...]:
    """Return the complete backups of a cluster, the oldest first.

    Raises:
        BackupError: the store does not work.
    """
    return _backups_with(".json", _files(store, cluster))


def manifest_of(store: Store, backup: Backup) -> Manifest:
    """Return the manifest of a backup.

    Raises:
        BackupDamaged: the manifest is damaged, or belongs to another backup.
        BackupError: the store does not work.
    """
    path = f"{store.place}/{backup.manifest}"
    manifest = Manifest.from_bytes(store.read(backup.manifest), path)
    if manifest.backup.manifest != backup.manifest or manifest.archive is None:
        expected = f"the manifest of {backup.cluster} {backup.id}"
        actual = f"that of {manifest.cluster} {manifest.backup.id}"
        remedy = "the file was renamed or replaced: use another backup"
        raise BackupDamaged(path, expected=expected, found=actual, remedy=remedy)
    return manifest


def proof_of(store: Store, backup: Backup) -> Proof | None:
    """Return the result of the last successful rehearsal; None if there is none, or it is unreadable.

    Raises:
        BackupError: the store does not work.
    """
    with suppress(BackupDamaged, ValidationError):
        return Proof.model_validate_json(store.read(backup.proof))
    return None


def save_proof(store: Store, backup: Backup, proof: Proof) -> None:
    """Store the result of a successful rehearsal. It replaces an older one.

    Raises:
        BackupError: the store does not work.
    """
    store.put(backup.proof, proof.model_dump_json(indent=1).encode() + b"\n")


def newest(store: Store, cluster: str) -> Newest:
    """Return how old the backups of a cluster are. Reads one list and two small files.

    Raises:
        BackupError: the store does not work.
    """
    files = _files(store, cluster)
    complete = _backups_with(".json", files)
    # A backup from before the clock was set back must not hide that later ones are missing.
    latest = datetime.now(timezone.utc) + _AHEAD
    complete = tuple(backup for backup in complete if backup.time <= latest) or complete[:1]
    proven = [backup for backup in _backups_with(".proof", files) if backup in complete]
    ages = Newest(complete[-1].time if complete else None, proof_of(store, proven[-1]) if proven else None)
    with suppress(BackupError):  # `backup check` reports a damaged manifest
        if complete and (manifest := manifest_of(store, complete[-1])).archive:
            return ages._replace(path=manifest.path_in(store.place), size=manifest.archive.size)
    return ages


def prune_backups(store: Store, cluster: str, keep: Keep, *, dry_run: bool = False) -> Iterator[str]:
    """Remove the backups that are no longer kept, and what interrupted runs left.

    Args:
        store: where the backups are.
        cluster: whose backups.
        keep: how many to keep.
        dry_run: remove nothing.

    Yields:
        The path of each file after it was removed.

    Raises:
        BackupError: the store does not work.
    """
    files = _files(store, cluster)
    complete = _backups_with(".json", files)
    oldest = datetime.now(timezone.utc) - timedelta(seconds=ABANDONED)
    removed = {backup for backup in files.values() if backup not in complete and backup.time < oldest}
    removed.update(_expired_by_origin(store, complete, _backups_with(".proof", files), keep))
    # Manifests first: a backup without one does not count, and the next run removes its other files.
    for name in sorted(files, key=lambda name: (not name.endswith(".json"), name)):
        if files[name] in removed:
            if not dry_run:
                store.remove(f"{cluster}/{name}")
            yield f"{cluster}/{name}"


def expired_backups(complete: Collection[Backup], proven: Collection[Backup], keep: Keep) -> tuple[Backup, ...]:
    """Return the backups to remove, the oldest first.

    Hours, days and weeks without a backup do not count. As long as there are fewer of them than to keep, the oldest
    backup stays. These are the rules of `restic forget --keep-...` (ApplyPolicy in snapshot_policy.go).

    Args:
        complete: all complete backups of a cluster.
        proven: those that were restored successfully. The newest one is never removed, and neither is the newest
            backup.
        keep: how many to keep.
    """
    newest_first = sorted(complete, key=lambda backup: backup.time, reverse=True)
    kept = {*newest_first[:1], *[backup for backup in newest_first if backup in proven][:1]}
    for period_of, count in zip(_PERIODS, keep, strict=True):
        periods: list[object] = []
        for backup in newest_first:
            period = period_of(backup.time.astimezone(timezone.utc))
            if len(periods) < count and (period not in periods[-1:] or backup is newest_first[-1]):
                periods.append(period)
                kept.add(backup)
    return tuple(backup for backup in reversed(newest_first) if backup not in kept)


def _expired_by_origin(
    store: Store, complete: Collection[Backup], proven: Collection[Backup], keep: Keep
) -> Iterator[Backup]:
    """Yield the backups to remove. Clusters with the same name in one store do not displace each other's backups."""
    if not expired_backups(complete, proven, keep):
        return
    origins: list[tuple[set[str], list[Backup]]] = []
    for backup in complete:
        with suppress(BackupDamaged):  # it may belong to any of them, and stays
            manifest = manifest_of(store, backup)
            identifiers = {manifest.cluster_id, *(url for member in manifest.members for url in member.peer_urls)}
            siblings = [backup]
            for origin in [origin for origin in origins if origin[0] & identifiers]:
                origins.remove(origin)
                identifiers, siblings = identifiers | origin[0], origin[1] + siblings
            origins.append((identifiers, siblings))
    for _, siblings in origins:
        yield from expired_backups(siblings, [backup for backup in proven if backup in siblings], keep)


def _files(store: Store, cluster: str) -> dict[str, Backup]:
    """Return the names of all files of a cluster's backups, each with its backup."""
    return {name: backup for name in store.names(cluster) if (backup := Backup.of(cluster, name))}


def _backups_with(extension: str, files: Mapping[str, Backup]) -> tuple[Backup, ...]:
    """Return the complete backups that have a file with this extension, the oldest first."""
    backups_of_files = sorted(set(files.values()))
    return tuple(
        backup for backup in backups_of_files if {f"{backup.id}.json", f"{backup.id}{extension}"} <= files.keys()
    )
