"""Refuses plans that cannot work because etcd denies the controller access, or the cluster lacks mutual TLS."""

from nornir_etcd.model.cluster import Cluster
from nornir_etcd.model.refusal import Refusal
from nornir_etcd.model.state import ClusterState, denial_hiding_quorum
from nornir_etcd.plan.actions import Action
from nornir_etcd.plan.data.progress import interrupted_hosts
from nornir_etcd.plan.data.restore_ca import hosts_with_other_ca
from nornir_etcd.plan.step import Plan

COMMANDS_WITHOUT_MUTUAL_TLS = (
    "verify, backup, usage, maintain, move-leader, safe-to-stop, certs status and nightly work"
)


def tls_refusal(cluster: Cluster, command: str, remedy: str) -> Refusal | None:
    """Return the refusal of a command that needs mutual TLS, if the inventory lacks it; otherwise None.

    Args:
        cluster: the cluster as defined in the inventory.
        command: the name of the command.
        remedy: what the operator can do instead.
    """
    if not cluster.declared or cluster.has_mutual_tls:
        return None
    values = {f"etcd_{port}_tls: {host.tls(port)}" for host in cluster.hosts for port in ("client", "peer")}
    found = ", ".join(sorted(value for value in values if not value.endswith("mutual")))
    problem = f"{command} needs mutual TLS on all ports, but the inventory has {found}"
    return Refusal("tls.not_mutual", cluster.name, problem, remedy=f"{remedy}; {COMMANDS_WITHOUT_MUTUAL_TLS}")


def access_refusal(state: ClusterState, planned: Plan, *, replaces_data: bool = False) -> Refusal | None:
    """Return a refusal if etcd denies the controller access that the plan needs; otherwise None.

    Args:
        state: the cluster's state.
        planned: the plan. If the denial hides a quorum, the planner has assumed that the cluster is down.
        replaces_data: whether the plan may replace the data of all members.
    """
    if refusal := denial_hiding_quorum(state):
        # Members with expired certificates deny every client. Their renewal has its own guard, `may_serve_refusals`.
        begins_to_replace = replaces_data and not interrupted_hosts(state)
        # In a cluster that nornir-etcd built, a port without TLS means another tool's etcd or an edited file. The plan
        # already deals with that cause.
        is_planned_for = refusal.is_about_tls if state.cluster.managed else refusal.cause == "tls"
        return refusal.fault.refusal("etcd.denied", state.name) if not is_planned_for or begins_to_replace else None
    refusal = state.user_refusal
    if refusal and state.member_list is not None and any(_needs_root(step.action) for step in planned.steps):
        return refusal.fault.refusal("etcd.denied", state.name)
    return None


def restore_access_refusal(state: ClusterState, planned: Plan) -> Refusal | None:
    """Return the refusal if etcd denies the controller access, unless the restore gives it the hosts' CA first."""
    gets_ca = any(step.action is Action.ADOPT_CA for step in planned.steps)
    if gets_ca or (planned.refusals and hosts_with_other_ca(state)):
        return None
    return access_refusal(state, planned, replaces_data=True)


def _needs_root(action: Action) -> bool:
    """Whether etcd requires the role root for an action.

    Without this check, a repair would be denied only after it had set the member's data aside.
    """
    return action.touches == "membership" or action in {Action.SAVE_BACKUP, Action.DEFRAGMENT, Action.ENABLE_DOWNGRADE}
