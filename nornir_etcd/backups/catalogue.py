"""Lists the backups in a store, and reads and writes their records. The list comes from the file names."""

from __future__ import annotations

import time
from collections.abc import Collection, Iterable, Iterator, Sequence
from contextlib import contextmanager, suppress
from datetime import UTC, datetime

from pydantic import BaseModel, ValidationError

from nornir_etcd.backups.store import Store
from nornir_etcd.etcd.versions import version_or_none
from nornir_etcd.exceptions import BackupDamaged, BackupError, BackupNotTested
from nornir_etcd.model.backup_keys import has_any_ca_key, has_own_ca_keys
from nornir_etcd.model.backup_manifest import (
    NEWEST,
    Backup,
    BackupManifest,
    MisdatedBackups,
    RestoreTestFailure,
    RestoreTestResult,
    Taint,
    normalise_text_file,
)
from nornir_etcd.model.backup_order import MAX_CLOCK_SKEW, in_saved_order, is_in_future
from nornir_etcd.model.lineage import BackupHistory, ClusterStartRecord, NewestBackups
from nornir_etcd.model.night import NightRecord
from nornir_etcd.settings.problems import short_repr
from nornir_etcd.unknown import Maybe, Unknown

KEY_SEARCH_SECONDS = 2.5
"""How long `verify` looks through older backups for the CAs' keys: half of the time that it waits for a folder."""
_NIGHT = "nightly.last"
_START_EXTENSION = ".start"
"""File extension of a `ClusterStartRecord`, which is named after its cluster ID. Earlier releases ignore such files."""


def list_complete_backups(store: Store, cluster: str) -> tuple[Backup, ...]:
    """Return the complete backups of a cluster, sorted by their dates. To find the newest, use `read_saved_order`.

    Raises:
        BackupError: the store does not work.
    """
    return _complete_backups(cluster, store.names(cluster))


def read_saved_order(store: Store, cluster: str) -> tuple[Backup, ...]:
    """Return a cluster's complete backups in the order in which they were saved. Usually, this only lists their folder.

    Raises:
        BackupError: the store does not work.
    """
    names = store.names(cluster)
    complete = _complete_backups(cluster, names)
    now = datetime.now(UTC)
    with_record = (backup for backup in complete if f"{backup.id}.order" in names)
    misdated = {
        backup: record.ids for backup in with_record if (record := read_record(store, backup.order, MisdatedBackups))
    }
    doubtful = complete if complete and is_in_future(complete[-1].time, now) else ()
    manifests = {manifest.backup: manifest for manifest in read_sound_manifests(store, doubtful)}
    return in_saved_order(complete, misdated, manifests, now)


def read_sound_manifests(store: Store, backups: Iterable[Backup]) -> Iterator[BackupManifest]:
    """Yield the manifests of backups, except damaged ones. Raise BackupError if the store does not work."""
    for backup in backups:
        with suppress(BackupDamaged):  # `backup check` reports it.
            yield read_backup_manifest(store, backup)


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
    return read_record(store, backup.proof, RestoreTestResult)


def read_test_restores(
    store: Store, backup: Backup, names: Collection[str]
) -> RestoreTestResult | RestoreTestFailure | None:
    """Return whether a backup has passed or failed, or None if it was not tested. `names` are its folder's files."""
    success = read_test_restore_result(store, backup) if f"{backup.id}.proof" in names else None
    failure = read_record(store, backup.failure, RestoreTestFailure) if f"{backup.id}.failed" in names else None
    return failure if failure and failure.overrules(success) else success


def is_damaged(result: RestoreTestResult | RestoreTestFailure | None) -> bool:
    """Return whether the result of `read_test_restores` shows that the backup itself is at fault."""
    return isinstance(result, RestoreTestFailure) and result.is_damage


