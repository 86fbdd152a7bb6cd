"""Lists the backups in a store, and decides which to keep. The list comes from the file names; there is no index."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from datetime import datetime, timedelta, timezone
from typing import NamedTuple

from pydantic import ValidationError

from nornir_etcd.backups.files import ABANDONED_SECONDS
from nornir_etcd.backups.store import Store
from nornir_etcd.etcd.versions import version_or_none
from nornir_etcd.exceptions import BackupDamaged, BackupError
from nornir_etcd.model.backup_manifest import NEWEST, Backup, BackupManifest, RestoreTestResult, normalise_text_file
from nornir_etcd.model.lineage import BackupHistory, ClusterStartRecord, NewestBackups, split_into_lineages
from nornir_etcd.settings.defaults import Settings
from nornir_etcd.settings.problems import short_repr

_MAX_CLOCK_SKEW = timedelta(minutes=5)
"""Maximum time by which the clock of another controller may be ahead of this machine's clock."""
_START_EXTENSION = ".start"
"""File extension of a `ClusterStartRecord`, which is named after its cluster ID. Earlier releases ignore such files."""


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


def list_complete_backups(store: Store, cluster: str) -> tuple[Backup, ...]:
    """Return the complete backups of a cluster, the oldest first.

    Raises:
        BackupError: the store does not work.
    """
    return _backups_with(".json", _backups_by_file(cluster, store.names(cluster)))


def named_backup(complete: Sequence[Backup], name: str) -> Backup | None:
    """Return the backup with this ID, or the newest for `NEWEST`; None if there is none. `complete` is oldest first."""
    return next((backup for backup in reversed(complete) if name in {backup.id, NEWEST}), None)


def read_backup_manifest(store: Store, backup: Backup) -> BackupManifest:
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
    # Anyone who can write to the store can also compute the manifest's checksum. So the archive's name and the etcd
    # version are validated here, because they select a file and etcd's binaries.
    remedy = "use another backup, and check who can write to the store"
    archive = backup.archive(encrypted=bool(manifest.recipients)).rpartition("/")[2]
    if manifest.archive.name != archive:
        actual = short_repr(manifest.archive.name)
        raise BackupDamaged(path, expected=f"the archive {archive}", found=actual, remedy=remedy)
    if version_or_none(manifest.etcd_version) is None:
        raise BackupDamaged(path, expected="a release of etcd", found=short_repr(manifest.etcd_version), remedy=remedy)
    return manifest


def read_test_restore_result(store: Store, backup: Backup) -> RestoreTestResult | None:
    """Return the result of a backup's last successful test restore; None if it is missing or unreadable.

    Raises:
        BackupError: the store does not work.
    """
    with suppress(BackupDamaged, ValidationError):
        return RestoreTestResult.model_validate_json(normalise_text_file(store.read(backup.proof)))
    return None


def save_test_restore_result(store: Store, backup: Backup, restore_result: RestoreTestResult) -> None:
    """Store the result of a successful test restore, replacing any earlier result for this backup.

    Raises:
        BackupError: the store does not work.
    """
    store.put(backup.proof, restore_result.model_dump_json(indent=1).encode() + b"\n")


def save_start_record(store: Store, cluster: str, start: ClusterStartRecord) -> None:
    """Store the record of a cluster's start, replacing any earlier record with the same cluster ID.

    Raises:
        BackupError: the store does not work.
    """
    store.put(f"{cluster}/{start.cluster_id}{_START_EXTENSION}", start.model_dump_json(indent=1).encode() + b"\n")


def read_backup_history(store: Store, cluster: str, peer_urls: Iterable[str] | None = None) -> BackupHistory:
    """Read the newest manifests and the start records, which describe a cluster's lineage. Skip damaged files.

    Args:
        store: the store that has the backups.
        cluster: the name of the cluster.
        peer_urls: the peer URLs of the cluster that will be compared with the backups. The search then continues past
            backups of another cluster with the same name, and skips backups dated in the future. If None, the lineage
            ends with the last backup in the store.

    Raises:
        BackupError: the store does not work.
    """
    return _read_history(store, cluster, store.names(cluster), peer_urls)


def _read_history(store: Store, cluster: str, names: Collection[str], peer_urls: Iterable[str] | None) -> BackupHistory:
    cluster_urls = None if peer_urls is None else frozenset(peer_urls)
    manifests: list[BackupManifest] = []
    complete = _backups_with(".json", _backups_by_file(cluster, names))
    for backup in reversed(complete if cluster_urls is None else _without_future_backups(complete)):
        with suppress(BackupDamaged):  # `backup check` reports a damaged manifest.
            manifest = read_backup_manifest(store, backup)
            manifests.insert(0, manifest)
            if manifest.line is not None and (not cluster_urls or cluster_urls & manifest.peer_urls):
                break
    return BackupHistory(tuple(manifests), _read_start_records(store, cluster, names))


