"""Moves a member between forms of deployment, on its own data: a service of systemd and a static Pod.

One script does all of it on the host: it writes and checks the new files, stops the former form, and starts the new
one. The file that started the former form is kept under another name until the member answers. A later run sees it, and
finishes the move.

If the host restarts in between, exactly one form starts: the unit stays enabled during a move, with the condition that
the static Pod has no manifest. So writing or removing the manifest decides.
"""

import posixpath
from collections.abc import Sequence
from dataclasses import replace

from nornir.core.task import Result, Task

from nornir_etcd.apply.deployment.await_member import await_member
from nornir_etcd.apply.deployment.write import completed, path_aside, rewritten_files
from nornir_etcd.apply.task_host import PUSH_DEADLINE, member_state
from nornir_etcd.deployment.modes import require_changeable
from nornir_etcd.etcd.urls import CLIENT_PORT, PEER_PORT
from nornir_etcd.etcd_client.route import ask_again
from nornir_etcd.exceptions import StepFailed
from nornir_etcd.model.cluster import Cluster
from nornir_etcd.model.definition import restart_diff
from nornir_etcd.model.member_state import MemberState, in_other_form
from nornir_etcd.model.observation import ClusterObservation
from nornir_etcd.model.paths import DIRECTORY_MODE, MANIFEST_MODE, UNIT_MODE, Layout
from nornir_etcd.observe.host import observe_host
from nornir_etcd.plan.deployment.diffs import move_diff
from nornir_etcd.ssh.push import Item, MakeDirectory, RunScript, WriteFile, push_items
from nornir_etcd.ssh.run import run_script
from nornir_etcd.util.shell_scripts import load_scripts, shell_call

CLIENT_AND_PEER = f"{CLIENT_PORT:04X}|{PEER_PORT:04X}"
"""etcd's ports, as the kernel lists them."""


def move_member(task: Task, cluster: Cluster, observation: ClusterObservation, planned: str) -> Result:
    """Stop the host's etcd in its present form of deployment, start it in the expected one, and wait until it answers.

    Data, certificates, flags and the member's name stay. If a move was interrupted, this finishes it.

    This task does not check whether the member may be stopped: `deploy` checks that before each restart.

    Args:
        task: the Nornir task.
        cluster: the host's cluster.
        observation: known state of the hosts.
        planned: the text that the plan has shown.

    Returns:
        changed, and what changes on the host.

    Raises:
        StepFailed: the member did not start in its new form, with the last lines of its log. `move_back` undoes it.
        RemoteError: the host could not be read or changed.
    """
    member = member_state(task, cluster, observation)
    paths = member.paths
    form = require_changeable(member.form)
    former = in_other_form(member)
    text = completed(planned, member, cluster)
    differs = restart_diff(member.definition, text, paths.definition) or member.awaits_start
    diff = move_diff(member, text) if differs else ""
    if task.is_dry_run():
        return Result(task.host, changed=True, diff=diff)
    if diff:
        present = member.host.texts.get(former.paths.definition)
        items: list[Item] = [MakeDirectory(folder, DIRECTORY_MODE) for folder in form.folders]
        if present is not None:
            items.append(WriteFile(former.paths.former, present.encode(), MANIFEST_MODE))
            items.append(RunScript(require_changeable(former.form).keep(present)))
        items += [RunScript(form.install(text)), *_condition(paths)]
        items.append(_move_function("keep", former.paths.definition, former.paths.moving))
        _switch_form(task, member, items, rewritten_files(member, text))
    task.run(task=await_member, cluster=cluster, observation=observation, restarted=bool(diff))
    _finish_move(task, member)
    return Result(task.host, changed=True, diff=diff)


def move_back(task: Task, cluster: Cluster) -> Result:
    """Stop the host's etcd after a move that failed, start it in its former form again, and wait until it answers.

    Args:
        task: the Nornir task.
        cluster: the host's cluster.

    Raises:
        StepFailed: there was no move, or the member did not start in its former form either.
        RemoteError: the host could not be read or changed.
    """
    former = in_other_form(cluster.member(task.host.name))
    members = tuple(former if member.name == former.name else member for member in cluster.members)
    cluster = replace(cluster, members=members)
    host = observe_host(task, cluster).result
    member = MemberState.of(former, host)
    paths = member.paths
    failed = in_other_form(member).paths
    if not host.has(paths.moving):
        cause = f"{paths.moving}, the file that started the member before, does not exist"
        raise StepFailed("there is nothing to move back to", host=member.name, found=cause)
    if not task.is_dry_run():
        items = [*_condition(paths), _move_function("keep", failed.definition, path_aside(failed))]
        _switch_form(task, member, items, [_move_function("put_back", paths.moving, paths.definition)])
        before = ClusterObservation(0.0, {member.name: host}, {})
        task.run(task=await_member, cluster=cluster, observation=before, restarted=True)
        _finish_move(task, member)
    return Result(task.host, changed=True, diff=f"+ {paths.definition}\n")


def _condition(paths: Layout) -> tuple[Item, ...]:
    """Return the drop-in with which the service starts only if the static Pod has no manifest."""
    content = f"[Unit]\nConditionPathExists=!{paths.pod}\n"
    folder = MakeDirectory(posixpath.dirname(paths.condition), 0o755)
    return folder, WriteFile(paths.condition, content.encode(), UNIT_MODE)


def _switch_form(task: Task, member: MemberState, items: Sequence[Item], files: Sequence[Item]) -> None:
    """Stop a member's other form, and start the expected one with these files. `items` come before that."""
    paths = member.paths
    seconds = member.settings.etcd_start_timeout
    unit = posixpath.basename(paths.unit)
    if member.form.is_watched:  # it starts as soon as its file is there
        steps = [_move_function("leave_service", unit), *files]
    else:
        steps = [*files, _move_function("leave_pod", paths.pod, unit, paths.other.form.runtime.await_stop(seconds))]
    own_keys = [] if paths.foreign else [shell_call("chown", "-hR", f"{paths.user}:", paths.etcd)]
    start = RunScript("\n".join([*own_keys, require_changeable(member.form).restart("")]))
    push_items(task.host, task.nornir.config, [*items, *steps, start], deadline=PUSH_DEADLINE + seconds)
    ask_again(task.host, member.address)


def _move_function(name: str, *arguments: str) -> RunScript:
    """Return a script that calls a function of move.sh."""
    functions = load_scripts(
        "ssh/failing.sh", "ssh/rename.sh", "apply/deployment/move.sh", work="move", ports=CLIENT_AND_PEER
    )
    return RunScript(f"{functions}\n{shell_call(name, *arguments)}")


def _finish_move(task: Task, member: MemberState) -> None:
    """Remove the unit if the member is now a static Pod, and what marks the move as unfinished.

    The text that started the former form is kept.
    """
    paths = member.paths
    former = require_changeable(paths.other.form)
    stop = f"(\n{former.stop()}\n) || exit" if former.stop() else ""
    unit = [] if former.is_watched else [former.file]  # a watched file was removed to stop its etcd
    finish = _move_function("finish", paths.condition, paths.moving, paths.other.moving, *unit).script
    run_script(
        task.host, task.nornir.config, f"{stop}\n{finish}", deadline=PUSH_DEADLINE, purpose="finish moving the member"
    )
