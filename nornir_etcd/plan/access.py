"""Decides which plans are not carried out while etcd refuses the controller. Pure: no I/O."""

from collections.abc import Collection

from nornir_etcd.model.state import ClusterState, hiding_refusal
from nornir_etcd.plan.actions import Action
from nornir_etcd.plan.data.progress import interrupted_hosts
from nornir_etcd.plan.desired import Difference
from nornir_etcd.plan.step import Plan


def access_refusal(state: ClusterState, allowed: Collection[Difference], planned: Plan) -> str:
    """Return why a run changes nothing: the members refuse the controller. Empty if that does not matter to it.

    Args:
        state: the cluster's state.
        allowed: what the run may change.
        planned: its plan. If members hide a quorum, this is a plan for a cluster that is down.
    """
    if set(allowed) <= {"certificates"}:  # they need no answer of etcd, and may be the remedy
        return ""
    if refusal := hiding_refusal(state):
        # Members with expired certificates refuse everybody. What renews them has guards of its own (`in_doubt`).
        replaces_data = not {"data", "quorum"}.isdisjoint(allowed) and not interrupted_hosts(state)
        return f"{state.name}: {refusal.fault}" if refusal.cause != "tls" or replaces_data else ""
    refusal = state.user_refusal
    if refusal and state.live is not None and any(_needs_root(step.action) for step in planned.steps):
        return f"{state.name}: {refusal.fault}"
    return ""


def _needs_root(action: Action) -> bool:
    """Whether etcd only lets root do it. A repair would find that out after it has set the member's data aside."""
    return action.touches == "membership" or action in {Action.SAVE_BACKUP, Action.DEFRAGMENT, Action.ENABLE_DOWNGRADE}
