"""Checks that run before a command's planner, and additions to its plan. Each command lists those that it needs.

A guard refuses a cluster for a basic problem, so that the operator sees the cause and not its many consequences.
"""

from dataclasses import replace

from nornir_etcd.model.in_place import flag_change_reasons
from nornir_etcd.model.refusal import Refusal
from nornir_etcd.model.state import ClusterState, list_disagreement
from nornir_etcd.plan.actions import Action
from nornir_etcd.plan.data.exchange import former_members
from nornir_etcd.plan.deployment import other_tools, releases
from nornir_etcd.plan.deployment.edits import edit_refusals
from nornir_etcd.plan.deployment.origin import origin_refusals
from nornir_etcd.plan.desired import DesiredState
from nornir_etcd.plan.step import Plan, rewritten_hosts


def only_endpoints(_desired: DesiredState, state: ClusterState) -> list[Refusal]:
    """Refuse a cluster that has no inventory."""
    if state.cluster.declared:
        return []
    return [
        Refusal(
            "cluster.no_inventory",
            state.name,
            "only its endpoints are known, so it can only be verified",
            remedy=f"write a workspace with `nornir-etcd adopt {state.members[0].address}`, and run this there",
        )
    ]


def differing_lists(_desired: DesiredState, state: ClusterState) -> list[Refusal]:
    """Refuse a cluster whose members report different member lists."""
    unclear = list_disagreement(state)
    return [unclear.refusal("cluster.differing_lists", state.name)] if unclear else []


def retiring(_desired: DesiredState, state: ClusterState) -> list[Refusal]:
    """Refuse a cluster whose members are all absent."""
    remedy = "run `nornir-etcd members apply` to retire it, or set etcd_member to present again"
    refusal = Refusal("cluster.retiring", state.name, "all members are absent", remedy=remedy)
    return [refusal] if state.cluster.is_retiring else []


def newer_data(_desired: DesiredState, state: ClusterState) -> list[Refusal]:
    """Refuse to start a cluster that is down with an older release than that of its data."""
    refusal = releases.downgrade_refusal(state) if state.member_list is None else None
    return [refusal] if refusal else []


def other_etcd(_desired: DesiredState, state: ClusterState) -> list[Refusal]:
    """Refuse hosts whose etcd is not the member in the inventory. This suffices for commands that write no files."""
    return origin_refusals(state, data=False, files=False)


def other_files(_desired: DesiredState, state: ClusterState) -> list[Refusal]:
    """Refuse hosts whose etcd process or files do not match the inventory."""
    return origin_refusals(state, data=False)


def other_data(_desired: DesiredState, state: ClusterState) -> list[Refusal]:
    """Refuse hosts whose etcd process, files or data directory do not match the inventory."""
    return origin_refusals(state)


def unknown_start(desired: DesiredState, state: ClusterState) -> list[Refusal]:
    """Refuse hosts that do not match the inventory, and members that nornir-etcd cannot stop and start."""
    return origin_refusals(state) or list(edit_refusals(desired, state, "new hosts"))


def unknown_start_of_cluster(desired: DesiredState, state: ClusterState) -> list[Refusal]:
    """Refuse what `unknown_start` refuses, except on removed hosts that have nothing of the cluster any more."""
    return unknown_start(desired, replace(state, leaving=former_members(state)))


def uneditable_settings(desired: DesiredState, state: ClusterState) -> list[Refusal]:
    """Refuse what `unknown_start` refuses, and members whose settings differ in a file that cannot be edited."""
    return origin_refusals(state) or list(edit_refusals(desired, state, "settings"))


def uneditable_release(desired: DesiredState, state: ClusterState) -> list[Refusal]:
    """Refuse what `uneditable_settings` refuses, and members whose release cannot be changed."""
    return origin_refusals(state) or list(edit_refusals(desired, state, "release"))


UNCLEAR_CLUSTER = (only_endpoints, retiring, differing_lists)
"""The guards against a missing inventory, a cluster that is to end, and differing member lists.

Every command that changes a cluster has them.
"""


def with_other_tool_notes(planned: Plan, desired: DesiredState, state: ClusterState) -> Plan:
    """Return the plan with notes on how the tool that built an adopted cluster will treat the changes.

    The plan is refused if it replaces a binary with which another etcd on the host could not start.
    """
    if state.cluster.managed:
        return planned
    diffs = {step.host for step in planned.steps if step.diff}
    changed = [member for member in state.on(rewritten_hosts(planned) & diffs) if not member.is_moving]
    if refusals := tuple(other_tools.shared_binary_refusals(changed, desired)):
        return Plan(refusals=refusals, notes=planned.notes)
    edits = [step for step in planned.steps if step.diff]
    planned = planned.noting(edits, (*flag_change_reasons(changed), *other_tools.tool_notes(changed, desired)))
    unread = {host.name for host in state.leaving if host.host.error is not None}
    for step in planned.steps:
        if step.action is Action.CLEAR_MEMBER:
            planned = planned.noting([step], other_tools.notes_on_keys([state.member(step.host)]))
        elif step.action is Action.REMOVE_MEMBER and step.host in unread:
            planned = planned.noting([step], other_tools.notes_on_unread_keys(step.host, state))
    return planned
