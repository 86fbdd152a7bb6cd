"""Decides the order in which a user's runbook works on hosts, and when each host's turn may begin and end."""

from collections.abc import Collection, Sequence
from dataclasses import replace

from nornir_etcd.exceptions import argument
from nornir_etcd.model.refusal import Refusal
from nornir_etcd.model.state import ClusterState
from nornir_etcd.plan.actions import Action
from nornir_etcd.plan.gate import apiservers
from nornir_etcd.plan.gate.dangers import objections
from nornir_etcd.plan.gate.question import Question
from nornir_etcd.plan.gate.voters import needs_downtime
from nornir_etcd.plan.quorum import Margin
from nornir_etcd.plan.step import Step


def next_host(state: ClusterState, pending: Sequence[str], begun: Collection[str] = ()) -> str:
    """Return whose turn is next: a member that is down, which costs no margin, then followers, the leader last.

    A host whose turn an earlier run has `begun`, for example with a cordon, precedes the other healthy ones.
    """
    return min(pending, key=lambda host: (host in state.healthy, host not in begun, host == state.leader))


def keeps_its_lock(state: ClusterState) -> bool:
    """Whether the cluster keeps its quorum, and thus a lock stored in etcd, while one member is down."""
    is_replaced = any(member.endpoint.replaced_cluster for member in state.members)
    without_one = Margin(staying=len(state.voters) - 1, voters=len(state.voters))
    return state.phase == "live" and without_one.spare >= 0 and not is_replaced


def machine_refusal(
    question: Question, *, accept_downtime: bool, accept_unknown: bool, has_begun: bool = False
) -> Refusal | None:
    """Return why the turn of a host must not begin or go on; None if it may. Any task may stop the whole machine."""
    confirm = f"pass {argument('accept_downtime', '=True')} to confirm"
    if not accept_downtime and (downtime := _downtime_reason(question)):
        return Refusal("quorum.lost", question.host, f"not changed: {downtime}, so etcd would stop", remedy=confirm)
    neighbours = tuple(replace(other, accept_downtime=accept_downtime) for other in question.neighbours)
    for objection in objections(replace(question, accept_downtime=accept_downtime, neighbours=neighbours)):
        refusal = objection.within("not stopped" if has_begun else "not changed").refusal(objection.code, question.host)
        if objection.certainty != "unseen":
            return replace(refusal, remedy=confirm) if objection.code == apiservers.CODE else refusal
        if not accept_unknown:
            return replace(refusal, remedy=f"{refusal.remedy}, or pass {argument('accept_unknown', '=True')}")
    return None


def _downtime_reason(question: Question) -> str:
    """Return why a cluster on the machine is too small to serve without it; empty if none is."""
    for part in (question, *question.neighbours):
        if needs_downtime(part) and not part.is_harmless:
            reason = "it is the only member" if len(part.state.voters) == 1 else "the quorum needs both members"
            return reason if part is question else f"it also runs {part.host} of cluster {part.state.name}: {reason}"
    return ""


def hand_over_steps(state: ClusterState, hosts: Collection[str]) -> list[Step]:
    """Return the step that moves the leadership away from `hosts`, if one of them leads and a successor exists."""
    successors = sorted(state.healthy - set(hosts))
    if state.leader not in hosts or not state.leader or not successors:
        return []
    reason = f"the leader's turn is next: {' or '.join(successors)} takes over, which avoids an election"
    return [Step(state.leader, Action.MOVE_LEADER, reason)]


def why_not_serving(before: Sequence[ClusterState], after: Sequence[tuple[ClusterState, Collection[str]]]) -> str:
    """Return which member or API server is not serving again after a turn; empty if all of them are.

    Args:
        before: the state of each cluster on the machine before the turn. The runbook's cluster comes first.
        after: the current state of each of these clusters, with its hosts on the machine.
    """
    earlier = {state.name: state for state in before}
    for number, (state, hosts) in enumerate(after):
        previous = earlier.get(state.name)
        for host in hosts:
            is_expected = number == 0 or (previous is not None and host in previous.healthy)
            if is_expected and host not in state.healthy - state.restarting:
                return f"the member on {host} is not healthy"
            if previous and host in previous.observation.ready_apiservers - state.observation.ready_apiservers:
                return f"the API server on {host} is not ready"
    return ""
