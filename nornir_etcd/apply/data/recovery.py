"""Rebuilds a member's data after its cluster has lost the quorum, and repeats writes that may be missing.

The last writes of a killed member are only in its WAL, not yet in its database. etcd applies them when it starts. So
etcd is started on a copy of the data, in an isolated network. There it has no leader, so it applies the committed
entries and changes nothing else.
"""

import secrets
from functools import partial

from nornir.core.task import Result, Task

from nornir_etcd.apply.data.restore_data import RestoreArguments, restore_script, restored_folder, seconds_to_restore
from nornir_etcd.apply.task_host import PUSH_DEADLINE_SECONDS, write_to_host
from nornir_etcd.apply.temporary_etcd.supervise import supervision_script
from nornir_etcd.deployment.runtimes.identity import IDENTITY
from nornir_etcd.etcd.database import current_revision, last_applied_entry
from nornir_etcd.etcd.durations import seconds_to_read
from nornir_etcd.etcd.versions import BUMP_REVISION, has_feature, parse_version
from nornir_etcd.etcd_client import rpc, write_again
from nornir_etcd.etcd_client.route import etcd_client
from nornir_etcd.exceptions import StepFailed
from nornir_etcd.model.cluster import Cluster, Member
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.observation import ClusterObservation, Disk
from nornir_etcd.model.own_keys import uncommitted_writes
from nornir_etcd.model.paths import REPLACED_INFIX, layout
from nornir_etcd.model.state import initial_cluster
from nornir_etcd.observe.database_sizes import read_database_sizes
from nornir_etcd.plan.data.disks import recovery_token
from nornir_etcd.plan.data.leftovers import room_remedy
from nornir_etcd.plan.data.prerequisites import Commands
from nornir_etcd.plan.data.restoration import REVISION_BUMP
from nornir_etcd.ssh.deadline import UNTIL_STALLED, ProgressDeadline
from nornir_etcd.ssh.download import read_part
from nornir_etcd.ssh.push import WriteFile
from nornir_etcd.ssh.result import script_error
from nornir_etcd.ssh.run import run_script
from nornir_etcd.unknown import Unknown
from nornir_etcd.util.shell_scripts import load_scripts, shell_call

WRITE_TIMEOUT_SECONDS = 10.0
"""Timeout of one request while uncommitted writes are repeated."""
EXIT_NO_SPACE = 6
"""The exit code of recovery.sh if the disk has no space for the copy."""
START_SECONDS = 600
"""Seconds for etcd to work on the copy, in addition to the time for the size of the database."""
REPLAY_SECONDS = (2, 4, 8, 16, 32, 64, 128)
"""Minimum time for etcd to apply WAL entries, per attempt. There are at most 100,000 (--snapshot-count of 3.5)."""


def rebuild_data(task: Task, cluster: Cluster, observation: ClusterObservation, commands: Commands) -> Result:
    """Restore the data of the host's stopped member into a new folder, as a new single-member cluster.

    Args:
        task: the Nornir task.
        cluster: the host's cluster.
        observation: an observation with the end of the member's log.
        commands: how the host runs etcd's programs.

    Raises:
        StepFailed: the log is not known or could not be replayed, or the database is damaged.
        RemoteError: the host has too little space, or etcd cannot use the data.
    """
    member = cluster.member(task.host.name)
    disk = _require_disk(task, observation)
    token = recovery_token(disk)
    # The copy is inside the data directory, which may be a mount point. An interrupted replay reuses the copy.
    copy = f"{member.settings.etcd_data_dir}/.replay-{token}"
    run = partial(run_script, task.host, task.nornir.config)
    state = MemberState.of(member, observation.hosts[member.name])
    size = max(read_database_sizes(task, member))
    _copy_data(task, state, copy)
    database = _replay_log(task, member, commands, copy, disk.log.written, size)
    if not _has_revision_bump(member):
        # The revision is recorded first, because a resumed run skips this step once the restored folder exists.
        revision = _read_revision(task, database)
        write_to_host(task, [WriteFile(_revision_path(member, token), b"%d\n" % revision, 0o600, staging=copy)])
    new = RestoreArguments(database, token, initial_cluster([state]), checksum=False)
    restoring = ProgressDeadline(seconds_to_restore(size))
    run(restore_script(member, new, commands), deadline=restoring, purpose="restore the snapshot")
    removing = PUSH_DEADLINE_SECONDS + seconds_to_read(size)
    run(shell_call("rm", "-rf", copy), deadline=removing, purpose="remove the copy of the data")
    return Result(task.host, changed=True, result=restored_folder(member, token))


