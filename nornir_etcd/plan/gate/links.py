"""Checks for the dangers of members that cannot reach each other.

A cluster looks healthy as long as every member reaches the leader. A broken link between two followers only shows when
the leader stops, or when one of the two becomes the leader (etcd#8129, etcd#9563).

There are two sources of evidence. A probe from a host shows whether it can open a new connection. etcd's metrics show
whether a connection exists, which also covers TLS and needs no SSH. But the metrics show dropped packets only minutes
later.
"""

from collections.abc import Collection
from dataclasses import replace
from itertools import combinations
from typing import NamedTuple

from nornir_etcd.etcd.urls import PEER_PORT
from nornir_etcd.model.member_state import MemberState, known_status
from nornir_etcd.model.observation import EndpointObservation
from nornir_etcd.model.state import ClusterState, is_healthy
from nornir_etcd.plan import live
from nornir_etcd.plan.gate.question import SEE_VERIFY, Objection, Question, main_objection
from nornir_etcd.plan.gate.voters import remaining_voter_ids
from nornir_etcd.plan.member_data import suspects
from nornir_etcd.plan.ports import is_blocked, reaches
from nornir_etcd.unknown import Unknown

OPEN_THE_PORT = f"allow TCP port {PEER_PORT} between all members, in both directions; {SEE_VERIFY}"
SEE_THE_LOGS = "the logs of both members show why"


class _Voter(NamedTuple):
    """A voter from the member list, with the observations of its host and its endpoint."""

    id: int
    name: str
    member: MemberState | None  # None if no host of the inventory has this peer URL
    endpoint: EndpointObservation

    @property
    def connected(self) -> frozenset[int] | None:
        """The IDs of the peers that this voter is connected to; None if its metrics do not show them."""
        metrics = self.endpoint.metrics
        return None if isinstance(metrics, Unknown) or isinstance(metrics.connected, Unknown) else metrics.connected


def _voters(state: ClusterState) -> dict[int, _Voter]:
    """Return the voters by ID, sorted by name, because the order of etcd's member list is arbitrary."""
    endpoints = {
        status.member_id: endpoint
        for endpoint in live.endpoints_of(state).values()
        if (status := known_status(endpoint)) and status.cluster_id == state.cluster_id
    }
    voters = {}
    for info in state.voters:
        member = next((host for host in state.hosts if host.entry == info), None)
        name = member.name if member and state.cluster.declared else info.label
        voters[info.id] = _Voter(info.id, name, member, endpoints.get(info.id, EndpointObservation()))
    return {voter.id: voter for voter in sorted(voters.values(), key=lambda voter: voter.name)}


def _blocked_port(first: _Voter, second: _Voter, state: ClusterState) -> Objection | None:
    """Return an objection if either voter cannot connect to the other's peer port; otherwise None."""
    for source, target in ((first, second), (second, first)):
        if source.member and target.member and is_blocked(source.member, target.member, state):
            return Objection(f"{source.name} does not reach the peer port of {target.name}", OPEN_THE_PORT)
    return None


def _broken_link(first: _Voter, second: _Voter, question: Question) -> Objection | None:
    """Return why two running voters may not reach each other; None if they do."""
    if blocked := _blocked_port(first, second, question.state):
        return blocked
    directions = ((first, second), (second, first))
    # A follower's linearizable read has gone through the leader.
    is_known_to_work = any(
        source.id == question.leader_id and is_healthy(target.endpoint) for source, target in directions
    )
    reports = [target.id in source.connected for source, target in directions if source.connected is not None]
    if len(reports) == len(directions) and not any(reports) and not is_known_to_work:
        # Both voters must report the break: after one failed request, a member may call a working peer inactive.
        return Objection(f"{first.name} and {second.name} are not connected", SEE_THE_LOGS)
    if is_known_to_work or first.member is None or second.member is None:  # Hosts outside the inventory are not probed.
        return None
    is_open = reaches(first.member, second.member) or reaches(second.member, first.member)
    # The metrics are enough for a step, because its result is verified. Nothing verifies the stop of a machine.
    if is_open or (any(reports) and question.disturbance != "machine"):
        return None
    remedy = "make sure that their hosts answer over SSH, and have bash or nc"
    return Objection(f"it is not known whether {first.name} and {second.name} reach each other", remedy, "unseen")


