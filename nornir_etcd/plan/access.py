"""Decides which plans are not carried out while etcd refuses the controller, or lacks TLS. Pure: no I/O."""

from collections.abc import Collection

from nornir_etcd.model.cluster import Cluster
from nornir_etcd.model.state import ClusterState, hiding_refusal
from nornir_etcd.plan.actions import Action
from nornir_etcd.plan.data.progress import interrupted_hosts
from nornir_etcd.plan.desired import Difference
from nornir_etcd.plan.step import Plan

WITHOUT_FILES: frozenset[Difference] = frozenset({"backup", "space", "leader"})
"""These changes need no certificate, and write no file that starts etcd."""
WORKING = "verify, backup, usage, maintain, move-leader, safe-to-stop, certs status and nightly work"


def tls_refusal(cluster: Cluster, allowed: Collection[Difference], command: str) -> str:
    """Return why a command does not change a cluster that lacks mutual TLS; empty if it may.

    Args:
        cluster: the cluster as defined in the inventory.
        allowed: what the run may change.
        command: its name.
    """
    if not cluster.declared or cluster.has_mutual_tls or WITHOUT_FILES.issuperset(allowed):
        return ""
    values = {f"etcd_{port}_tls: {host.tls(port)}" for host in cluster.hosts for port in ("client", "peer")}
    found = ", ".join(sorted(value for value in values if not value.endswith("mutual")))
    remedy = "make this change by hand"
    if "data" in allowed:
        remedy = "restore by hand, or into a cluster that `nornir-etcd deploy` built"
    return f"{cluster.name}: {command} needs mutual TLS on all ports, found {found}; {remedy}; {WORKING}"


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
        # In our own clusters, a port without TLS is another tool's etcd or an edited file. The plan has that cause.
        is_planned_for = refusal.is_about_tls if state.cluster.managed else refusal.cause == "tls"
        return f"{state.name}: {refusal.fault}" if not is_planned_for or replaces_data else ""
    refusal = state.user_refusal
    if refusal and state.live is not None and any(_needs_root(step.action) for step in planned.steps):
        return f"{state.name}: {refusal.fault}"
    return ""


def _needs_root(action: Action) -> bool:
    """Whether etcd only lets root do it. A repair would find that out after it has set the member's data aside."""
    return action.touches == "membership" or action in {Action.SAVE_BACKUP, Action.DEFRAGMENT, Action.ENABLE_DOWNGRADE}
