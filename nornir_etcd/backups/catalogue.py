"""The backups in a store, and which of them are kept. The store itself is the list."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from datetime import datetime, timedelta, timezone
from typing import NamedTuple

from pydantic import ValidationError

from nornir_etcd.backups.files import ABANDONED
from nornir_etcd.backups.store import Store
from nornir_etcd.etcd.versions import version_or_none
from nornir_etcd.exceptions import BackupDamaged, BackupError
from nornir_etcd.model.backup_manifest import NEWEST, Backup, BackupManifest, Proof, as_written
from nornir_etcd.model.lineage import History, Newest, Start, lines_of
from nornir_etcd.settings.defaults import Settings
from nornir_etcd.settings.problems import shortened

_AHEAD = timedelta(minutes=5)
"""By how much the clock of another controller may be ahead."""
_START = ".start"
"""The extension of a `Start`, after its cluster ID. Earlier releases leave such files alone."""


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
    return _backups_with(".json", _files(cluster, store.names(cluster)))


def named_backup(complete: Sequence[Backup], name: str) -> Backup | None:
    """Return the backup with an ID, or the last one for `NEWEST`; None if there is none. See `backups`."""
    return next((backup for backup in reversed(complete) if name in {backup.id, NEWEST}), None)


def backup_manifest_of(store: Store, backup: Backup) -> BackupManifest:
    """Return the manifest of a backup.

    Raises:
        BackupDamaged: the manifest is damaged, or belongs to another backup.
        BackupError: the store does not work.
    """
    path = f"{store.place}/{backup.manifest}"
    manifest = BackupManifest.from_bytes(store.read(backup.manifest), path)
    if manifest.backup.manifest != backup.manifest or manifest.archive is None:
        expected = f"the manifest of {backup.cluster} {backup.id}"
        actual = f"that of {manifest.cluster} {manifest.backup.id}"
        remedy = "the file was renamed or replaced: use another backup"
        raise BackupDamaged(path, expected=expected, found=actual, remedy=remedy)
    # Anyone who writes to the store can compute the checksum. These two values select a file and etcd's programs.
    remedy = "use another backup, and check who can write to the store"
    archive = backup.archive(encrypted=bool(manifest.recipients)).rpartition("/")[2]
    if manifest.archive.name != archive:
        actual = shortened(manifest.archive.name)
        raise BackupDamaged(path, expected=f"the archive {archive}", found=actual, remedy=remedy)
    if version_or_none(manifest.etcd_version) is None:
        raise BackupDamaged(path, expected="a release of etcd", found=shortened(manifest.etcd_version), remedy=remedy)
    return manifest


def proof_of(store: Store, backup: Backup) -> Proof | None:
    """Return the result of the last successful rehearsal; None if there is none, or it is unreadable.

    Raises:
        BackupError: the store does not work.
    """
    with suppress(BackupDamaged, ValidationError):
        return Proof.model_validate_json(as_written(store.read(backup.proof)))
    return None


def save_proof(store: Store, backup: Backup, proof: Proof) -> None:
    """Store the result of a successful rehearsal. It replaces an older one.

    Raises:
        BackupError: the store does not work.
    """
    store.put(backup.proof, proof.model_dump_json(indent=1).encode() + b"\n")


def save_start(store: Store, cluster: str, start: Start) -> None:
    """Record that a cluster is started. It replaces the record of an earlier start with the same ID.

    Raises:
        BackupError: the store does not work.
    """
    store.put(f"{cluster}/{start.cluster_id}{_START}", start.model_dump_json(indent=1).encode() + b"\n")


def history_of(store: Store, cluster: str, peer_urls: Iterable[str] | None = None) -> History:
    """Return the line of a cluster's backups. Damaged files are left out.

    Args:
        store: where the backups are.
        cluster: whose backups.
        peer_urls: of a cluster that is compared with them. It passes over the backups of another cluster with the same
            name, and those from the future. None: the line ends with the last backup in the store.

    Raises:
        BackupError: the store does not work.
    """
    return _history(store, cluster, store.names(cluster), peer_urls)


def _history(store: Store, cluster: str, names: Collection[str], peer_urls: Iterable[str] | None) -> History:
    own = None if peer_urls is None else frozenset(peer_urls)
    manifests: list[BackupManifest] = []
    complete = _backups_with(".json", _files(cluster, names))
    for backup in reversed(complete if own is None else _without_future_backups(complete)):
        with suppress(BackupDamaged):  # `backup check` reports it
            manifest = backup_manifest_of(store, backup)
            manifests.insert(0, manifest)
            if manifest.line is not None and (not own or own & manifest.peer_urls):
                break
    return History(tuple(manifests), _starts(store, cluster, names))


def _starts(store: Store, cluster: str, names: Iterable[str]) -> dict[str, Start]:
    starts = {}
    for name in names:
        if name.endswith(_START):
            with suppress(BackupDamaged, ValidationError):
                start = Start.model_validate_json(as_written(store.read(f"{cluster}/{name}")))
                starts[start.cluster_id] = start
    return starts


def _without_future_backups(complete: tuple[Backup, ...]) -> tuple[Backup, ...]:
    """Return the backups without those from before the clock was set back, which must not hide later ones."""
    latest = datetime.now(timezone.utc) + _AHEAD
    return tuple(backup for backup in complete if backup.time <= latest) or complete[:1]


def newest(store: Store, cluster: str, peer_urls: Iterable[str] = ()) -> Newest:
    """Return how old the backups of a cluster are. Reads one list and a few small files. See `history_of`.

    Raises:
        BackupError: the store does not work.
    """
    names = store.names(cluster)
    files = _files(cluster, names)
    complete = _without_future_backups(_backups_with(".json", files))
    proven = [backup for backup in _backups_with(".proof", files) if backup in complete]
    ages = Newest(complete[-1].time if complete else None, proof_of(store, proven[-1]) if proven else None)
    with suppress(BackupError):  # `backup check` reports a damaged manifest
        ages = ages._replace(history=_history(store, cluster, names, peer_urls))
    for manifest in ages.history.manifests[-1:]:
        if manifest.backup == complete[-1] and manifest.archive:
            return ages._replace(path=manifest.path_in(store.place), size=manifest.archive.size)
    return ages


def prune_backups(store: Store, cluster: str, keep: Keep, *, dry_run: bool = False) -> Iterator[str]:
    """Remove the backups that are no longer kept, and what interrupted runs left.

    Each line is counted by itself, so the backups after an open break do not displace those before it.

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
    names = store.names(cluster)
    files = _files(cluster, names)
    complete = _backups_with(".json", files)
    oldest = datetime.now(timezone.utc) - timedelta(seconds=ABANDONED)
    removed = {backup for backup in files.values() if backup not in complete and backup.time < oldest}
    proven = _backups_with(".proof", files)
    if expired_backups(complete, proven, keep):
        history = History(tuple(_intact_backup_manifests(store, complete)), _starts(store, cluster, names))
        removed.update(backup for line in _lines(history) for backup in expired_backups(line, proven, keep))
        removed -= {manifest.backup for manifest in history.evidence}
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


def _intact_backup_manifests(store: Store, complete: Iterable[Backup]) -> Iterator[BackupManifest]:
    for backup in complete:
        with suppress(BackupDamaged):  # it may belong to any line, and stays
            yield backup_manifest_of(store, backup)


def _lines(history: History) -> Iterator[list[Backup]]:
    """Yield the backups of each line. Clusters with the same name in one store have lines of their own."""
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
        by_id = {manifest.backup.id: manifest.backup for manifest in siblings}
        for line in lines_of(by_id, history.breaks_of(siblings[-1])):
            yield [by_id[backup_id] for backup_id in line]


def _files(cluster: str, names: Iterable[str]) -> dict[str, Backup]:
    """Return the names that are those of files of a cluster's backups, each with its backup."""
    return {name: backup for name in names if (backup := Backup.of(cluster, name))}


def _backups_with(extension: str, files: Mapping[str, Backup]) -> tuple[Backup, ...]:
    """Return the complete backups that have a file with this extension, the oldest first."""
    backups_of_files = sorted(set(files.values()))
    return tuple(
        backup for backup in backups_of_files if {f"{backup.id}.json", f"{backup.id}{extension}"} <= files.keys()
    )
