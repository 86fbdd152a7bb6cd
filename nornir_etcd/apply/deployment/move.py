"""Moves a member between two deploy modes, a systemd service and a static Pod. The member keeps its data.

One script on the host writes and checks the new files, stops etcd in the previous mode, and starts it in the new mode.
The previous definition is kept under another name until the member answers. If a later run finds that file, it finishes
the move.

If the host reboots in between, exactly one etcd starts: the unit stays enabled during a move, with the condition that
the static Pod has no manifest. So the presence of the manifest decides which mode starts.
"""

import posixpath
from collections.abc import Sequence
from dataclasses import replace

from nornir.core.task import Result, Task

from nornir_etcd.apply.deployment.await_member import await_member, await_stop, stop_remedy
from nornir_etcd.apply.deployment.write import archived_definition_path, complete_definition, rewritten_files
from nornir_etcd.apply.task_host import PUSH_DEADLINE_SECONDS, control_member, member_state
from nornir_etcd.deployment.modes import require_changeable
from nornir_etcd.etcd.urls import CLIENT_PORT, PEER_PORT
from nornir_etcd.etcd_client.route import reset_connection
from nornir_etcd.exceptions import StepFailed
from nornir_etcd.model.cluster import Cluster
from nornir_etcd.model.definition import restart_diff
from nornir_etcd.model.member_state import MemberState, in_other_deploy_mode
from nornir_etcd.model.observation import ClusterObservation
from nornir_etcd.model.paths import DIRECTORY_MODE, MANIFEST_MODE, UNIT_MODE, Layout
from nornir_etcd.observe.host import observe_host
from nornir_etcd.plan.deployment.diffs import move_diff
from nornir_etcd.ssh.push import MakeDirectory, PushItem, RunScript, WriteFile, push_items
from nornir_etcd.ssh.result import last_lines
from nornir_etcd.util.shell_scripts import PLACING, load_scripts, shell_call

PORTS_PATTERN = f"{CLIENT_PORT:04X}|{PEER_PORT:04X}"
"""A pattern for etcd's client and peer ports, in hexadecimal as in /proc/net/tcp."""


def move_member(task: Task, cluster: Cluster, observation: ClusterObservation, planned: str) -> Result:
    """Stop the host's etcd in its current deploy mode, start it in the expected mode, and wait until it answers.

    Data, certificates, flags and the member's name stay. If a move was interrupted, this finishes it.

    This task does not check whether the member may be stopped: `deploy` checks that before each restart.

    Args:
        task: the Nornir task.
        cluster: the host's cluster.
        observation: known state of the hosts.
        planned: the definition that the plan has shown.

    Returns:
        changed, and what changes on the host.

    Raises:
        StepFailed: the member did not start in its new mode, with the last lines of its log. `move_back` undoes it.
        RemoteError: the host could not be read or changed.
    """
    member = member_state(task, cluster, observation)
    paths = member.paths
    deploy_mode = require_changeable(member.deploy_mode)
    previous = in_other_deploy_mode(member)
    definition = complete_definition(planned, member, cluster)
    differs = restart_diff(member.definition, definition, paths.definition) or member.awaits_start
    diff = move_diff(member, definition) if differs else ""
    if task.is_dry_run():
        return Result(task.host, changed=True, diff=diff)
    if diff:
        old_definition = member.host.texts.get(previous.paths.definition)
        items: list[PushItem] = [MakeDirectory(folder, DIRECTORY_MODE) for folder in deploy_mode.folders]
        if old_definition is not None:
            items.append(WriteFile(previous.paths.former, old_definition.encode(), MANIFEST_MODE))
            items.append(RunScript(require_changeable(previous.deploy_mode).keep(old_definition)))
        items += [RunScript(deploy_mode.install(definition)), *_condition_drop_in(paths)]
        items.append(_move_function("keep", previous.paths.definition, previous.paths.moving))
        _switch_deploy_mode(task, member, items, rewritten_files(member, definition))
    task.run(task=await_member, cluster=cluster, observation=observation, restarted=bool(diff))
    _finish_move(task, member)
    return Result(task.host, changed=True, diff=diff)


