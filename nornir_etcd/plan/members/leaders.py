"""Decides which member should lead, and plans the transfer."""

from collections import Counter
from collections.abc import Hashable, Mapping
from typing import NamedTuple

from nornir_etcd.model.state import ClusterState, no_quorum_refusal
from nornir_etcd.pki.store_content import StoreContent
from nornir_etcd.plan.actions import Action
from nornir_etcd.plan.desired import DesiredState
from nornir_etcd.plan.quorum import HEALTHY_FIRST
from nornir_etcd.plan.step import Plan, Step


class Leaders(NamedTuple):
    """The hosts that should lead their clusters: the reason for each choice, by host name."""

    reasons: Mapping[str, str] = {}


def balance_leaders(candidates: Mapping[str, list[str]], machines: Mapping[str, Hashable]) -> list[str]:
    """Return a leader for each cluster, chosen to spread the leaders evenly over the machines.

    A leader does the most work: it sends every write to the followers, and takes part in every linearizable read. A
    leadership only moves to a machine that has at least two leaders fewer than its current machine.

    Args:
        candidates: the hosts that may lead each cluster, by the cluster's current leader.
        machines: the machine of each host.
    """
    leaders = {leader: leader for leader in candidates}
    load = Counter(machines[leader] for leader in leaders)
    is_settled = False
    while not is_settled:  # The loop ends, because each move makes the load more even.
        is_settled = True
        for first, leader in leaders.items():
            best = min(candidates[first], key=lambda host: load[machines[host]], default=leader)
            if load[machines[best]] + 1 < load[machines[leader]]:
                load.update({machines[leader]: -1, machines[best]: 1})
                leaders[first] = best
                is_settled = False
    return list(leaders.values())


def leader_steps(desired: DesiredState, state: ClusterState, *, is_moved: bool = False) -> list[Step]:
    """Return the step that makes the chosen member the leader; none if no member is chosen, or it leads already.

    Args:
        desired: the expected state, which names the hosts that should lead.
        state: the cluster's state.
        is_moved: whether an earlier step transfers the leadership.
    """
    reasons = desired.get(Leaders, default=Leaders()).reasons
    return [
        Step(member.name, Action.MAKE_LEADER, reasons[member.name])
        for member in state.on(reasons)
        if is_moved or member.name != state.leader
    ]


def plan_leader(desired: DesiredState, state: ClusterState, _store: StoreContent) -> Plan:
    """Plan a leadership transfer. It only needs a quorum, because its purpose may be to relieve an unhealthy host."""
    if state.member_list is None:
        return Plan(refusals=(no_quorum_refusal(state, HEALTHY_FIRST),), final=True)
    return Plan(tuple((step,) for step in leader_steps(desired, state)))
