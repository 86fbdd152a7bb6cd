"""Checks for the dangers to a cluster's quorum.

etcd serves only while a majority of its voters does (https://etcd.io/docs/v3.5/faq/). An observation can be incomplete,
so doubt always counts against the disturbance. A voter counts as remaining only if it is known to be healthy and is not
about to stop. A member counts as not serving only if that is certain. Learners never count.

For example, a cluster has the voters a, b and c, so its quorum is 2. May a be restarted?

- If b and c are healthy, yes: two voters remain.
- If c is down, no: only b remains, and the objection is certain.
- If c answers but its manifest has just changed, no: its kubelet may stop it at any moment.
- If the controller cannot ask c, no: c may be serving, so the objection is unclear.

A removal also lowers the number of voters. So one of two healthy voters may be removed, but not restarted.
"""

from nornir_etcd.etcd.answers import MemberInfo
from nornir_etcd.exceptions import argument
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.state import (
    ClusterState,
    denial_hiding_quorum,
    is_blind,
    list_disagreement,
    no_quorum_refusal,
    quorum_answers,
)
from nornir_etcd.plan.gate.question import SEE_VERIFY, Certainty, Objection, Question
from nornir_etcd.plan.quorum import Margin, runtime_fault
from nornir_etcd.plan.unlisted import is_joining, unlisted_fault
from nornir_etcd.unknown import Unknown


def without_quorum(question: Question) -> Objection | None:
    """Return an objection if no quorum answers. A member that certainly serves nobody may still be started."""
    state = question.state
    member = question.member
    if state.member_list is not None:
        return None
    if question.revives and member is not None:
        doubt = "" if question.accept_downtime else why_may_serve(member, state)
        return Objection(doubt, certainty="unclear") if doubt else None
    if state.healthy:
        return Objection("no member returns the member list", certainty="unclear")
    is_unseen = all(endpoint.blind is not None for endpoint in state.observation.endpoints.values())
    is_unseen |= denial_hiding_quorum(state) is not None or quorum_answers(state)
    refusal = no_quorum_refusal(state, SEE_VERIFY)
    certainty: Certainty = "unclear" if is_unseen else "certain"
    return Objection(refusal.problem, refusal.remedy, certainty, expected=refusal.expected, found=refusal.found)


def why_may_serve(member: MemberState, state: ClusterState) -> str:
    """Return why a member may be serving clients although no quorum answers; empty if it certainly is not.

    A cluster that did not answer the controller may still serve other clients. The controller may lack a valid
    certificate or a connection, or a busy machine may answer too late. A member certainly does not serve only if it
    listens nowhere, knows no leader, or does not answer while too few members run for a quorum.
    """
    running = [other for other in state.members if not other.is_surely_down]
    within = f"within {member.settings.etcd_timeout} s (etcd_timeout)"
    if member.is_surely_down:
        return ""
    if member.endpoint.blind is not None:
        return f"etcd runs and the controller cannot ask it: {member.endpoint.blind.reason}"
    if not isinstance(member.endpoint.read_seconds, Unknown):
        return "etcd answers a read"
    if member.status is not None and member.status.leader:
        return f"etcd has a leader, but did not answer a read {within}"
    if member.status is None and len(running) >= state.cluster.quorum:
        return f"etcd listens, but did not answer {within}"
    return ""


def differing_lists(question: Question) -> Objection | None:
    """Return an objection if healthy members have different member lists, so that the voters cannot be counted."""
    fault = list_disagreement(question.state)
    return Objection(fault.reason, fault.remedy, "unclear") if fault else None


def unfinished_join(question: Question) -> Objection | None:
    """Return an objection if another member is joining: it may become a voter or need its peers at any moment."""
    member_id = question.entry.id if question.entry else 0
    peers = [info for info in question.state.listed if info.id != member_id]
    joining = [info for info in peers if not info.started or is_joining(info)]
    if not joining:
        return None
    names = ", ".join(info.label for info in joining)
    return Objection(
        f"{names} {'have' if joining[1:] else 'has'} not joined as a voter", _join_remedy(joining[0], question.state)
    )


