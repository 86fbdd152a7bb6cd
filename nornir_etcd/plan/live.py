"""Combines the live member list with the hosts' state, as the input for membership changes."""

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass

from nornir_etcd.etcd.answers import MemberInfo
from nornir_etcd.etcd.urls import CLIENT_PORT, PEER_PORT
from nornir_etcd.model.ids import hexadecimal
from nornir_etcd.model.member_state import known_status
from nornir_etcd.model.observation import EndpointObservation
from nornir_etcd.model.own_urls import is_cut_off
from nornir_etcd.model.state import ClusterState, is_blind, is_healthy, reported_leaders
from nornir_etcd.plan.quorum import Margin
from nornir_etcd.plan.unlisted import never_started
from nornir_etcd.unknown import Unknown


@dataclass(frozen=True, kw_only=True)
class LiveMember(MemberInfo):
    """An entry in the live member list, with its member's known state."""

    healthy: bool | None  # None if the member's health is unknown
    runs: bool = False  # whether the member answers and knows a leader

    @property
    def label(self) -> str:
        """The member's name, or its ID if it has no name."""
        return self.name or hexadecimal(self.id)


def entries_of(state: ClusterState) -> list[LiveMember]:
    """Return the entries of the member list, each with its member's health."""
    entries = []
    for info in state.listed:
        answers = {name: endpoint for name, endpoint in endpoints_of(state).items() if _answers(endpoint, info, state)}
        runs = any((status := known_status(endpoint)) and status.leader for endpoint in answers.values())
        entries.append(LiveMember(**vars(info), healthy=_health(info, answers, state), runs=runs))
    return entries


def endpoints_of(state: ClusterState) -> dict[object, EndpointObservation]:
    """Return every member's answers, by host name, or by ID if the member is not in the inventory."""
    return dict((*state.observation.endpoints.items(), *state.observation.unlisted.items()))


def _answers(endpoint: EndpointObservation, info: MemberInfo, state: ClusterState) -> bool:
    """Whether the etcd that answers at `endpoint` is the member `info` of this cluster."""
    status = known_status(endpoint)
    return status is not None and (status.cluster_id, status.member_id) == (state.cluster_id, info.id)


def _health(info: MemberInfo, answers: Mapping[object, EndpointObservation], state: ClusterState) -> bool | None:
    """Return whether a live member is healthy, at whichever endpoint it answers; None if unknown.

    It is unknown if the member's manifest was removed or changed, because a kubelet may stop it at any moment.
    """
    if healthy := [name for name, endpoint in answers.items() if is_healthy(endpoint)]:
        stopping = {host.name for host in state.hosts if host.lacks_definition or host.is_restarting}
        return None if healthy[0] in stopping else True
    # A member whose host has changed its address is unhealthy, because its peers cannot reach it.
    if never_started(info) or any(state.owner_of_data(host) == info and is_cut_off(host) for host in state.hosts):
        return False
    host = next((host for host in state.hosts if host.peer_url in info.peer_urls), None)
    endpoint = endpoints_of(state).get(host.name if host else info.id)
    if endpoint is None or is_blind(endpoint):
        return None
    listens = host is not None and host.host.listens_on(CLIENT_PORT, PEER_PORT)
    if host is not None and listens and host.status is None and not host.is_surely_down:
        return None  # The member may be serving clients other than the controller.
    # If the controller reaches members without SSH, no answer means that nothing runs there.
    endpoints = state.observation.endpoints.values()
    is_direct = any((other.client_port, other.via) == (True, "direct") for other in endpoints)
    return None if isinstance(endpoint.client_port, Unknown) and not is_direct else False


def margin(entries: Sequence[LiveMember], awaited: Collection[int] = ()) -> Margin:
    """Return the number of voters, and of healthy voters. The IDs in `awaited` count as healthy."""
    voters = [entry for entry in entries if not entry.is_learner]
    return Margin(staying=sum(entry.healthy is True or entry.id in awaited for entry in voters), voters=len(voters))


def unknown_health_notes(entries: Sequence[LiveMember], state: ClusterState) -> Iterator[str]:
    """Yield a note for each voter that counts as down only because its health is unknown."""
    for entry in entries:
        if entry.healthy is None and not entry.is_learner:
            endpoint = state.observation.unlisted.get(entry.id)
            why = f": {endpoint.blind.reason}" if endpoint is not None and endpoint.blind is not None else ""
            member = f"member {entry.label} ({hexadecimal(entry.id)})"
            yield f"{member}: its health is not known{why}; it counts as down for the quorum"


def leader_of(state: ClusterState) -> int:
    """Return the leader's member ID, from the newest term; 0 if unknown."""
    return max(reported_leaders(endpoints_of(state).values()), default=0)