def _has_revision_bump(member: Member) -> bool:
    return has_feature(parse_version(member.settings.etcd_version), BUMP_REVISION)


def _revision_path(member: Member, token: str) -> str:
    """Return the path of the file with the lost cluster's last revision. `keep` in restore.sh removes it."""
    return f"{member.settings.etcd_data_dir}/.replay-{token}.revision"


def _read_revision(task: Task, database: str) -> int:
    """Read the revision of a database on which no etcd runs."""
    read = partial(read_part, task.host, task.nornir.config, database, purpose="read the database")
    try:
        return current_revision(read)
    except ValueError as error:
        raise StepFailed(f"{database}: the database is damaged", host=task.host.name, found=str(error)) from error


def _script_functions(member: Member, copy: str) -> str:
    folders = {"member": layout(member.settings).guard, "copy": copy}
    parts = ("ssh/failing.sh", "ssh/progress.sh", *IDENTITY, "apply/data/recovery.sh")
    return load_scripts(*parts, work="replay", **folders)


def _copy_data(task: Task, member: MemberState, copy: str) -> None:
    """Copy the data of the host's member, which must be stopped."""
    script = f"{_script_functions(member, copy)}\ncopy_data"
    purpose = "copy the data to replay its WAL"
    copied = run_script(task.host, task.nornir.config, script, deadline=UNTIL_STALLED, purpose=purpose, check=False)
    if error := script_error(copied, member.name, purpose):
        if copied.exit_status == EXIT_NO_SPACE:
            error.remedy = room_remedy(member, "make room")
        raise error


def _replay_log(  # noqa: PLR0913, PLR0917 - host, program and data
    task: Task, member: Member, commands: Commands, copy: str, written: int, size: int
) -> str:
    """Apply the committed entries of a member's WAL to the copy of its data.

    Args:
        task: the Nornir task.
        member: the host's member.
        commands: how the host runs etcd.
        copy: path of the copy.
        written: index of the last committed entry that may change a key. If the database has it, etcd is not needed.
        size: the size of the database in bytes.

    Returns:
        Path of the database.

    Raises:
        StepFailed: etcd did not apply the entries in time.
        RemoteError: etcd cannot use the data.
    """
    run = partial(run_script, task.host, task.nornir.config, purpose="replay the WAL")
    functions = _script_functions(member, copy)
    database = f"{copy}/member/snap/db"
    read = partial(read_part, task.host, task.nornir.config, database, purpose="replay the WAL")
    _, before = last_applied_entry(read)
    if before >= written:
        return database
    limit = START_SECONDS + seconds_to_read(size)
    for seconds in REPLAY_SECONDS:
        run(f"{functions}\n{_replay_call(member, commands, copy, seconds, limit)}", deadline=limit + seconds + 60)
        _, reached = last_applied_entry(read)
        # The last entry may have changed nothing, like a transaction whose condition did not hold. Then etcd does not
        # save its index, and a replay makes no difference.
        if reached == before or reached >= written:
            return database
        before = reached
    raise StepFailed(
        f"replaying its WAL did not finish within {sum(REPLAY_SECONDS)} s",
        host=member.name,
        found=f"it reached entry {before} of {written}",
        remedy="run the same command again to continue",
    )