def _join_remedy(info: MemberInfo, state: ClusterState) -> str:
    """Return what to do with a member that does not vote yet, or has never started."""
    member = state.by_id.get(info.id)
    if not state.cluster.declared:
        return SEE_VERIFY
    if member is None:
        return unlisted_fault(info, state.cluster).remedy
    command = f"deploy --hosts {member.name}" if member.is_prepared and not info.is_learner else "members apply"
    return f"run `nornir-etcd {command}` first"


def silent_runtime(question: Question) -> Objection | None:
    """Return an objection if the runtime does not answer, because the restart could not be verified."""
    fault = runtime_fault(question.member) if question.member else None
    return Objection(fault.reason, fault.remedy) if fault else None


def remaining_voter_ids(question: Question) -> set[int]:
    """Return the IDs of the voters that certainly keep serving during the disturbance."""
    state = question.state
    stopping = state.restarting | question.hosts
    member_ids = set()
    for entry in question.entries:
        member = state.by_id.get(entry.id)
        if entry.is_learner or entry == question.entry:
            continue
        if member is None:
            stays = entry.healthy is True
        else:
            stays = member.name in state.healthy - stopping and not _is_being_stopped(member)
        if stays:
            member_ids.add(entry.id)
    return member_ids


def _is_being_stopped(member: MemberState) -> bool:
    """Whether somebody has taken the manifest of a running Pod away, and its kubelet has yet to act."""
    container = member.host.container
    is_running = container is not None and container.running
    return (
        is_running
        and member.deploy_mode.is_run_by_kubelet
        and member.lacks_definition
        and member.active_definition is None
    )


def margin(question: Question) -> Margin:
    """Return how many voters keep serving during the disturbance, and how many voters the cluster then has."""
    leaves = question.disturbance == "remove" and question.entry is not None and not question.entry.is_learner
    return Margin(staying=len(remaining_voter_ids(question)), voters=len(question.state.voters) - leaves)


def needs_downtime(question: Question) -> bool:
    """Whether the quorum is lost although all other voters stay, as in a cluster of one or two."""
    remaining = margin(question)
    return remaining.spare < 0 and remaining.staying == len(question.state.voters) - 1


def lost_quorum(question: Question) -> Objection | None:
    """Return an objection if too few voters remain for a quorum, unless the operator can and does accept that."""
    remaining = margin(question)
    if remaining.spare >= 0:
        return None
    voters = len(question.state.voters)
    confirm = f"pass {argument('accept_downtime', '=True')} to confirm"
    if question.disturbance in {"pause", "offline"} and needs_downtime(question):
        effect = "pause" if question.disturbance == "pause" else "stop"
        why = "the quorum needs both members" if voters > 1 else f"it is the only member, so etcd would {effect}"
        return None if question.accept_downtime else Objection(why, confirm)
    if question.disturbance == "restart" and voters == 1:
        return None if question.accept_downtime else Objection("it is the only member, so etcd would stop", confirm)
    if question.disturbance == "machine" and question.accept_downtime and needs_downtime(question):
        return None
    if voters == 1:
        return Objection("it has the only member", "add two more members first")
    return _missing_voters(question, remaining)


def _missing_voters(question: Question, remaining: Margin) -> Objection:
    """Return an objection that names the voters missing for a quorum. It is unclear if a voter was not asked."""
    state = question.state
    absent = (
        {info.id for info in state.voters}
        - remaining_voter_ids(question)
        - {question.entry.id if question.entry else 0}
    )
    causes = []
    is_unclear = False
    for entry in question.entries:
        member = state.by_id.get(entry.id)
        if entry.id not in absent:
            continue
        if member is not None:
            causes.append(f"{member.name} {_absence_reason(member, question)}")
            is_unclear |= is_blind(member.endpoint)
        elif entry.healthy is None:
            causes.append(f"{entry.label} was not asked: add it to the inventory or the endpoints")
            is_unclear = True
        else:
            causes.append(f"{entry.label} does not answer")
    reason = f"quorum would be lost ({remaining})"
    if not causes:
        return Objection(reason, "add another member first")
    remedy = f"make the other members healthy first, {SEE_VERIFY}"
    return Objection(f"{reason}: {', '.join(causes)}", remedy, "unclear" if is_unclear else "certain")


def _absence_reason(member: MemberState, question: Question) -> str:
    if member.name in question.together:
        return "stops with it"
    return "restarts or stops" if member.name in question.state.healthy else "does not answer"
