"""Replaces the data of a whole cluster with restored data. These tasks run on each host, in the order of the plan.

The scripts can be repeated after an interruption at any point. No data is deleted.
"""

import time

from nornir.core.task import Result, Task

from nornir_etcd.apply.apiserver.end import kill_stopping_apiserver
from nornir_etcd.apply.apiserver.pod import await_ready, read_pod
from nornir_etcd.apply.data.offline import cleanup_script
from nornir_etcd.apply.deployment.await_member import await_stop, stop_remedy
from nornir_etcd.apply.deployment.move import stop_other_mode
from nornir_etcd.apply.members.change import RETRY_PAUSE_SECONDS, RPC_TIMEOUT_SECONDS
from nornir_etcd.apply.members.clear import UNUSED_SCRIPTS
from nornir_etcd.deployment.modes import require_changeable
from nornir_etcd.etcd.durations import seconds_to_read
from nornir_etcd.etcd.versions import BUMP_REVISION, has_feature, parse_version
from nornir_etcd.etcd_client.membership_rpc import disarm_alarms_of_removed_members
from nornir_etcd.etcd_client.revisions import newest_revision, oldest_revision
from nornir_etcd.etcd_client.route import etcd_client
from nornir_etcd.etcd_client.rpc import count_keys
from nornir_etcd.exceptions import EtcdError, EtcdRefused, StepFailed
from nornir_etcd.model import apiserver
from nornir_etcd.model.cluster import Cluster, Member
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.paths import REMOVED_INFIX, REPLACED_INFIX, RESTORED_INFIX, Layout, layout
from nornir_etcd.model.state import ClusterState
from nornir_etcd.observe.apiserver import WITHOUT_CACHES
from nornir_etcd.plan.apiserver.reliance import apiserver_on
from nornir_etcd.plan.data.exchange import has_serving_member
from nornir_etcd.plan.data.restoration import Restoration
from nornir_etcd.ssh.deadline import UNTIL_STALLED
from nornir_etcd.ssh.result import last_lines
from nornir_etcd.ssh.run import run_script
from nornir_etcd.util.shell_scripts import PLACING, load_scripts, shell_call

COUNT_TIMEOUT_SECONDS = 60.0
"""Seconds for a member to count its keys, in addition to the time for the size of its database."""


def stop_apiserver(task: Task, state: ClusterState) -> Result:
    """Stop the host's API server by moving its manifest from the kubelet's folder to the parent folder."""
    member = state.member(task.host.name)
    paths = member.paths
    result = _run_functions(task, member, shell_call("take_out", paths.apiserver_manifest, paths.apiserver_stopped))
    server = apiserver_on(member)
    if isinstance(server, apiserver.ApiServer) and server.port:
        kill_stopping_apiserver(task, member, server.port, has_etcd=has_serving_member(state, member.name))
    _require_stop(task, member, apiserver.CONTAINER)
    return result


def stop_member(task: Task, member: MemberState) -> Result:
    """Stop the host's member in both deploy modes, and move its manifest or unit aside so that it cannot start."""
    paths = member.paths
    stop_other_mode(task, member)
    # A restart or a defragmentation may have taken the manifest out, and would put it back.
    taken_out = [paths.taken_out] if member.deploy_mode.is_run_by_kubelet else []
    result = _run_functions(
        task,
        member,
        shell_call("end_defragmentation", paths.defragmenting, cleanup_script(member)),
        _subshell(require_changeable(member.deploy_mode).stop()),
        *(shell_call("take_out_etcd", path, paths.stopped) for path in (*taken_out, paths.definition)),
    )
    _require_stop(task, member, "etcd")
    # If this failed only in `replace_data`, the other hosts would have swapped their data by then.
    _run_functions(task, member, shell_call("require_unused", paths.guard))
    return result