def read_taint(store: Store, manifest: BackupManifest, names: Collection[str]) -> Taint | None:
    """Return the mark of a backup that may have wrong data; None if it has none. `names` are its folder's files."""
    if manifest.taint or f"{manifest.backup.id}.tainted" not in names:
        return manifest.taint
    return read_record(store, manifest.backup.mark, Taint) or Taint(has_majority=True)


def read_record[Record: BaseModel](store: Store, path: str, kind: type[Record]) -> Record | None:
    """Return a small record; None if it is missing or damaged. Raise BackupError if the store does not work."""
    with suppress(BackupDamaged, ValidationError):
        return kind.model_validate_json(normalise_text_file(store.read(path)))
    return None


def save_record(store: Store, path: str, record: BaseModel) -> None:
    """Store a small record, replacing any earlier one. Raise BackupError if the store does not work."""
    store.put(path, record.model_dump_json(indent=1).encode() + b"\n")


@contextmanager
def recording_failure(store: Store, backup: Backup, kind: type[BackupError]) -> Iterator[None]:
    """Record in the store if a backup fails in the block with an error of this kind, so that `verify` reports it."""
    try:
        yield
    except kind as error:
        if not isinstance(error, BackupNotTested):
            is_damage = isinstance(error, BackupDamaged)
            failure = RestoreTestFailure(at=datetime.now(UTC), error=str(error), is_damage=is_damage)
            with suppress(BackupError):  # The error about the backup matters more.
                save_record(store, backup.failure, failure)
        raise


def save_test_restore_result(store: Store, backup: Backup, restore_result: RestoreTestResult) -> None:
    """Store the result of a successful test restore, replacing any earlier result for this backup.

    Raises:
        BackupError: the store does not work.
    """
    save_record(store, backup.proof, restore_result)


def save_start_record(store: Store, cluster: str, start: ClusterStartRecord) -> None:
    """Store the record of a cluster's start, replacing any earlier record with the same cluster ID.

    Raises:
        BackupError: the store does not work.
    """
    save_record(store, f"{cluster}/{start.cluster_id}{_START_EXTENSION}", start)


def read_backup_history(store: Store, cluster: str, peer_urls: Iterable[str] | None = None) -> BackupHistory:
    """Read the newest manifests and the start records, which describe a cluster's lineage. Skip damaged files.

    Args:
        store: the store that has the backups.
        cluster: the name of the cluster.
        peer_urls: the peer URLs of the cluster that will be compared with the backups. The search then continues past
            backups of another cluster with the same name, and skips backups dated in the future. If None, the lineage
            ends with the backup that was saved last.

    Raises:
        BackupError: the store does not work.
    """
    return _read_history(store, cluster, store.names(cluster), peer_urls)


def _read_history(store: Store, cluster: str, names: Collection[str], peer_urls: Iterable[str] | None) -> BackupHistory:
    cluster_urls = None if peer_urls is None else frozenset(peer_urls)
    manifests: list[BackupManifest] = []
    complete = _without_future_backups(_complete_backups(cluster, names))
    for backup in reversed(read_saved_order(store, cluster) if cluster_urls is None else complete):
        with suppress(BackupDamaged):  # `backup check` reports a damaged manifest.
            manifest = read_backup_manifest(store, backup)
            manifests.insert(0, manifest)
            if manifest.line is not None and (not cluster_urls or cluster_urls & manifest.peer_urls):
                break
    return BackupHistory(tuple(manifests), read_start_records(store, cluster, names))


def read_start_records(store: Store, cluster: str, names: Iterable[str]) -> dict[str, ClusterStartRecord]:
    """Return the start records among the files in a cluster's folder, by cluster ID."""
    paths = (f"{cluster}/{name}" for name in names if name.endswith(_START_EXTENSION))
    return {start.cluster_id: start for path in paths if (start := read_record(store, path, ClusterStartRecord))}


