"""Writes the manual steps of a restore and of a recovery (https://etcd.io/docs/v3.5/op-guide/recovery/)."""

import posixpath

from nornir_etcd.etcd.versions import BUMP_REVISION, ETCDUTL, has_feature, parse_version, version_or_none
from nornir_etcd.model.backup_manifest import DATABASE
from nornir_etcd.model.commands import (
    command_line,
    numbered_steps,
    quote_word,
    run_instruction,
    set_data_aside_instruction,
    start_instruction,
    stop_instruction,
)
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.own_urls import peer_urls
from nornir_etcd.model.state import ClusterState, list_disagreement
from nornir_etcd.plan.data.disks import Recovery, newest_disk
from nornir_etcd.plan.data.recovery_refusals import recovery_refusals
from nornir_etcd.plan.data.restoration import Restoration
from nornir_etcd.plan.deployment.origin import origin_refusals
from nornir_etcd.plan.desired import DesiredState
from nornir_etcd.plan.instructions.members import edit_instruction
from nornir_etcd.plan.remedies import RESTORE_REMEDY
from nornir_etcd.settings import Settings

SNAPSHOT_PATH = f"/root/{DATABASE}"
"""The path where the operator puts the snapshot on each host. Other users must not be able to read it."""
FORCE_FLAG_WARNING = "with it, each start removes all other members"


def restore_instructions(desired: DesiredState, state: ClusterState) -> str:
    """Return the manual steps that restore a backup. No member stops until every host has the restored data."""
    restoration = desired.find(Restoration)
    members = state.members
    unread = [member.host.unreadable for member in members if member.host.error is not None]
    if restoration is None:
        return ""
    if fault := list_disagreement(state) or next(iter(unread or origin_refusals(state)), None):
        return f"first correct this: {fault}"
    if without_definition := [member.name for member in members if member.lacks_definition]:
        return f"first set up etcd on {', '.join(without_definition)} without starting it"
    steps = _copy_steps(restoration, members[0].settings)
    steps += [_restore_step(member, restoration, state) for member in members]
    steps += ["stop etcd's clients", *map(stop_instruction, members), *map(set_data_aside_instruction, members)]
    steps += [_move_step(member, restoration) for member in members]
    steps += [*map(start_instruction, members), "run `nornir-etcd verify`, and start the clients"]
    return f"only if all writes since {restoration.name} may be lost: {numbered_steps(steps)}"


def recovery_instructions(desired: DesiredState, state: ClusterState) -> str:
    """Return the manual steps that restart the cluster from the member with the newest data, as `recover` would."""
    if state.member_list is not None:
        return "a quorum answers, so there is nothing to recover; to replace a member, run `nornir-etcd members apply`"
    if refusal := next(recovery_refusals(desired, state), None):
        return f"first correct this: {refusal}"
    source = newest_disk(state, desired.get(Recovery))
    if source is None or source.disk.log.damage:
        return f"no member can start with the newest data: {RESTORE_REMEDY}"
    member = source.member
    readable = [host for host in state.hosts if host.host.error is None]
    steps = [f"make sure that etcd on {host.name} never starts again" for host in state.hosts if host not in readable]
    steps += [
        *map(stop_instruction, readable),
        *(set_data_aside_instruction(host) for host in readable if host is not member),
    ]
    steps += [
        run_instruction(member, command_line("cp", "-aT", member.paths.guard, f"{member.paths.data}.{source.token}")),
        edit_instruction(member, {"force-new-cluster": "true"}),
        start_instruction(member),
        f"when `nornir-etcd members status` shows {member.name} as healthy, undo that edit: {FORCE_FLAG_WARNING}",
        stop_instruction(member),
        start_instruction(member),
        "restart etcd's clients, and run `nornir-etcd members apply`, which prints the steps for the other hosts",
    ]
    return f"only if the writes that {member.name} has not committed may be lost: {numbered_steps(steps)}"


def _copy_steps(restoration: Restoration, settings: Settings) -> list[str]:
    manifest = restoration.manifest
    if manifest is None:
        return [f"copy {restoration.name}, unpacked, to {SNAPSHOT_PATH} on each host"]
    archive = manifest.path_in(settings.etcd_backup_store.rstrip("/"))
    steps = []
    if "://" in archive:
        steps.append(f"download {quote_word(archive)} into the workspace")
        archive = posixpath.basename(archive)
    unpack = command_line("tar", "--zstd", "-xf", archive, DATABASE)
    if manifest.recipients:
        decrypt = command_line("age", "-d", "-i", settings.etcd_backup_identity or "PRIVATE_KEY_FILE", archive)
        unpack = f"{decrypt} | tar --zstd -xf - {DATABASE}"
    return [*steps, f"in the workspace, run `{unpack}`", f"copy {DATABASE} to {SNAPSHOT_PATH} on each host"]


def _staging_directory(member: MemberState, restoration: Restoration) -> str:
    return f"{member.paths.data}/.restoring-{restoration.token}"


def _restore_step(member: MemberState, restoration: Restoration, state: ClusterState) -> str:
    running = version_or_none(member.status.version) if member.status else None
    release = running or parse_version(member.settings.etcd_version)
    members = ",".join(f"{host.etcd_name}={url}" for host in state.members for url in peer_urls(host))
    words = ["etcdutl" if has_feature(release, ETCDUTL) else "etcdctl", "snapshot", "restore", SNAPSHOT_PATH]
    words += [f"--data-dir={_staging_directory(member, restoration)}", f"--name={member.etcd_name}"]
    words += [f"--initial-cluster={members}", f"--initial-cluster-token={restoration.token}"]
    words.append(f"--initial-advertise-peer-urls={','.join(peer_urls(member))}")
    if not restoration.checksum:
        words.append("--skip-hash-check")
    if has_feature(release, BUMP_REVISION):
        words += [f"--bump-revision={restoration.bump}", "--mark-compacted"]
    return run_instruction(member, command_line(*words))


def _move_step(member: MemberState, restoration: Restoration) -> str:
    """Return the manual step that moves the restored data into the member's data directory.

    The inventory does not know the user of a plain process, so in that case the data gets the directory's owner.
    """
    paths = member.paths
    staging = _staging_directory(member, restoration)
    owner = paths.user if member.deploy_mode.can_start else f"--reference={paths.data}"
    commands = [
        command_line("mv", "-T", f"{staging}/member", paths.guard),
        command_line("chown", "-R", owner, f"{paths.data}/"),
    ]
    if log := member.written_flag("wal-dir"):
        commands.append(command_line("mv", "-T", f"{paths.guard}/wal", log))
    return run_instruction(member, *commands, command_line("rmdir", staging), command_line("rm", SNAPSHOT_PATH))
