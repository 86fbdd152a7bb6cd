"""Finds the data that a run restores: a backup, a snapshot, or the newest disk of a cluster without quorum."""

import os
import secrets
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, suppress
from dataclasses import replace
from functools import partial
from pathlib import Path

from nornir_etcd.apply.data.restore_data import check_byte_order
from nornir_etcd.backups.catalogue import backups, history_of, manifest_of, named_backup
from nornir_etcd.backups.encryption import identities_in
from nornir_etcd.backups.line import History, break_text, lines_of
from nornir_etcd.backups.manifest import DATABASE, NEWEST, Backup, Manifest
from nornir_etcd.backups.snapshot import Snapshot, open_snapshot
from nornir_etcd.backups.store import Store, backup_store
from nornir_etcd.exceptions import BackupDamaged, BackupError, NornirEtcdError, StepFailed, argument
from nornir_etcd.images.provide import platform_of
from nornir_etcd.observe.cluster import run_on_hosts
from nornir_etcd.observe.disks import observe_raft_logs
from nornir_etcd.plan.data.progress import source_in_progress
from nornir_etcd.plan.data.recovery import disk_lines, rebuilt_member, source_of
from nornir_etcd.plan.data.restore import age_of, restore_token
from nornir_etcd.plan.desired import Restoration
from nornir_etcd.report.figures import plural
from nornir_etcd.run.look import Look


def with_disks(look: Look) -> Look:
    """Return the observed cluster with the end of the log on each disk, until a new cluster has replaced it."""
    if look.state.live is not None and rebuilt_member(look.state) is None:
        return look
    disks = observe_raft_logs(look.nr, look.cluster, look.observation)
    look = replace(look, observation=replace(look.observation, disks=disks))
    recovery = look.desired.recovery
    source = source_of(look.state, recovery)
    if source is not None:
        restoration = Restoration(f"the data of {source.member.name}", source.token, 0, "")
        look = replace(look, desired=look.desired._replace(restoration=restoration))
    return replace(look, notes=tuple(disk_lines(look.state, recovery)))


def with_backup(look: Look, restoration: Restoration | None) -> Look:
    """Return the observed cluster with the data to restore, or with the reason why there is none.

    Args:
        look: the observed cluster.
        restoration: what this run restores, if it was chosen before.
    """
    try:
        if restoration is None and (choice := tuple(_choice(look))):
            return replace(look, blocked=choice)
        restoration = restoration or (_snapshot(look) if look.run.options.source.file else _backup(look))
    except NornirEtcdError as error:
        return replace(look, blocked=(f"{look.cluster.name}: {error}",))
    restoration = restoration._replace(token=restore_token(look.state, restoration, secrets.token_hex(4)))
    return replace(look, desired=look.desired._replace(restoration=restoration))


def _choice(look: Look) -> Iterator[str]:
    """Yield the last backup of each line, if there are several lines and the operator has not chosen a backup."""
    source = look.run.options.source
    name = look.cluster.name
    if source.file or source.backup:
        return
    store = backup_store(look.cluster.members[0].settings)
    cluster = source.cluster or name
    saved = {backup.id: backup for backup in backups(store, cluster)}
    history = history_of(store, cluster)
    if source_in_progress(look.state) in saved or len(last := _last_of_lines(store, saved, history)) < 2:  # noqa: PLR2004 - one line
        return
    fault = f"the newest backup does not continue {break_text(history.breaks)}"
    yield f"{name}: {fault}, so none is chosen; pass one with {argument('backup')}"
    for manifest in last:
        age = age_of(look.desired.now - manifest.created_at)
        content = f"{plural(manifest.keys, 'key')} at revision {manifest.revision}"
        line = "the new line" if manifest is last[-1] else "a former line"
        yield f"{name}: {argument('backup')} {manifest.backup.id}: the last of {line}, {age} old, {content}"


def _last_of_lines(store: Store, saved: Mapping[str, Backup], history: History) -> list[Manifest]:
    """Return the newest backup of each line whose manifest is not damaged, the oldest line first."""
    last = []
    for line in lines_of(saved, history.breaks):
        for backup_id in reversed(line):
            with suppress(BackupDamaged):
                last.append(manifest_of(store, saved[backup_id]))
                break
    return last


