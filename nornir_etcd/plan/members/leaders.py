"""Decides which member should lead, and plans the transfer."""

from collections import Counter
from collections.abc import Hashable, Mapping
from typing import NamedTuple

from nornir_etcd.model.state import ClusterState, no_quorum
from nornir_etcd.pki.store_content import StoreContent
from nornir_etcd.plan.actions import Action
from nornir_etcd.plan.desired import Desired
from nornir_etcd.plan.quorum import HEALTHY_FIRST
from nornir_etcd.plan.step import Plan, Step


class Leaders(NamedTuple):
    """Why a host should lead its cluster, by its name."""

    reasons: Mapping[str, str] = {}


def spread(candidates: Mapping[str, list[str]], machines: Mapping[str, Hashable]) -> list[str]:
    """Return a leader for each cluster, so that none could move to a machine with two leaders fewer than its own.

    A leader does the most work: it sends every write to the others, and takes part in every linearizable read.

    Args:
        candidates: the hosts that may lead each cluster, by its present leader.
        machines: the machine of each host.
    """
    leaders = {leader: leader for leader in candidates}
    load = Counter(machines[leader] for leader in leaders)
    is_settled = False
    while not is_settled:  # it ends, because each move makes the load more even
        is_settled = True
        for first, leader in leaders.items():
            best = min(candidates[first], key=lambda host: load[machines[host]], default=leader)
            if load[machines[best]] + 1 < load[machines[leader]]:
                load.update({machines[leader]: -1, machines[best]: 1})
                leaders[first] = best
                is_settled = False
    return list(leaders.values())


def leader_steps(desired: Desired, state: ClusterState, *, is_moved: bool = False) -> list[Step]:
    """Return the step that makes the expected member the leader, if there is one and it does not lead.

    Args:
        desired: has the hosts that should lead.
        state: the cluster's state.
        is_moved: whether an earlier step transfers the leadership.
    """
    reasons = desired.get(Leaders, default=Leaders()).reasons
    return [
        Step(member.name, Action.MAKE_LEADER, reasons[member.name])
        for member in state.on(reasons)
        if is_moved or member.name != state.leader
    ]


def plan_leader(desired: Desired, state: ClusterState, _store: StoreContent) -> Plan:
    """Plan to transfer the leadership. A quorum is enough: it may be the way to relieve a host that is not well."""
    if state.live is None:
        return Plan(refusals=(no_quorum(state, HEALTHY_FIRST),), final=True)
    return Plan(tuple((step,) for step in leader_steps(desired, state)))
