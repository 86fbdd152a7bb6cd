"""Describes `restore` to the engine, and finds the backup or the snapshot to restore."""

import os
import secrets
from collections.abc import Iterator, Mapping
from contextlib import closing, suppress
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import NamedTuple

from nornir.core import Nornir
from nornir.core.inventory import Inventory

from nornir_etcd.apply.data.restore_data import check_byte_order, discard_earlier_download
from nornir_etcd.apply.data.unpacked import UnpackedData, database_entry, folder_with_room
from nornir_etcd.backups.catalogue import named_backup, read_backup_history, read_backup_manifest, read_saved_order
from nornir_etcd.backups.store import Store, backup_store
from nornir_etcd.backups.taint import read_taints
from nornir_etcd.checks import SUBJECTS
from nornir_etcd.engine.command import Command, Locks
from nornir_etcd.engine.context import RunContext
from nornir_etcd.engine.one_cluster import run_default_sequence
from nornir_etcd.engine.preflight import Preflight
from nornir_etcd.engine.progress import progress_callback
from nornir_etcd.engine.situation import Situation
from nornir_etcd.etcd.versions import parse_version
from nornir_etcd.exceptions import BackupDamaged, BackupError, InventoryError, NornirEtcdError, argument
from nornir_etcd.model.backup_manifest import NEWEST, Backup, BackupManifest
from nornir_etcd.model.cluster import Cluster
from nornir_etcd.model.divergence import recorded_divergence
from nornir_etcd.model.lineage import BackupHistory, break_text, split_into_lineages
from nornir_etcd.model.refusal import Refusal
from nornir_etcd.model.unfinished import ALL_WORK
from nornir_etcd.observe.parallel import run_on_hosts
from nornir_etcd.observe.restore_target import read_restore_target
from nornir_etcd.observe.v2_keys import observe_v2_keys
from nornir_etcd.plan import guards
from nornir_etcd.plan.access import restore_access_refusal
from nornir_etcd.plan.data.abort import plan_abort
from nornir_etcd.plan.data.prerequisites import Prerequisites
from nornir_etcd.plan.data.present_release import is_release_known
from nornir_etcd.plan.data.progress import backup_being_restored
from nornir_etcd.plan.data.restoration import Restoration, RestoreTarget
from nornir_etcd.plan.data.restore import data_to_restore, plan_restore, unpacked_restoration
from nornir_etcd.plan.data.restore_notes import backup_age
from nornir_etcd.plan.data.v2_loss import v2_losses
from nornir_etcd.plan.instructions.data import restore_instructions
from nornir_etcd.plan.planner import Planner
from nornir_etcd.report.figures import plural
from nornir_etcd.report.model import ClusterReport
from nornir_etcd.runbooks.commands.prerequisites import (
    expecting_installed_release,
    expecting_present_images,
    with_prerequisites,
)
from nornir_etcd.runbooks.commands.restore_keys import with_keys
from nornir_etcd.runbooks.commands.restore_outcome import history_unless_reset, with_restore_outcome
from nornir_etcd.ssh.frames import estimate_compressed_size


class RestoreSource(NamedTuple):
    """The operator's choice of the data to restore.

    Attributes:
        backup: ID of the backup; the newest one if None.
        file: a snapshot, or a copy of member/snap/db, to restore instead of a backup.
        from_cluster: the cluster whose backup to restore; the cluster itself if None.
    """

    backup: str | None = None
    file: str | Path | None = None
    from_cluster: str | None = None


def restore_command(restore_source: RestoreSource, *, abort: bool) -> Command:
    """Return the `Command` that describes `restore` with these arguments."""
    planner = Planner(
        continues={"restore"},
        independent_of=ALL_WORK,
        refuses=(guards.unknown_start_of_cluster, *guards.UNCLEAR_CLUSTER),
        decides=plan_restore,
        covers_cluster=True,
    )
    restoring = Command(
        hosts="with former",
        keeps_modes=True,
        plans=planner,
        locks=Locks(etcd=None, respects_hold=False),  # etcd cannot store the lock, because a restore stops it.
        checks=SUBJECTS,
    )
    if abort:
        if given := [name for name, value in restore_source._asdict().items() if value]:
            raise InventoryError(f"{argument('abort')}: cannot be used with {argument(given[0])}")
        aborting = planner._replace(decides=plan_abort, needs_hosts=False)
        return restoring._replace(plans=aborting, preflight=Preflight(access=None, checks=()))
    return restoring._replace(
        inputs=(restore_source,),
        reads=(find_data_to_restore, find_programs),
        preflight=Preflight(
            without_tls="with a backup that can be read, it prints the steps for you to take",
            access=restore_access_refusal,
        ),
        concludes=with_restore_outcome,
        sequence=run_restore,
        instead=restore_instructions,
    )