def _highest_revision(store: Store, cluster: str) -> int:
    """Return the highest revision that clients are known to have seen. A former line may have had a higher one."""
    saved = {backup.id: backup for backup in backups(store, cluster)}
    return max((last.last_revision for last in _last_of_lines(store, saved, history_of(store, cluster))), default=0)


def _snapshot(look: Look) -> Restoration:
    """Return the snapshot in a file or folder on the controller. It is unpacked once, and read to its end."""
    source = look.run.options.source
    settings = look.cluster.members[0].settings
    path = Path(str(source.file))
    name = f"snapshot {path}"
    is_backup_name = str(path) == NEWEST or (Backup.of("", str(path)) is not None and not path.suffix)
    if is_backup_name and not path.exists():
        raise BackupError(name, expected="a file", found="none", remedy=f"pass a backup with {argument('backup')}")
    identity = Path(settings.etcd_backup_identity) if settings.etcd_backup_identity else None

    def check_interrupt(_: int) -> None:
        if look.run.interrupted():
            raise StepFailed(f"reading {name} was interrupted", remedy="run the same command again")

    with ExitStack() as opened:
        snapshot = opened.enter_context(
            open_snapshot(path, name, partial(identities_in, identity, ()), check_interrupt)
        )
        _check_hosts(look, snapshot)
        sha256 = snapshot.verified_sha256(check_interrupt)
        if source.opened is not None:
            source.opened.push(opened.pop_all())
    file = str(snapshot.path)
    restoration = Restoration(snapshot.name, "", snapshot.size, sha256, file=file, checksum=snapshot.has_checksum)
    with suppress(BackupError):  # a snapshot can be restored without any store
        return restoration._replace(newest=_highest_revision(backup_store(settings), look.cluster.name))
    return restoration


def _check_hosts(look: Look, snapshot: Snapshot) -> None:
    """Refuse a snapshot that a host cannot use. One that does not answer is asked again before its upload."""
    members = {member.name for member in look.cluster.members}
    hosts = [name for name, host in look.observation.hosts.items() if host.error is None and name in members]
    platforms = run_on_hosts(look.nr, lambda task: platform_of(task.host, task.nornir.config), hosts=hosts)
    for host, platform in sorted(platforms.items()):
        if isinstance(platform, str):
            check_byte_order(host, platform, snapshot.name, is_big_endian=snapshot.is_big_endian)


def _backup(look: Look) -> Restoration:
    """Return the selected backup: a restore in progress continues with its own, others use the newest."""
    source = look.run.options.source
    store = backup_store(look.cluster.members[0].settings)
    cluster = source.cluster or look.cluster.name
    saved = {backup.id: backup for backup in backups(store, cluster)}
    if not saved:
        names = ", ".join(store.folders())
        remedy = f"pass {argument('from_cluster')} to restore one of {names}" if names else "set etcd_backup_store"
        raise BackupError(store.place, expected=f"a backup of {cluster}", found="none", remedy=remedy)
    newest = max(saved)
    in_progress = source_in_progress(look.state)
    backup_name = source.backup or (in_progress if in_progress in saved else newest)
    backup = named_backup(tuple(saved.values()), backup_name)
    if backup is None:
        remedy = f"pass a file with {argument('file')}" if os.path.exists(backup_name) else f"the newest is {newest}"  # noqa: PTH110 - it raises for no name
        raise BackupError(store.place, expected=f"the backup {backup_name} of {cluster}", found="none", remedy=remedy)
    backup_id = backup.id
    manifest = manifest_of(store, backup)
    database = next((file for file in manifest.files if file.name == DATABASE), None)
    if database is None:
        remedy = "use another backup"
        raise BackupError(f"backup {backup_id}", expected=f"a file {DATABASE}", found="none", remedy=remedy)
    last_revision = _highest_revision(store, cluster)
    return Restoration(f"backup {backup_id}", "", database.size, database.sha256, manifest, newest=last_revision)