def _replay_call(member: Member, commands: Commands, copy: str, seconds: int, limit: int) -> str:
    """Return the script that runs an isolated etcd on the copy: see `replay` in recovery.sh."""
    name = f"replay-{secrets.token_hex(4)}"
    runtime = commands.runtime
    client_url = "http://127.0.0.1:2379"
    peer_url = "http://127.0.0.1:2380"
    flags = [f"--name={member.etcd_name}", f"--data-dir={copy}", "--logger=zap", f"--listen-client-urls={client_url}"]
    flags += [f"--listen-peer-urls={peer_url}", f"--advertise-client-urls={client_url}"]
    # A larger database loses nothing: etcd applies a committed write anyway, and raises no alarm without a leader.
    flags += [f"--quota-backend-bytes={member.settings.etcd_quota_backend_bytes}"]
    command = runtime.run(commands.image, name, [copy], commands.server, *flags, isolated=True)
    supervision = supervision_script(copy, runtime.kill(name), afterwards="")  # The copy is the result.
    return f"{supervision}\n{shell_call('replay', command, str(seconds), str(limit))}"


def write_lost_writes(task: Task, cluster: Cluster, observation: ClusterObservation) -> Result:
    """Repeat the uncommitted writes in the WAL from before the recovery, unless their keys have changed since.

    Args:
        task: the Nornir task.
        cluster: the host's cluster.
        observation: an observation with the end of the previous WAL.

    Returns:
        The result has a line for each write that was not made, with the reason. The diff lists all writes.

    Raises:
        EtcdError: the member does not answer; run the task again.
        RemoteError: the host could not be read.
        StepFailed: the previous WAL or database cannot be read.
    """
    member = cluster.member(task.host.name)
    client = etcd_client(task.host, task.nornir.config, member)
    disk = _require_disk(task, observation)
    writes = [entry.write for entry in uncommitted_writes(disk.log) if entry.write]
    if _has_revision_bump(member):
        # The new cluster's revisions begin after the bump, so the middle of that gap separates old and new writes.
        since = rpc.member_status(client, timeout=WRITE_TIMEOUT_SECONDS).revision - REVISION_BUMP // 2
    else:
        since = _last_old_revision(task, member, recovery_token(disk))
    outcomes = write_again.repeat_writes(client, writes, since=since, timeout=WRITE_TIMEOUT_SECONDS)
    diff = "".join(f"{'- ' if outcome.reason else '+ '}{outcome.write}\n" for outcome in outcomes)
    refused = [outcome for outcome in outcomes if outcome.reason]
    lines = [f"{member.name}: not written again: {outcome.write}: {outcome.reason}" for outcome in refused]
    return Result(task.host, changed=len(refused) < len(outcomes), diff=diff, result=lines)


def _last_old_revision(task: Task, member: Member, token: str) -> int:
    """Read the lost cluster's last revision. Without a revision bump, nothing in the new cluster shows it."""
    path = _revision_path(member, token)
    script = f"{shell_call('test ! -e', path)} || {shell_call('cat', path)}"
    deadline = member.settings.etcd_host_timeout
    record = run_script(task.host, task.nornir.config, script, deadline=deadline, purpose="read the last revision")
    if record.stdout.strip().isdigit():
        return int(record.stdout)
    # A recovery that an earlier release began has no record. The old database may be behind its WAL, so its revision
    # can make a write be skipped needlessly, but never lets one overwrite a newer value.
    return _read_revision(task, f"{layout(member.settings).guard}{REPLACED_INFIX}{token}/snap/db")


def _require_disk(task: Task, observation: ClusterObservation) -> Disk:
    disk = observation.disks.get(task.host.name)
    if disk is None or isinstance(disk, Unknown):
        reason = disk.reason if disk else "not read"
        raise StepFailed("it is unknown where its WAL ends", host=task.host.name, found=reason)
    return disk
