"""Plans which members start or restart with a new manifest, and in which order."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import replace
from typing import TYPE_CHECKING

from nornir_etcd.etcd.versions import parse_version, version_or_none
from nornir_etcd.model.refusal import Refusal
from nornir_etcd.model.state import ClusterState, is_healthy
from nornir_etcd.plan.actions import Action
from nornir_etcd.plan.deployment import moves
from nornir_etcd.plan.deployment.ansible_role import is_deployed_by_role
from nornir_etcd.plan.deployment.releases import present_version
from nornir_etcd.plan.gate.steps import stop_refusal
from nornir_etcd.plan.gate.voters import why_may_serve
from nornir_etcd.plan.quorum import margin_without, runtime_refusal
from nornir_etcd.plan.step import Step
from nornir_etcd.unknown import Unknown

if TYPE_CHECKING:
    from nornir_etcd.plan.desired import DesiredState


def plan_starts(state: ClusterState, diffs: Mapping[str, str]) -> tuple[list[tuple[Step, ...]], list[Refusal]]:
    """Plan to start the members that are not serving.

    Members that cannot answer without each other start together in the first wave: those of a cluster without a quorum,
    and those that have never had data. In a live cluster, the others follow one by one, because a member that the
    controller cannot reach may be part of the quorum.

    Returns:
        The waves, and the refusals for members whose runtime does not answer, or that may be serving others.
    """
    together: list[Step] = []
    alone: list[tuple[Step, ...]] = []
    refusals: list[Refusal | None] = []
    for member in state.on(diffs.keys() - state.healthy):
        diff = diffs[member.name]
        refused = runtime_refusal(member)
        action = Action.START_MEMBER
        reason = "the member has never started"
        if member.is_moving:
            action = Action.MOVE_MEMBER
            reason = moves.move_reason(member)
        elif member.has_data:
            reason = (
                f"the member is down and its {member.deploy_mode.noun} differs" if diff else "its service is stopped"
            )
        step = Step(member.name, action, reason, diff=diff, creates_definition=member.definition is None)
        if state.phase == "live" and member.has_data:
            refused = refused or stop_refusal(member, state)
            if not member.is_surely_down:
                step = replace(step, disruptive=True, margin=str(margin_without(member, state)))
            alone.append((step,))
        else:
            together.append(step)
        refusals.append(refused)
    return [tuple(together), *alone], list(filter(None, refusals))


def unverifiable_start_refusals(state: ClusterState, hosts: frozenset[str]) -> list[Refusal]:
    """Return a refusal for each of `hosts` whose health the controller could not check after a start.

    If the controller can reach a host, it gets an answer even if etcd does not run: the connection is refused.
    """
    return [
        Refusal(
            "member.unprovable",
            member.name,
            f"not started, since its health could not be checked afterwards: {port.reason}",
            remedy="let this machine connect to that port",
        )
        for member in state.on(hosts)
        if member.host.error is None and isinstance(port := member.endpoint.client_port, Unknown)
    ]


def may_serve_refusals(state: ClusterState, diffs: Mapping[str, str]) -> Iterator[Refusal]:
    """Yield a refusal for each member that may be serving clients, although the controller sees no quorum."""
    for member in state.on(diffs) if state.member_list is None else ():
        if doubt := why_may_serve(member, state):
            yield Refusal("member.may_serve", member.name, doubt)


def restart_refusals(state: ClusterState, planned: frozenset[str]) -> Iterator[Refusal]:
    """Yield refusals that block a rolling restart while a member is not running with its latest definition.

    This happens after a failed change. Only that member may be changed until it is healthy again. Members in `planned`
    are started or waited for first.
    """
    then = "until then no other member is restarted"
    for member in state.members:
        if member.name in planned or member.host.error is not None:
            continue
        endpoint = member.endpoint
        # A member that the controller cannot reach has not necessarily failed.
        is_unseen = endpoint.blind is not None or isinstance(endpoint.client_port, Unknown)
        if member.name not in state.healthy and not is_unseen and member.was_replaced:
            yield Refusal(
                "member.unhealthy",
                member.name,
                f"has not answered since its {member.deploy_mode.noun} was replaced",
                remedy=f"make it healthy first: {then}",
            )
        elif member.is_overdue:
            yield Refusal(
                "member.overdue",
                member.name,
                f"etcd has not restarted with its new {member.deploy_mode.noun}",
                remedy=f"see `{member.deploy_mode.start_log}`: {then}",
            )


def await_steps(state: ClusterState, hosts: frozenset[str]) -> Iterator[Step]:
    """Plan to wait for members in `hosts` that were started earlier and do not answer yet, or that will still restart.

    This is how a run continues after an earlier one was interrupted right after it wrote a manifest.
    """
    for member in state.on(hosts):
        has_time = (
            not member.has_data or member.host.clock - member.definition_mtime < member.settings.etcd_health_timeout
        )
        if member.is_moving:
            yield Step(member.name, Action.MOVE_MEMBER, f"the move to {member.deploy_mode.title} was interrupted")
        elif member.is_restarting:
            reason = "the manifest was written, and the kubelet may still restart the member"
            yield Step(member.name, Action.AWAIT_RESTART, reason)
        elif member.has_definition and has_time and not is_healthy(member.endpoint):
            yield Step(member.name, Action.AWAIT_MEMBER, "the member was started before and does not answer yet")


def plan_rolling_restart(
    desired: DesiredState, state: ClusterState, diffs: Mapping[str, str], action: Action = Action.REPLACE_MANIFEST
) -> tuple[list[tuple[Step, ...]], list[Refusal]]:
    """Plan to replace the definitions of serving members one at a time. The leader hands over, and comes last.

    A member that an interrupted run has not restarted comes first, because no other member may restart until then.

    Returns:
        The waves, each with one step, and the refusals. A change of leader in the meantime does no harm.
    """
    waves: list[tuple[Step, ...]] = []
    refusals: list[Refusal | None] = []
    # Members that are down are started first, and are verified to be healthy before any serving member stops.
    state_after_starts = replace(state, healthy=state.healthy | diffs.keys())
    serving = state.on(diffs.keys() & state.healthy)
    for member in sorted(serving, key=lambda member: (not member.is_overdue, member.name == state.leader)):
        refusals.append(stop_refusal(member, state_after_starts, accept_downtime=desired.accept_downtime))
        role = "a follower"
        diff = diffs[member.name]
        member_action = action
        if member.name == state.leader:
            role = "the leader" if member.is_overdue else "the leader, restarted last"
            if candidates := state_after_starts.healthy - {member.name}:
                waves.append((move_leader_first(member.name, candidates),))
        reason = (
            f"the {member.deploy_mode.noun} differs" if diff else "the service has not restarted since it was changed"
        )
        if action == Action.UPGRADE_MEMBER:
            is_newer = (version_or_none(present_version(member)) or ()) > parse_version(member.settings.etcd_version)
            reason = f"{'downgrade ' if is_newer else ''}to {member.settings.etcd_version}"
        elif member.is_moving:
            reason = moves.move_reason(member)
            member_action = Action.MOVE_MEMBER
        elif is_deployed_by_role(member):
            reason = "replaces the Ansible role's manifest"
        margin = str(margin_without(member, state_after_starts))
        reason = f"{reason} ({role})"
        step = Step(member.name, member_action, reason, disruptive=True, margin=margin, diff=diff)
        waves.append((replace(step, creates_definition=member.definition is None),))
    return waves, list(filter(None, refusals))


def move_leader_first(host: str, candidates: frozenset[str], before: Action = Action.REPLACE_MANIFEST) -> Step:
    """Return the step that transfers leadership to one of the other members, before the leader stops or pauses."""
    takes_over = f"{' or '.join(sorted(candidates))} takes over"
    reason = f"the leader is restarted next: {takes_over}, which avoids an election"
    if before is Action.DEFRAGMENT:
        reason = f"the leader pauses next: {takes_over}, so that leases are renewed"
    return Step(host, Action.MOVE_LEADER, reason)