def _healthy_voters(question: Question, member_ids: Collection[int]) -> list[_Voter]:
    """Return the voters in `member_ids` that are healthy now, without those that the plan has yet to start."""
    voters = _voters(question.state).values()
    return [voter for voter in voters if voter.id in member_ids and is_healthy(voter.endpoint)]


def disconnected_voters(question: Question) -> Objection | None:
    """Return an objection if two of the remaining voters do not reach each other."""
    pairs = combinations(_healthy_voters(question, remaining_voter_ids(question)), 2)
    objection = main_objection([_broken_link(first, second, question) for first, second in pairs])
    if objection is None or objection.certainty != "certain":
        return objection
    return replace(objection, problem=f"the remaining voters must reach each other, but {objection.problem}")


def blocked_reconnection(question: Question) -> Objection | None:
    """Return an objection if the member depends on open peer connections that it could not open after a restart."""
    voter = _voters(question.state).get(question.entry.id) if question.entry else None
    if voter is None or not is_healthy(voter.endpoint):
        return None
    # If the leader stops, any remaining voter may be elected.
    needed = remaining_voter_ids(question) if question.leads else {question.leader_id}
    blocked = main_objection(
        [_blocked_port(voter, other, question.state) for other in _healthy_voters(question, needed)]
    )
    return blocked.within("it would not come back") if blocked else None


def _unfit_to_lead(candidate: _Voter, question: Question) -> Objection | None:
    """Return an objection if some voter could not reach `candidate` as its new leader."""
    voters = _voters(question.state)
    leader = voters.get(question.leader_id)
    reached = (leader.connected or frozenset()) if leader else frozenset()
    followers = [
        voter
        for voter in voters.values()
        if voter.id != candidate.id and (is_healthy(voter.endpoint) or voter.id in reached)
    ]
    return main_objection([_broken_link(candidate, other, question) for other in followers])


def successors(question: Question) -> dict[int, Objection | None]:
    """Return the candidates for the leadership by ID, each with an objection or None.

    They are the other healthy voters, except those whose data is wrong or may be.
    """
    unfit = suspects(question.state)
    voters = _healthy_voters(question, remaining_voter_ids(question))
    fit = (voter for voter in voters if voter.member is None or voter.member.name not in unfit)
    return {voter.id: _unfit_to_lead(voter, question) for voter in fit}


def cut_off_by_leader(question: Question) -> Objection | None:
    """Return an objection if the new leader would not reach every voter that the current leader reaches."""
    rule = "a new leader must reach every voter that the present one reaches"
    if question.disturbance == "take-over":
        voter = _voters(question.state).get(question.entry.id) if question.entry else None
        objections = [_unfit_to_lead(voter, question)] if voter and not question.leads else []
    else:
        objections = list(successors(question).values())
    if not objections or None in objections:
        return None
    mildest = max(filter(None, objections), key=lambda objection: objection.certainty != "certain")
    return replace(mildest, problem=f"{rule}, but {mildest.problem}")


def unfit_leader(question: Question) -> Objection | None:
    """Return an objection if the chosen leader is not a healthy voter, or the current leader cannot hand over."""
    state = question.state
    if question.host not in state.healthy - state.restarting or question.entry is None or question.entry.is_learner:
        return Objection("it is not a healthy voter", f"choose another, {SEE_VERIFY}")
    if state.leader not in state.healthy:
        return Objection("the present leader does not answer, or is not in the inventory")
    return None