def replace_data(task: Task, member: MemberState, token: str) -> Result:
    """Swap in the restored data, and keep the current data under another name. Fail if anything uses the data."""
    stopped = member.deploy_mode.runtime.await_stop(0)
    refuse = shell_call("fail", member.paths.guard, "an etcd may be using it: nothing was changed")
    exchange = shell_call("exchange", token, *member.possible_definitions)
    return _run_functions(task, member, f"(\n{stopped}\n) >/dev/null 2>&1 || {refuse}", exchange)


def return_data(task: Task, member: MemberState) -> Result:
    """Put the previous data back in its place, and remove restored data that was never used. Nothing is started."""
    return _run_functions(task, member, shell_call("return_data", *member.possible_definitions))


def settle_data(task: Task, member: Member) -> Result:
    """Rename the replaced data to its final name, `member.removed-TIME`, although its restore is not complete."""
    return _run_functions(task, member, "settle")


def put_back(task: Task, cluster: Cluster) -> Result:
    """Bring back the manifests or the unit from before a restore, and so start what ran before."""
    member, paths = _member_and_paths(task, cluster)
    start = _subshell(require_changeable(member.deploy_mode).restart(""))
    return _run_functions(
        task,
        member,
        f"was_stopped=; ! is_there {paths.stopped} || was_stopped=yes",  # A service that runs is not restarted.
        shell_call("put_back", paths.definition, paths.stopped),
        f'[ -z "$was_stopped" ] || [ ! -e {paths.definition} ] || {start}',
        shell_call("put_in", paths.apiserver_stopped, paths.apiserver_manifest),
    )


def start_as_before(task: Task, cluster: Cluster) -> Result:
    """Start the member with the manifest or unit that `stop_member` has kept, if another tool built the cluster."""
    member, paths = _member_and_paths(task, cluster)
    restart = _subshell(require_changeable(member.deploy_mode).restart(""))
    return _run_functions(task, member, shell_call("copy_in", paths.stopped, paths.definition), restart)


def disarm_alarms_of_former_members(task: Task, cluster: Cluster) -> Result:
    """Disarm the alarms that a restored cluster inherits from the backup's members. NOSPACE would block every put.

    Raises:
        EtcdError: the member does not answer in time.
    """
    member = cluster.member(task.host.name)
    client = etcd_client(task.host, task.nornir.config, member)
    end = time.monotonic() + member.settings.etcd_health_timeout
    while True:
        try:
            disarm_alarms_of_removed_members(client, timeout=RPC_TIMEOUT_SECONDS)
            return Result(task.host)
        except EtcdError:  # The leader may change while the members start.
            if time.monotonic() >= end:
                raise
        time.sleep(RETRY_PAUSE_SECONDS)


def keep_former_data(task: Task, cluster: Cluster) -> Result:
    """Mark the restore as complete by renaming the replaced data to its final name, `member.removed-TIME`."""
    member, paths = _member_and_paths(task, cluster)
    foreign_paths = (paths.definition, paths.cleared) if paths.foreign else ()
    return _run_functions(task, member, shell_call("keep", paths.stopped, *foreign_paths))


def start_apiserver(task: Task, cluster: Cluster, *, has_losses: bool = False) -> Result:
    """Start the host's API server with the manifest that `stop_apiserver` has kept, and wait until it is ready.

    With `has_losses`, it need not be able to read all objects.
    """
    member, paths = _member_and_paths(task, cluster)
    result = _run_functions(
        task, member, "date +%s", shell_call("put_in", paths.apiserver_stopped, paths.apiserver_manifest)
    )
    start, _, diff = result.diff.partition("\n")
    pod = read_pod(task, cluster)
    earlier = [container for container in pod.containers if container.created_ns < int(start) * 1_000_000_000]
    query = WITHOUT_CACHES if has_losses else ""
    note = await_ready(pod, apiserver.parse_apiserver(pod.text), earlier, "the restored cluster", query)
    return Result(task.host, changed=bool(diff), diff=diff, result=note)


