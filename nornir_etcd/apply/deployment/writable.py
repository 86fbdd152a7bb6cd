"""Checks before a change that the members' files can be written. The check itself writes nothing.

The preflight checks only cover etcd's folders. The files of a service may be anywhere, and only its planned definition
names them.
"""

from collections.abc import Iterator, Mapping
from functools import partial

from nornir.core import Nornir
from nornir.core.task import Task

from nornir_etcd.apply.deployment.write import rewritten_files
from nornir_etcd.apply.task_host import PUSH_DEADLINE_SECONDS
from nornir_etcd.deployment.modes import require_changeable
from nornir_etcd.exceptions import InventoryError
from nornir_etcd.model.definition import FirstStart
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.new_definitions import with_first_start
from nornir_etcd.model.refusal import Refusal
from nornir_etcd.model.state import ClusterState
from nornir_etcd.observe.parallel import run_on_hosts
from nornir_etcd.plan.actions import Action
from nornir_etcd.plan.step import Plan, Step
from nornir_etcd.ssh.obstacles import write_failure_remedy
from nornir_etcd.ssh.run import run_script
from nornir_etcd.unknown import Maybe, Unknown, read_or_unknown
from nornir_etcd.util.shell_scripts import load_scripts, shell_call

LATE_WRITING_ACTIONS = (Action.START_LEARNER, Action.READDRESS_MEMBER, Action.START_RESTORED_MEMBER)
"""The actions that write a member's files only after earlier steps of the plan have already changed the cluster."""
CERTIFICATE_BYTES = 4096


def check_files_writable(
    nr: Nornir, state: ClusterState, planned: Plan, definitions: Mapping[str, str]
) -> list[Refusal]:
    """Check the hosts, and return a refusal for each file that the plan would fail to write.

    Args:
        nr: Nornir with exactly the hosts of the cluster.
        state: the cluster's state.
        planned: the plan.
        definitions: the planned definition of each member, by host name.
    """
    if state.phase == "new":  # A new cluster has no member that a failed write could leave stopped.
        return []
    try:
        scripts = {
            step.host: "\n".join(_check_commands(state.member(step.host), step.action, definitions[step.host]))
            for step in planned.steps
            if _writes_late(step, state, definitions)
        }
    except InventoryError as error:
        return list(Refusal.all_of("file.uneditable", error))
    return unwritable_refusals(nr, scripts)


def unwritable_refusals(nr: Nornir, scripts: Mapping[str, str]) -> list[Refusal]:
    """Run a script with `can_write` of obstacles.sh on each of these hosts, and return a refusal for each line."""
    refusals = []
    for host, lines in run_on_hosts(nr, _find_unwritable, hosts=scripts, scripts=scripts).items():
        if isinstance(lines, Unknown):
            refusals.append(
                Refusal("file.unwritable", host, f"it is not known whether its files can be written: {lines.reason}")
            )
            continue
        for line in lines:
            path, _, cause = line.partition(": ")
            refusals.append(
                Refusal(
                    "file.unwritable", host, f"{path} cannot be written: {cause}", remedy=write_failure_remedy(cause)
                )
            )
    return refusals


def _writes_late(step: Step, state: ClusterState, definitions: Mapping[str, str]) -> bool:
    """Return whether a step writes files after something else has changed, so that they must be checked beforehand.

    An upgrade only counts if it installs binaries. Otherwise it writes all its files or none.
    """
    if step.action is not Action.UPGRADE_MEMBER:
        return step.action in LATE_WRITING_ACTIONS
    member = state.member(step.host)
    return bool(require_changeable(member.deploy_mode).can_install(definitions[step.host]))


def _check_commands(member: MemberState, action: Action, text: str) -> Iterator[str]:
    """Yield the lines of a script that prints each file that a step could not write, with the reason."""
    paths = member.paths
    # The real --initial-cluster is not known yet. A placeholder shows which file it will be written to.
    if action is Action.START_LEARNER and not member.has_data:
        text = with_first_start(text, member, FirstStart(f"{member.etcd_name}={member.peer_url}", joining=True))
    files = rewritten_files(member, text)
    # The member starts with its previous definition, so only the manifest or unit itself is written.
    if action is Action.START_RESTORED_MEMBER and paths.foreign and member.before_stop().has_definition:
        files = files[-1:]
    else:
        yield f"(\n:\n{require_changeable(member.deploy_mode).can_install(text)}\n)"
    yield from (file.check_command for file in files)
    yield shell_call("can_write", paths.former, str(len(text)))
    # The member gets new certificates after its address has changed.
    if action is Action.READDRESS_MEMBER and paths.foreign:
        for path in dict.fromkeys((paths.certificate, paths.peer_certificate, *paths.keys)):
            yield shell_call("can_write", path, str(CERTIFICATE_BYTES))


def _find_unwritable(task: Task, scripts: Mapping[str, str]) -> Maybe[list[str]]:
    script = f"{load_scripts('ssh/obstacles.sh')}\n{scripts[task.host.name]}"
    run = partial(run_script, task.host, task.nornir.config, script, deadline=PUSH_DEADLINE_SECONDS)
    completed = read_or_unknown(lambda: run(purpose="check that etcd's files can be written"))
    return completed if isinstance(completed, Unknown) else completed.stdout.decode(errors="replace").splitlines()