def _without_future_backups(complete: tuple[Backup, ...]) -> tuple[Backup, ...]:
    """Return the backups that are not dated in the future, or the oldest backup if all are.

    Future dates appear when a clock is set back. Such backups must not hide the backups that were saved afterwards.
    """
    now = datetime.now(UTC)
    return tuple(backup for backup in complete if not is_in_future(backup.time, now)) or complete[:1]


def read_newest_backups(
    store: Store, cluster: str, peer_urls: Iterable[str] = (), *, finds_keys: bool = True
) -> NewestBackups:
    """Return the time of a cluster's newest backup, its newest test restore and its backup history.

    This lists one folder and reads a few small files. With `finds_keys`, it also reads older manifests if the newest
    backup lacks the CA's key. For the other arguments, see `read_backup_history`.

    Raises:
        BackupError: the store does not work.
    """
    names = store.names(cluster)
    now = datetime.now(UTC)
    archives = {name.partition(".")[0] for name in names if ".tar.zst" in name}
    stored = tuple(backup for backup in _complete_backups(cluster, names) if backup.id in archives)
    complete = _without_future_backups(stored)
    ages = NewestBackups(
        complete[-1].time if complete else None,
        in_future=tuple(backup for backup in stored if is_in_future(backup.time, now)),
        night=read_record(store, night_path(cluster), NightRecord) if _NIGHT in names else None,
    )
    for backup in reversed(complete):
        result = read_test_restores(store, backup, names)
        if isinstance(result, RestoreTestResult):
            is_misdated = result.at.timestamp() > (now + MAX_CLOCK_SKEW).timestamp()
            ages = ages._replace(proof=result.model_copy(update={"at": backup.time}) if is_misdated else result)
            break
        if result and not ages.failed:
            ages = ages._replace(failed=(backup, result))
    with suppress(BackupError):  # `backup check` reports a damaged manifest
        ages = ages._replace(history=_read_history(store, cluster, names, peer_urls))
    if finds_keys and stored:
        try:
            ages = ages._replace(with_keys=_read_backups_with_keys(store, stored, names, ages.history))
        except BackupError as error:  # An account may only be able to list the files.
            ages = ages._replace(with_keys=Unknown(str(error)))
    for manifest in ages.history.manifests[-1:]:
        if manifest.backup in complete[-1:] and manifest.archive:
            ages = ages._replace(path=manifest.path_in(store.place), size=manifest.archive.size, lacks=manifest.lacks)
            return ages._replace(taint=read_taint(store, manifest, names))
    return ages


def _read_backups_with_keys(
    store: Store, backups: Sequence[Backup], names: Collection[str], history: BackupHistory
) -> Maybe[tuple[BackupManifest, ...]]:
    """Return the sound backups with a CA's key, back to one that has all that it needs. Unknown if that takes long.

    That one is usually the newest, whose manifest is in `history`.
    """
    deadline = time.monotonic() + KEY_SEARCH_SECONDS
    already_read = {manifest.backup: [manifest] for manifest in history.manifests}
    with_keys = []
    for backup in reversed(backups):
        if time.monotonic() > deadline:
            return Unknown(f"{store.place} is too slow to read the manifests of all backups")
        for manifest in already_read.get(backup) or read_sound_manifests(store, [backup]):
            has_failed = f"{backup.id}.failed" in names and is_damaged(read_test_restores(store, backup, names))
            if has_any_ca_key(manifest) and not has_failed:
                with_keys.append(manifest)
                if has_own_ca_keys(manifest):
                    return tuple(with_keys)
    return tuple(with_keys)


def night_path(cluster: str) -> str:
    """Return the path of a cluster's `NightRecord` in a store."""
    return f"{cluster}/{_NIGHT}"


def _complete_backups(cluster: str, names: Iterable[str]) -> tuple[Backup, ...]:
    """Return the backups whose manifests are among these files, sorted by their dates."""
    backups = ((name, Backup.of(cluster, name)) for name in names)
    return tuple(sorted(backup for name, backup in backups if backup and name == f"{backup.id}.json"))