def run_restore(command: Command, nr: Nornir, inventory: Inventory, cluster: Cluster, run: RunContext) -> ClusterReport:
    """Run the restore, and then release what it has unpacked."""
    with closing(UnpackedData()) as data:
        report = run_default_sequence(command._replace(inputs=(*command.inputs, data)), nr, inventory, cluster, run)
    if any(step.started_at for step in report.plan):  # Without the locks, the copy may belong to another run.
        discard_earlier_download(cluster)
    return report


def find_data_to_restore(situation: Situation) -> Situation:
    """Add the data to restore to the situation, or a refusal if there is none. A run chooses the data only once."""
    restoration = situation.desired.find(Restoration)
    source = situation.desired.get(RestoreSource)
    unpacked = None if any(source) else unpacked_restoration(situation.state)
    choose = partial(data_to_restore, situation.state, is_named=any(source), chosen=secrets.token_hex(4))
    try:
        if (
            restoration is None
            and unpacked is None
            and (choice := tuple(_choice_refusals(situation)) or _taint_refusals(situation))
        ):
            return replace(situation, blocked=choice)
        if restoration is None:
            restoration = choose(_read_snapshot(situation) if source.file else _choose_backup(situation))
            if restoration.sha256:  # Otherwise the data is only on the hosts.
                losses = v2_losses(observe_v2_keys(situation.nr, situation.state), restoration.manifest)
                restoration = with_keys(situation, restoration._replace(losses=losses))
            situation = replace(situation, notes=(*situation.notes, *_taint_notes(situation, restoration.manifest)))
    except NornirEtcdError as error:
        if unpacked is None:
            return replace(situation, blocked=(Refusal.of("restore.source", error).under(situation.cluster.name),))
        restoration = unpacked  # The hosts have the data, so its backup may be gone.
    return situation.with_inputs(choose(restoration), *filter(None, [situation.desired.get(UnpackedData).cas]))


def find_programs(situation: Situation) -> Situation:
    """Add the programs that the hosts have, and the release if no member shows it. A run looks only once."""
    restoration = situation.desired.find(Restoration)
    if restoration is None or situation.desired.find(Prerequisites) is not None:
        return situation
    hosts = [member.name for member in situation.cluster.members]
    situation = with_prerequisites(expecting_present_images(situation), hosts, is_used_after_stop=False)
    if is_release_known(situation.state):
        return situation
    saved_by = parse_version(restoration.manifest.etcd_version) if restoration.manifest else None
    return expecting_installed_release(situation, saved_by, otherwise=saved_by)


def _choice_refusals(situation: Situation) -> Iterator[Refusal]:
    """If the backups have several lineages and none was chosen, yield refusals that list the newest backup of each."""
    source = situation.desired.get(RestoreSource)
    name = situation.cluster.name
    if source.file or source.backup:
        return
    store = backup_store(situation.cluster.members[0].settings)
    cluster = source.from_cluster or name
    saved = {backup.id: backup for backup in read_saved_order(store, cluster)}
    history = read_backup_history(store, cluster)
    if backup_being_restored(situation.state) in saved or len(last := _newest_per_lineage(store, saved, history)) < 2:  # noqa: PLR2004 - one line
        return
    fault = f"the newest backup does not continue {break_text(history.breaks)}"
    yield Refusal("restore.choice", name, f"{fault}, so none is chosen", remedy=f"pass one with {argument('backup')}")
    for manifest in last:
        age = backup_age(situation.desired, manifest)
        content = f"{plural(manifest.keys, 'key')} at revision {manifest.revision}"
        lineage = "the new line of backups" if manifest is last[-1] else "an old line of backups"
        yield Refusal(
            "restore.candidate",
            name,
            f"{argument('backup')} {manifest.backup.id}: the last of {lineage}, {age}, {content}",
        )


def _taint_refusals(situation: Situation) -> tuple[Refusal, ...]:
    """If no backup was chosen and the newest may have wrong data, return refusals that show it and the alternative."""
    source = situation.desired.get(RestoreSource)
    name = situation.cluster.name
    if source.file or source.backup not in {None, NEWEST} or backup_being_restored(situation.state):
        return ()
    store = backup_store(situation.cluster.members[0].settings)
    backups = read_taints(store, source.from_cluster or name, recorded_divergence(situation.state))
    newest, taint = next(backups, (None, None))
    if newest is None or taint is None:
        return ()
    unmarked = next((manifest for manifest, other in backups if other is None), None)
    problem = f"the newest backup may have wrong data, so none is chosen: {taint.reason}"
    refusals = [Refusal("restore.choice", name, problem, remedy=f"pass one with {argument('backup')}")]
    for manifest, role in ((newest, "the newest, marked"), (unmarked, "the last one without a mark")):
        if manifest is not None:
            content = f"{plural(manifest.keys, 'key')} at revision {manifest.revision}"
            line = f"{argument('backup')} {manifest.backup.id}: {role}, {backup_age(situation.desired, manifest)}"
            refusals.append(Refusal("restore.candidate", name, f"{line}, {content}"))
    return tuple(refusals)