def move_back(task: Task, cluster: Cluster) -> Result:
    """Roll back a failed move: stop the host's etcd, start it in its previous deploy mode, and wait for it.

    Args:
        task: the Nornir task.
        cluster: the host's cluster.

    Raises:
        StepFailed: there was no move, or the member did not start in its previous mode either.
        RemoteError: the host could not be read or changed.
    """
    previous = in_other_deploy_mode(cluster.member(task.host.name))
    members = tuple(previous if member.name == previous.name else member for member in cluster.members)
    cluster = replace(cluster, members=members)
    host = observe_host(task, cluster).result
    member = MemberState.of(previous, host)
    paths = member.paths
    failed_paths = in_other_deploy_mode(member).paths
    if not host.has(paths.moving):
        cause = f"{paths.moving}, the file that started the member before, does not exist"
        raise StepFailed("there is nothing to move back to", host=member.name, found=cause)
    if not task.is_dry_run():
        items = [
            *_condition_drop_in(paths),
            _move_function("keep", failed_paths.definition, archived_definition_path(failed_paths)),
        ]
        _switch_deploy_mode(task, member, items, [_move_function("put_back", paths.moving, paths.definition)])
        before = ClusterObservation(0.0, {member.name: host}, {})
        task.run(task=await_member, cluster=cluster, observation=before, restarted=True)
        _finish_move(task, member)
    return Result(task.host, changed=True, diff=f"+ {paths.definition}\n")


def stop_other_mode(task: Task, member: MemberState) -> None:
    """Leave the host with only the member's own deploy mode, before its data is renamed.

    If the other mode starts etcd on the same data, that etcd is stopped, and its manifest or unit is archived. The
    marks of an unfinished move go with it.

    Raises:
        StepFailed: that etcd did not stop in time.
        RemoteError: the host could not be changed.
    """
    other = in_other_deploy_mode(member)
    paths = other.paths
    scripts = []
    if member.has_other_definition:
        scripts.append(f"(\n{require_changeable(other.deploy_mode).stop()}\n:\n) || exit")
        scripts.append(_move_function("archive", paths.definition, archived_definition_path(paths)).script)
    if not scripts and not member.move_has_begun:
        return
    scripts.append(_move_function("finish", paths.condition, paths.moving, paths.other.moving).script)
    control_member(task, member, "\n".join(scripts), "stop etcd")
    waited = await_stop(task, other)
    # A runtime that does not answer starts nothing. The script that renames the data finds any etcd that still runs.
    if waited.exit_status == 1:
        problem = f"etcd did not stop within {member.settings.etcd_start_timeout} s, so its data was not touched"
        raise StepFailed(problem, host=member.name, found=last_lines(waited.stderr), remedy=stop_remedy(other))


def _condition_drop_in(paths: Layout) -> tuple[PushItem, ...]:
    """Return the drop-in with which the service starts only if the static Pod has no manifest."""
    content = f"[Unit]\nConditionPathExists=!{paths.pod}\n"
    folder = MakeDirectory(posixpath.dirname(paths.condition), 0o755)
    return folder, WriteFile(paths.condition, content.encode(), UNIT_MODE)


def _switch_deploy_mode(task: Task, member: MemberState, items: Sequence[PushItem], files: Sequence[PushItem]) -> None:
    """Apply `items` on the host, stop etcd in its other deploy mode, and start it in `member`'s mode with `files`."""
    paths = member.paths
    seconds = member.settings.etcd_start_timeout
    unit = posixpath.basename(paths.unit)
    if member.deploy_mode.is_run_by_kubelet:  # A static Pod starts as soon as its manifest exists.
        steps = [_move_function("leave_service", unit), *files]
    else:
        steps = [
            *files,
            _move_function("leave_pod", paths.pod, unit, paths.other.deploy_mode.runtime.await_stop(seconds)),
        ]
    chown_keys = [] if paths.foreign else [shell_call("chown", "-hR", f"{paths.user}:", paths.etcd)]
    start = RunScript("\n".join([*chown_keys, require_changeable(member.deploy_mode).restart("")]))
    push_items(task.host, task.nornir.config, [*items, *steps, start], deadline=PUSH_DEADLINE_SECONDS + seconds)
    reset_connection(task.host, member.address)


def _move_function(name: str, *arguments: str) -> RunScript:
    """Return a script that calls a function of move.sh."""
    functions = load_scripts(*PLACING, "apply/deployment/move.sh", work="move", ports=PORTS_PATTERN)
    return RunScript(f"{functions}\n{shell_call(name, *arguments)}")


def _finish_move(task: Task, member: MemberState) -> None:
    """Remove the files that mark the move as unfinished, and the unit if the member is now a static Pod.

    A copy of the previous definition is kept.
    """
    paths = member.paths
    previous_mode = require_changeable(paths.other.deploy_mode)
    stop = f"(\n{previous_mode.stop()}\n) || exit" if previous_mode.stop() else ""
    unit = (
        [] if previous_mode.is_run_by_kubelet else [previous_mode.file]
    )  # A static Pod's manifest was already removed to stop the Pod.
    finish = _move_function("finish", paths.condition, paths.moving, paths.other.moving, *unit).script
    control_member(task, member, f"{stop}\n{finish}", "finish moving the member")
