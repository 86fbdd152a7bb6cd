"""Decides whether quorum and API stay if a whole host stops. Pure: no I/O."""

from typing import NamedTuple

from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.observation import ApiServerState
from nornir_etcd.model.state import ClusterState, is_blind, list_disagreement, no_quorum
from nornir_etcd.plan.apiserver.reliance import apiserver_on, serving_without
from nornir_etcd.plan.quorum import margin_without
from nornir_etcd.plan.unlisted import is_joining
from nornir_etcd.unknown import Unknown

SEE = "see `nornir-etcd verify`"


class Judgement(NamedTuple):
    """Whether a host may stop, or None if that is not known, and why."""

    safe: bool | None
    reason: str


def judge_stop(member: MemberState, state: ClusterState, *, ssh: bool) -> Judgement:
    """Return whether a member's host may stop.

    Args:
        member: the member.
        state: the cluster's state, with the API servers that are ready.
        ssh: whether the hosts were read. If not, only the quorum counts.
    """
    if doubt := _doubt(member, state):
        return doubt
    margin = margin_without(member, state)
    if margin.spare < 0:
        return _without_quorum(member, state)
    safe, reason = _api_without(member, state) if ssh else Judgement(True, "API servers were not checked")
    return Judgement(safe, f"{margin}; {reason}" if safe else reason)


def _api_without(member: MemberState, state: ClusterState) -> Judgement:
    """Return whether an API server keeps answering. Only those in static Pods on the members' hosts are known."""
    if serving := serving_without(state, member.name):
        return Judgement(True, f"the API stays on {', '.join(serving)}")
    hosts = [other.name for other in state.members if isinstance(other.host.apiserver, ApiServerState)]
    # A host that answers neither over SSH nor as a member is down, and serves nothing.
    possible = [other for other in state.members if other.host.error is None or other.name in state.healthy]
    unknown = [apiserver for other in possible if isinstance(apiserver := apiserver_on(other), Unknown)]
    if not hosts and not (member in possible and isinstance(apiserver_on(member), Unknown)):
        return Judgement(True, "no API server is known on the members' hosts")
    if unknown:
        return Judgement(None, f"no other API server is known to be ready: {unknown[0].reason}")
    return Judgement(False, f"no API server on another host is ready without it; {SEE}")


def _doubt(member: MemberState, state: ClusterState) -> Judgement | None:
    """Return what forbids to stop any host, or to count its members."""
    endpoints = state.observation.endpoints.values()
    if state.live is None:
        is_unseen = all(endpoint.blind is not None for endpoint in endpoints)
        return Judgement(None if is_unseen else False, no_quorum(state, SEE).removeprefix(f"{state.name}: "))
    if unclear := list_disagreement(state):
        return Judgement(None, str(unclear))
    alarms = [endpoint.alarms for endpoint in endpoints if not isinstance(endpoint.alarms, Unknown)]
    if not alarms:
        return Judgement(None, f"no member returns its alarms; {SEE}")
    if any(alarm.kind == "CORRUPT" for raised in alarms for alarm in raised):
        return Judgement(False, f"etcd has raised a CORRUPT alarm; {SEE}")
    if pending := [info for info in state.listed if info != member.entry and (not info.started or is_joining(info))]:
        return Judgement(False, f"{pending[0].label} has not joined as a voter yet; {SEE}")
    return None


def _without_quorum(member: MemberState, state: ClusterState) -> Judgement:
    """Return which members are missing for a quorum. One that was not asked, or cannot be, may still serve."""
    if len(state.voters) == 1:
        return Judgement(False, "it has the only member")
    staying = state.healthy - state.restarting
    away = [other for other in state.members if other.name not in staying | {member.name}]
    unasked = [info.label for info in state.voters if info.id not in state.by_id]
    causes = [f"{other.name} {'restarts' if other.name in state.healthy else 'does not answer'}" for other in away]
    causes += [f"{label} was not asked: add it to the inventory or the endpoints" for label in unasked]
    is_unclear = bool(unasked) or any(is_blind(other.endpoint) for other in away)
    return Judgement(None if is_unclear else False, "; ".join([*causes, str(margin_without(member, state))]))
