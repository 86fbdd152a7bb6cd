"""The dangers of members that do not reach each other.

A cluster looks healthy as long as every member reaches the leader. A broken link between two followers only shows when
the leader goes, or when one of the two leads (etcd#8129, etcd#9563).

There are two witnesses. A host's probe shows whether it can open a new connection. etcd's metrics show whether it has
one, which also covers TLS, and needs no SSH. But if packets are dropped, they show that only minutes later.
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
from nornir_etcd.plan.gate.question import SEE, Objection, Question, main_objection
from nornir_etcd.plan.gate.voters import staying
from nornir_etcd.plan.ports import is_blocked, reaches
from nornir_etcd.unknown import Unknown

OPEN_THE_PORT = f"allow TCP port {PEER_PORT} between all members, in both directions; {SEE}"
SEE_THE_LOGS = "the logs of both members show why"


class _Voter(NamedTuple):
    """A member of the live list, and what was read of it."""

    id: int
    name: str
    member: MemberState | None  # None if the inventory does not have it at this peer URL
    endpoint: EndpointObservation

    @property
    def connected(self) -> frozenset[int] | None:
        """The IDs of the peers that it is connected to; None if that was not read."""
        metrics = self.endpoint.metrics
        return None if isinstance(metrics, Unknown) or isinstance(metrics.connected, Unknown) else metrics.connected


def _voters(state: ClusterState) -> dict[int, _Voter]:
    """Return the voters by their IDs, in the order of their names: that of etcd's list is arbitrary."""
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


def _blocked(first: _Voter, second: _Voter, state: ClusterState) -> Objection | None:
    """Return that one of two voters cannot connect to the other."""
    for source, target in ((first, second), (second, first)):
        if source.member and target.member and is_blocked(source.member, target.member, state):
            return Objection(f"{source.name} does not reach the peer port of {target.name}", OPEN_THE_PORT)
    return None


def _broken(first: _Voter, second: _Voter, question: Question) -> Objection | None:
    """Return why two running voters may not reach each other; None if they do."""
    if blocked := _blocked(first, second, question.state):
        return blocked
    directions = ((first, second), (second, first))
    # A follower's linearizable read has gone through the leader.
    is_proven = any(source.id == question.leader_id and is_healthy(target.endpoint) for source, target in directions)
    reports = [target.id in source.connected for source, target in directions if source.connected is not None]
    if len(reports) == len(directions) and not any(reports) and not is_proven:
        # Both must report it: after one failed request, a member may call a working peer inactive.
        return Objection(f"{first.name} and {second.name} are not connected", SEE_THE_LOGS)
    if is_proven or first.member is None or second.member is None:  # no host outside the inventory is read
        return None
    is_open = reaches(first.member, second.member) or reaches(second.member, first.member)
    # The metrics alone are enough for a step, which is proven afterwards. Nobody watches a machine that stops.
    if is_open or (any(reports) and question.disturbance != "machine"):
        return None
    remedy = "make sure that their hosts answer over SSH, and have bash or nc"
    return Objection(f"it is not known whether {first.name} and {second.name} reach each other", remedy, "unseen")


def _running(question: Question, member_ids: Collection[int]) -> list[_Voter]:
    """Return those of these voters that are healthy now. A plan also counts members that it starts first."""
    voters = _voters(question.state).values()
    return [voter for voter in voters if voter.id in member_ids and is_healthy(voter.endpoint)]


def parted_voters(question: Question) -> Objection | None:
    """Two of the voters that stay do not reach each other."""
    pairs = combinations(_running(question, staying(question)), 2)
    objection = main_objection([_broken(first, second, question) for first, second in pairs])
    if objection is None or objection.certainty != "certain":
        return objection
    return replace(objection, problem=f"the remaining voters must reach each other, but {objection.problem}")


def shut_out(question: Question) -> Objection | None:
    """The member only works through connections that it already has, and could not open them again."""
    voter = _voters(question.state).get(question.entry.id) if question.entry else None
    if voter is None or not is_healthy(voter.endpoint):
        return None
    needed = staying(question) if question.leads else {question.leader_id}  # any of them may lead afterwards
    blocked = main_objection([_blocked(voter, other, question.state) for other in _running(question, needed)])
    return blocked.within("it would not come back") if blocked else None


def _unfit_to_lead(candidate: _Voter, question: Question) -> Objection | None:
    """Return which voter would lose its leader if this one led."""
    voters = _voters(question.state)
    leader = voters.get(question.leader_id)
    reached = (leader.connected or frozenset()) if leader else frozenset()
    others = [
        voter
        for voter in voters.values()
        if voter.id != candidate.id and (is_healthy(voter.endpoint) or voter.id in reached)
    ]
    return main_objection([_broken(candidate, other, question) for other in others])


def successors(question: Question) -> dict[int, Objection | None]:
    """Return the other healthy voters by ID, each with the objection to it as the leader."""
    return {voter.id: _unfit_to_lead(voter, question) for voter in _running(question, staying(question))}


def cut_off_by_leader(question: Question) -> Objection | None:
    """The new leader does not reach every voter that the present one reaches."""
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
    """The member that is to lead is no healthy voter, or the present leader cannot be asked to hand over."""
    state = question.state
    if question.host not in state.healthy - state.restarting or question.entry is None or question.entry.is_learner:
        return Objection("it is not a healthy voter", f"choose another, {SEE}")
    if state.leader not in state.healthy:
        return Objection("the present leader does not answer, or is not in the inventory")
    return None
