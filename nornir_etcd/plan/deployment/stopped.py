"""Explains how to start members that an operator has stopped by moving a manifest away or masking a unit."""

from collections.abc import Iterator
from dataclasses import replace

from nornir_etcd.model.fault import Fault
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.refusal import Refusal
from nornir_etcd.model.state import ClusterState
from nornir_etcd.plan.remedies import start_remedy
from nornir_etcd.plan.start.service import mask_fault
from nornir_etcd.plan.step import Plan

DEPLOY = "run `nornir-etcd deploy`"


def missing_definition_remedy(member: MemberState, state: ClusterState) -> str:
    """Return advice on how to start a member whose definition is missing.

    If another tool wrote the file, the original is preferred: it may have settings that the other members lack.
    """
    if not member.paths.foreign or not member.has_data or member.is_moving:
        return start_remedy(state, member.name) if member.has_data else DEPLOY
    back = f"put the file back at {member.paths.definition}"
    if command := member.deploy_mode.enable_command:
        back += f", and run `{command}` there"
    if _has_sibling(state):
        return f"{back}; if the file is lost, {DEPLOY}, which writes one like the other members'"
    return f"{back}; if the file is lost, let the tool that built the cluster write it again"


def unwritable_definitions(state: ClusterState) -> Iterator[Refusal]:
    """Yield refusals for adopted members without a definition, if no other host has a definition to copy."""
    for member in () if _has_sibling(state) else state.members:
        if member.paths.foreign and member.has_data and member.lacks_definition and not member.is_moving:
            fault = f"{member.paths.definition} is missing, and no other member shows how etcd is started"
            yield Refusal("file.missing", member.name, fault, remedy=missing_definition_remedy(member, state))


def _has_sibling(state: ClusterState) -> bool:
    return any(member.definition for member in state.members)


def masked_unit_fault(member: MemberState) -> Fault | None:
    """Return a fault with its remedy if the member's systemd unit is masked; otherwise None."""
    fault = mask_fault(member)
    return replace(fault, remedy=f"{fault.remedy}; then {DEPLOY}") if fault else None


def start_refusals(state: ClusterState, planned: Plan) -> Iterator[Refusal]:
    """Yield why the plan cannot start members whose unit is masked, or whose definition is missing."""
    started = state.on({step.host for step in planned.steps if step.action.starts})
    for member in started:
        if fault := masked_unit_fault(member):
            yield fault.refusal("member.masked", member.name)
    # A restore keeps the manifests under another name.
    is_restoring = any(member.host.has(member.paths.stopped) for member in state.members)
    if started and not is_restoring:
        yield from unwritable_definitions(state)
