"""Defragments a member while it is stopped, with etcdutl or etcdctl of the member's own release.

One script stops the member, runs the tool and starts the member again. Once started, the script does not need the
controller. If the script is killed, its guard process starts the member: see ssh/finally.sh. If the host loses power,
the next run starts the member.
"""

import secrets
import time

from nornir.core.task import Result, Task

from nornir_etcd.apply.data.maintenance import DefragmentResult, convert_etcd_errors
from nornir_etcd.apply.deployment.await_member import await_member
from nornir_etcd.apply.task_host import PUSH_DEADLINE_SECONDS
from nornir_etcd.etcd_client import maintenance_rpc, rpc
from nornir_etcd.etcd_client.route import disconnect, etcd_client
from nornir_etcd.exceptions import CommandFailed, StepFailed
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.state import ClusterState
from nornir_etcd.observe.offline_tool import find_tool
from nornir_etcd.plan.data.offline import tool_obstacle
from nornir_etcd.plan.stop_start import stop_start_for
from nornir_etcd.ssh.run import run_script
from nornir_etcd.unknown import Unknown
from nornir_etcd.util.shell_scripts import PLACING, load_scripts, shell_call

WORK = "defragmentation"


def defragment_offline(task: Task, state: ClusterState, compacted: int) -> Result:
    """Stop the member, defragment its database, and wait until it answers. The result is a `DefragmentResult`.

    Args:
        task: the Nornir task.
        state: the cluster's state, from a new observation.
        compacted: the revision up to which the cluster is compacted; 0 if it is not.

    Raises:
        StepFailed: the host lacks the tool (nothing was stopped), or the member does not answer afterwards.
        RemoteError: the host could not be changed. It starts the member by itself.
    """
    member = state.member(task.host.name)
    if compacted:
        _await_compaction(task, state, compacted)
    before = _read_database_size(task, member)
    reading = find_tool(task, state)
    if (obstacle := tool_obstacle(member, reading)) or isinstance(reading, Unknown):
        raise StepFailed("not defragmented", host=member.name, remedy=str(obstacle))
    offline = stop_start_for(member)
    staging = member.paths.defragmenting
    name = f"etcd-defrag-{secrets.token_hex(4)}"
    tool = offline.tool(member, reading, name, staging, "defrag", f"--data-dir={staging}")
    start = time.monotonic()
    try:
        _run_offline_script(task, member, shell_call("defragment", offline.stop(member), tool))
    except CommandFailed as error:
        finish_defragmentation(task, state)
        error.remedy = "the member is running again; fix the cause, and run the same command again"
        raise
    _await_answer(task, state, restarted=True)
    seconds = time.monotonic() - start
    result = DefragmentResult(member.name, seconds, before, _read_database_size(task, member), "", was_stopped=True)
    return Result(task.host, changed=True, result=result)


def finish_defragmentation(task: Task, state: ClusterState) -> Result:
    """Start a member that an unfinished defragmentation has left stopped, and wait until it answers."""
    _run_offline_script(task, state.member(task.host.name), "resume")
    _await_answer(task, state, restarted=False)
    return Result(task.host, changed=True)


def cleanup_script(member: MemberState) -> str:
    """Return the script that kills the tool of a defragmentation, and removes its files. The database stays."""
    paths = {"database": member.paths.database, "staging": member.paths.defragmenting}
    return load_scripts("plan/stop_start/database.sh", "apply/data/offline_finish.sh", **paths)


def _run_offline_script(task: Task, member: MemberState, call: str) -> None:
    """Call a function of offline.sh on the host."""
    settings = member.settings
    paths = {"database": member.paths.database, "staging": member.paths.defragmenting}
    finish = f"{cleanup_script(member)}\n{stop_start_for(member).start(member)}"
    parts = (*PLACING, "ssh/finally.sh", "plan/stop_start/database.sh", "apply/data/offline.sh")
    seconds = member.maintenance_seconds
    script = f"{load_scripts(*parts, work=WORK, finish=finish, seconds=seconds, **paths)}\n{call}"
    deadline = settings.etcd_start_timeout + seconds + 3 * PUSH_DEADLINE_SECONDS
    run_script(task.host, task.nornir.config, script, deadline=deadline, purpose="defragment the database")


def _await_answer(task: Task, state: ClusterState, *, restarted: bool) -> None:
    """Wait until the member answers, then remove the staging folder, which marks the defragmentation as unfinished.

    The folder also goes if the member was started and fails, so that the next command can repair the member.
    """
    disconnect(task.host)  # On the old connection, gRPC would back off before it reconnects.
    remove = shell_call("rm", "-rf", state.member(task.host.name).paths.defragmenting)
    try:
        task.run(task=await_member, cluster=state.cluster, observation=state.observation, restarted=restarted)
    finally:
        run_script(
            task.host, task.nornir.config, remove, deadline=PUSH_DEADLINE_SECONDS, purpose="defragment the database"
        )


def _read_database_size(task: Task, member: MemberState) -> int:
    with convert_etcd_errors(member, WORK):
        client = etcd_client(task.host, task.nornir.config, member)
        return rpc.member_status(client, timeout=member.settings.etcd_timeout).db_size


def _await_compaction(task: Task, state: ClusterState, compacted: int) -> None:
    """Wait until the member has removed the compacted revisions. Otherwise the defragmentation would copy them."""
    member = state.member(task.host.name)
    with convert_etcd_errors(member, WORK):
        client = etcd_client(task.host, task.nornir.config, member)
        maintenance_rpc.compact(client, revision=compacted, timeout=member.maintenance_seconds)