def _taint_notes(situation: Situation, chosen: BackupManifest | None) -> Iterator[str]:
    """Yield a note if the chosen backup was marked after it was saved. Its manifest shows an earlier mark itself."""
    if chosen is None or chosen.taint:
        return
    store = backup_store(situation.cluster.members[0].settings)
    backups = read_taints(store, chosen.cluster, recorded_divergence(situation.state), only=chosen.backup)
    yield from (f"backup {chosen.backup.id} may have wrong data: {taint.reason}" for _, taint in backups if taint)


def _newest_per_lineage(store: Store, saved: Mapping[str, Backup], history: BackupHistory) -> list[BackupManifest]:
    """Return the newest undamaged backup manifest of each lineage, beginning with the oldest lineage."""
    last = []
    for lineage in split_into_lineages(saved, history.breaks):
        for backup_id in reversed(lineage):
            with suppress(BackupDamaged):
                last.append(read_backup_manifest(store, saved[backup_id]))
                break
    return last


def _highest_revision(store: Store, cluster: str) -> int:
    """Return the highest revision that clients are known to have seen, which may be in a previous lineage."""
    saved = {backup.id: backup for backup in read_saved_order(store, cluster)}
    return max(
        (last.last_revision for last in _newest_per_lineage(store, saved, read_backup_history(store, cluster))),
        default=0,
    )


def _read_snapshot(situation: Situation) -> Restoration:
    """Unpack and verify the snapshot in a file or folder on the controller, and return it as the data to restore."""
    source = situation.desired.get(RestoreSource)
    settings = situation.cluster.members[0].settings
    path = Path(str(source.file))
    name = f"snapshot {path}"
    is_backup_name = path.name == NEWEST or (Backup.of("", path.name) is not None and not path.suffix)
    if is_backup_name and not path.exists():
        raise BackupError(f"{name}: no such file", remedy=f"pass a backup with {argument('backup')}")
    begin = partial(
        progress_callback, situation.announce, situation.cluster.name, interrupted=situation.run.interrupted
    )
    database = situation.desired.get(UnpackedData).read_file(settings, path, name, begin)
    snapshot = database.snapshot
    targets = _read_targets(situation, database.sha256)
    for host, target in targets.items():
        check_byte_order(host, target.platform, snapshot.name, is_big_endian=snapshot.is_big_endian)
    restoration = Restoration(
        snapshot.name,
        "",
        snapshot.size,
        database.sha256,
        compressed_size=estimate_compressed_size(database),
        checksum=snapshot.has_checksum,
        targets=targets,
    )
    with suppress(BackupError):  # A snapshot can be restored without a backup store.
        return restoration._replace(newest=_highest_revision(backup_store(settings), situation.cluster.name))
    return restoration


def _read_targets(situation: Situation, sha256: str) -> dict[str, RestoreTarget]:
    """Return the members' hosts that could be read. The others are checked at the upload."""
    members = {member.name for member in situation.cluster.members}
    hosts = [name for name, host in situation.observation.hosts.items() if host.error is None and name in members]
    targets = run_on_hosts(situation.nr, read_restore_target, hosts=hosts, cluster=situation.cluster, sha256=sha256)
    return {host: target for host, target in sorted(targets.items()) if isinstance(target, RestoreTarget)}


def _controller_refusal(cluster: Cluster, size: int) -> Refusal | None:
    try:
        folder_with_room(cluster.members[0].settings, size)
    except BackupError as error:
        return Refusal.of("restore.space", error).under(cluster.name)
    return None


def _choose_backup(situation: Situation) -> Restoration:
    """Return the backup to restore: the operator's choice, else that of an interrupted restore, else the newest."""
    source = situation.desired.get(RestoreSource)
    store = backup_store(situation.cluster.members[0].settings)
    cluster = source.from_cluster or situation.cluster.name
    saved = {backup.id: backup for backup in read_saved_order(store, cluster)}
    if not saved:
        names = ", ".join(store.folders())
        remedy = f"pass {argument('from_cluster')} to restore one of {names}" if names else "set etcd_backup_store"
        raise BackupError(f"{store.place} has no backup of {cluster}", remedy=remedy)
    newest = next(reversed(saved))
    in_progress = backup_being_restored(situation.state)
    backup_name = source.backup or (in_progress if in_progress in saved else newest)
    backup = named_backup(tuple(saved.values()), backup_name)
    if backup is None:
        remedy = f"pass a file with {argument('file')}" if os.path.exists(backup_name) else f"the newest is {newest}"  # noqa: PTH110 - it raises for no name
        raise BackupError(f"{store.place} has no backup {backup_name} of {cluster}", remedy=remedy)
    manifest = read_backup_manifest(store, backup)
    database = database_entry(manifest)
    return Restoration(
        f"backup {backup.id}",
        "",
        database.size,
        database.sha256,
        manifest,
        compressed_size=manifest.archive.size if manifest.archive else database.size,
        newest=_highest_revision(store, cluster),
        history=history_unless_reset(situation, manifest, read_backup_history(store, cluster)),
        targets=_read_targets(situation, database.sha256),
        controller_refusal=_controller_refusal(situation.cluster, database.size),
    )
