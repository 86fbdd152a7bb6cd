"""Plans to move serving members between deploy modes: systemd service, Docker and static Pod.

A member keeps its data, its certificates, its name and its flags. Only what starts it changes.
"""

from collections.abc import Collection, Iterator

from nornir_etcd.deployment.files.service import docker_options
from nornir_etcd.model.fault import Fault
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.refusal import Refusal
from nornir_etcd.model.state import ClusterState
from nornir_etcd.plan.actions import Action
from nornir_etcd.plan.deployment.ansible_role import is_deployed_by_role
from nornir_etcd.plan.gate.steps import stop_refusal
from nornir_etcd.plan.quorum import margin_without
from nornir_etcd.plan.step import Step
from nornir_etcd.unknown import Unknown


def move_refusals(state: ClusterState, scope: Collection[str]) -> Iterator[Refusal]:
    """Yield why members in `scope` cannot be moved to their expected deploy mode."""
    for member in _members_to_move(state, scope):
        if fault := _move_fault(member):
            yield fault.refusal("move.impossible", member.name)


def _move_fault(member: MemberState) -> Fault | None:
    if not member.deploy_mode.takes_new_members:
        fault = "etcd_deploy_mode: docker is only for clusters that run in Docker already"
        return Fault(fault, "use manifest or systemd")
    if member.paths.foreign and "etcd_deploy_mode" not in member.set_variables:
        deploy_mode = member.deploy_mode
        remedy = f"set it to {deploy_mode.other_mode} to keep that, or to {deploy_mode.mode} to move the member"
        return _mode_mismatch(member, "not set", remedy)
    if is_deployed_by_role(member):
        remedy = "set etcd_deploy_mode to manifest, and run `nornir-etcd deploy` first"
        return Fault("deployed by the Ansible role", remedy)
    if isinstance(member.written_flags, Unknown):
        return Fault(f"not moved, since its flags are unknown: {member.written_flags.reason}")
    if "config-file" in member.written_flags:
        why = "its flags are in a file, and a move keeps only those of the command and its environment"
        return Fault(f"not moved, since it has --config-file: {why}")
    return None


def pending_move_refusals(state: ClusterState, scope: Collection[str]) -> Iterator[Refusal]:
    """Yield a refusal for each member in `scope` that must move to its expected deploy mode before another change."""
    for member in _members_to_move(state, scope):
        fault = _mode_mismatch(
            member,
            member.deploy_mode.mode,
            f"set it to {member.deploy_mode.other_mode}, or run `nornir-etcd deploy` first",
        )
        yield fault.refusal("move.pending", member.name)


def _members_to_move(state: ClusterState, scope: Collection[str]) -> list[MemberState]:
    return [member for member in state.on(scope) if member.is_moving]


def _mode_mismatch(member: MemberState, mode: str, remedy: str) -> Fault:
    return Fault(f"etcd_deploy_mode is {mode}, but {member.starting_file} starts etcd", remedy)


def move_reason(member: MemberState) -> str:
    """Return the reason that the plan shows for a change of deploy mode."""
    return f"moves from {member.paths.other.deploy_mode.title} to {member.deploy_mode.title}, and keeps its data"


def undo_move(state: ClusterState, host: str) -> Step | str:
    """Return the step that moves a failed member back to its previous deploy mode, or why it is not moved back."""
    member = state.member(host)
    again = "run the same command again"
    if member.host.error is not None:
        return f"not moved back, since the host does not answer: {member.host.error.reason}; {again}"
    if not member.move_has_begun:
        return "nothing to move back: the move had not begun"
    if host in state.healthy:
        return f"not moved back, since it now answers; {again}"
    if len(state.members) > 1 and (refused := stop_refusal(member, state)):
        return f"not moved back: {refused}"
    margin = str(margin_without(member, state)) if state.member_list else ""
    return Step(
        host, Action.MOVE_BACK, f"it did not come up: back to {member.paths.other.deploy_mode.title}", margin=margin
    )


def move_notes(state: ClusterState, scope: Collection[str]) -> Iterator[str]:
    """Yield how to undo the moves of members in `scope`, and what the tool that built the cluster would do."""
    for member in _members_to_move(state, scope)[:1]:
        undo = f"to go back: set etcd_deploy_mode to {member.deploy_mode.other_mode} and run `nornir-etcd deploy`"
        if docker_options(member.active_definition or ""):  # The member is started by kubespray's Docker script.
            undo = "deploy cannot move it back to Docker"
        yield f"{state.name}: {undo}"
        if member.paths.foreign:
            yield f"{state.name}: {member.paths.other.deploy_mode.move_remedy}"