def _read_start_records(store: Store, cluster: str, names: Iterable[str]) -> dict[str, ClusterStartRecord]:
    starts = {}
    for name in names:
        if name.endswith(_START_EXTENSION):
            with suppress(BackupDamaged, ValidationError):
                start = ClusterStartRecord.model_validate_json(normalise_text_file(store.read(f"{cluster}/{name}")))
                starts[start.cluster_id] = start
    return starts


def _without_future_backups(complete: tuple[Backup, ...]) -> tuple[Backup, ...]:
    """Return the backups that are not dated in the future, or the oldest backup if all are.

    Future dates appear when a clock is set back. Such backups must not hide the backups that were saved afterwards.
    """
    latest = datetime.now(timezone.utc) + _MAX_CLOCK_SKEW
    return tuple(backup for backup in complete if backup.time <= latest) or complete[:1]


def read_newest_backups(store: Store, cluster: str, peer_urls: Iterable[str] = ()) -> NewestBackups:
    """Return the time of a cluster's newest backup, its newest test restore and its backup history.

    This lists one folder and reads a few small files. For the arguments, see `read_backup_history`.

    Raises:
        BackupError: the store does not work.
    """
    names = store.names(cluster)
    files = _backups_by_file(cluster, names)
    complete = _without_future_backups(_backups_with(".json", files))
    tested = [backup for backup in _backups_with(".proof", files) if backup in complete]
    ages = NewestBackups(
        complete[-1].time if complete else None, read_test_restore_result(store, tested[-1]) if tested else None
    )
    with suppress(BackupError):  # `backup check` reports a damaged manifest
        ages = ages._replace(history=_read_history(store, cluster, names, peer_urls))
    for manifest in ages.history.manifests[-1:]:
        if manifest.backup == complete[-1] and manifest.archive:
            return ages._replace(path=manifest.path_in(store.place), size=manifest.archive.size)
    return ages


def prune_backups(store: Store, cluster: str, keep: RetentionPolicy, *, dry_run: bool = False) -> Iterator[str]:
    """Remove expired backups, and the files that interrupted runs left behind.

    The retention policy applies to each lineage separately, so the backups after an open break in the lineage do not
    displace the backups before the break.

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
    files = _backups_by_file(cluster, names)
    complete = _backups_with(".json", files)
    cutoff = datetime.now(timezone.utc) - timedelta(seconds=ABANDONED_SECONDS)
    removed = {backup for backup in files.values() if backup not in complete and backup.time < cutoff}
    tested = _backups_with(".proof", files)
    if expired_backups(complete, tested, keep):
        history = BackupHistory(
            tuple(_intact_backup_manifests(store, complete)), _read_start_records(store, cluster, names)
        )
        removed.update(backup for lineage in _lineages(history) for backup in expired_backups(lineage, tested, keep))
        removed -= {manifest.backup for manifest in history.evidence}
    # Manifests are removed first: a backup without a manifest is not listed, and the next run removes its other files.
    for name in sorted(files, key=lambda name: (not name.endswith(".json"), name)):
        if files[name] in removed:
            if not dry_run:
                store.remove(f"{cluster}/{name}")
            yield f"{cluster}/{name}"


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
            period = period_of(backup.time.astimezone(timezone.utc))
            if len(periods) < count and (period not in periods[-1:] or backup is newest_first[-1]):
                periods.append(period)
                kept.add(backup)
    return tuple(backup for backup in reversed(newest_first) if backup not in kept)


def _intact_backup_manifests(store: Store, complete: Iterable[Backup]) -> Iterator[BackupManifest]:
    for backup in complete:
        with suppress(BackupDamaged):  # A backup with a damaged manifest may belong to any lineage, so it is kept.
            yield read_backup_manifest(store, backup)


def _lineages(history: BackupHistory) -> Iterator[list[Backup]]:
    """Yield the backups of each lineage. Different clusters with the same name in one store have separate lineages."""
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
        for lineage in split_into_lineages(by_id, history.breaks_of(siblings[-1])):
            yield [by_id[backup_id] for backup_id in lineage]


def _backups_by_file(cluster: str, names: Iterable[str]) -> dict[str, Backup]:
    """Return the backup that each file belongs to, by file name. Files that belong to no backup are skipped."""
    return {name: backup for name in names if (backup := Backup.of(cluster, name))}


def _backups_with(extension: str, files: Mapping[str, Backup]) -> tuple[Backup, ...]:
    """Return the complete backups that have a file with this extension, the oldest first."""
    backups_of_files = sorted(set(files.values()))
    return tuple(
        backup for backup in backups_of_files if {f"{backup.id}.json", f"{backup.id}{extension}"} <= files.keys()
    )
