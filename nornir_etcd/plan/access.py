"""Decides which plans are not carried out while etcd refuses the controller, or lacks TLS."""

from nornir_etcd.model.cluster import Cluster
from nornir_etcd.model.refusal import Refusal
from nornir_etcd.model.state import ClusterState, hiding_refusal
from nornir_etcd.plan.actions import Action
from nornir_etcd.plan.data.progress import interrupted_hosts
from nornir_etcd.plan.step import Plan

WORKING = "verify, backup, usage, maintain, move-leader, safe-to-stop, certs status and nightly work"


def tls_refusal(cluster: Cluster, command: str, remedy: str) -> Refusal | None:
    """Return why a command does not change a cluster that lacks mutual TLS; None if it may.

    Args:
        cluster: the cluster as defined in the inventory.
        command: its name.
        remedy: what to do instead.
    """
    if not cluster.declared or cluster.has_mutual_tls:
        return None
    values = {f"etcd_{port}_tls: {host.tls(port)}" for host in cluster.hosts for port in ("client", "peer")}
    found = ", ".join(sorted(value for value in values if not value.endswith("mutual")))
    problem = f"{command} needs mutual TLS on all ports, but the inventory has {found}"
    return Refusal("tls.not_mutual", cluster.name, problem, remedy=f"{remedy}; {WORKING}")


def access_refusal(state: ClusterState, planned: Plan, *, replaces_data: bool = False) -> Refusal | None:
    """Return why a run changes nothing: the members refuse the controller. None if that does not matter to it.

    Args:
        state: the cluster's state.
        planned: its plan. If members hide a quorum, this is a plan for a cluster that is down.
        replaces_data: whether the plan may replace the data of all members.
    """
    if refusal := hiding_refusal(state):
        # Members with expired certificates refuse everybody. What renews them has guards of its own (`in_doubt`).
        begins_to_replace = replaces_data and not interrupted_hosts(state)
        # In our own clusters, a port without TLS is another tool's etcd or an edited file. The plan has that cause.
        is_planned_for = refusal.is_about_tls if state.cluster.managed else refusal.cause == "tls"
        return refusal.fault.refusal("etcd.denied", state.name) if not is_planned_for or begins_to_replace else None
    refusal = state.user_refusal
    if refusal and state.live is not None and any(_needs_root(step.action) for step in planned.steps):
        return refusal.fault.refusal("etcd.denied", state.name)
    return None


def _needs_root(action: Action) -> bool:
    """Whether etcd only lets root do it. A repair would find that out after it has set the member's data aside."""
    return action.touches == "membership" or action in {Action.SAVE_BACKUP, Action.DEFRAGMENT, Action.ENABLE_DOWNGRADE}