def compare_data(task: Task, cluster: Cluster, restoration: Restoration) -> Result:
    """Compare the restored member's revision and number of keys with the backup's manifest.

    The hash cannot be compared: the restore marks all earlier revisions as compacted, so HashKV no longer works at the
    backup's revision. The keys are counted at the restored cluster's first revision, so later writes, for example when
    leases expire, do not matter.

    Args:
        task: the Nornir task.
        cluster: the host's cluster.
        restoration: the restored data. Without a manifest, this only checks that there are keys.

    Raises:
        StepFailed: the revision or the number of keys does not match the backup.
        EtcdError: the member does not answer.
    """
    member = cluster.member(task.host.name)
    manifest = restoration.manifest
    client = etcd_client(task.host, task.nornir.config, member)
    bump = restoration.bump if has_feature(parse_version(member.settings.etcd_version), BUMP_REVISION) else 0
    timeout = COUNT_TIMEOUT_SECONDS + seconds_to_read(restoration.size)
    if manifest is None:
        if not count_keys(client, revision=0, timeout=timeout):
            raise StepFailed("the restored database has no keys", host=member.name, remedy="use another backup")
        return Result(task.host)
    last_revision = manifest.last_revision
    # The database may end before the backup's revision, if all that came later was deleted and compacted.
    if bump:
        first_revision = oldest_revision(client, timeout=timeout)
    else:
        first_revision = min(newest_revision(client, timeout=timeout), manifest.revision)
    if bump and first_revision <= last_revision:
        raise _mismatch_error(member, "revision", f"more than {last_revision}", first_revision)
    if first_revision > last_revision + bump:  # etcd has compacted again, so the first revision is gone
        return Result(task.host)
    try:
        keys = count_keys(client, revision=first_revision, timeout=timeout)
    except EtcdRefused:  # The revision has just been compacted.
        return Result(task.host)
    # The database may also have writes that came while the backup began.
    is_same = keys == manifest.keys if first_revision <= manifest.revision + bump else bool(keys) or not manifest.keys
    if not is_same:
        raise _mismatch_error(member, "number of keys", manifest.keys, keys)
    return Result(task.host)


def _mismatch_error(member: Member, property_name: str, expected: object, actual: object) -> StepFailed:
    problem = f"the restored {property_name} is not that of the backup"
    remedy = "use another backup"
    return StepFailed(problem, host=member.name, expected=str(expected), found=str(actual), remedy=remedy)


def _member_and_paths(task: Task, cluster: Cluster) -> tuple[Member, Layout]:
    member = cluster.member(task.host.name)
    return member, layout(member.settings)


def _run_functions(task: Task, member: Member, *lines: str) -> Result:
    """Run functions of restore.sh. The diff names what was moved."""
    values = {
        "member": layout(member.settings).guard,
        "restored": RESTORED_INFIX,
        "replaced": REPLACED_INFIX,
        "removed": REMOVED_INFIX,
    }
    stamp = time.strftime("%Y%m%dT%H%M%SZ", time.gmtime())
    parts = (*PLACING, "ssh/progress.sh", *UNUSED_SCRIPTS, "apply/data/restore.sh")
    functions = load_scripts(*parts, work="restore", stamp=stamp, **values)
    script = "\n".join((functions, *lines))
    completed = run_script(
        task.host, task.nornir.config, script, deadline=UNTIL_STALLED, purpose="move files for the restore"
    )
    diff = completed.stdout.decode(errors="replace")
    return Result(task.host, changed=bool(diff), diff=diff)


def _subshell(script: str) -> str:
    """Wrap a script in a subshell, which keeps its functions apart. If it exits with an error, so does the caller."""
    return f"(\n{script}\n:\n) || exit"


def _require_stop(task: Task, member: Member, name: str) -> None:
    """Wait until no container with this name runs, and none can start."""
    waited = await_stop(task, member, name)
    seconds = member.settings.etcd_start_timeout
    if waited.exit_status:
        raise StepFailed(
            f"{name} did not stop within {seconds} s",
            host=member.name,
            found=last_lines(waited.stderr) or f"no answer from {member.settings.container_runtime}",
            remedy=stop_remedy(member, name),
        )
