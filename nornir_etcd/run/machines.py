"""Clusters that share machines: which ones do, and where their leaders should be."""

from collections import Counter
from collections.abc import Sequence

from nornir.core import Nornir
from nornir.core.inventory import Inventory

from nornir_etcd.context.threads import ThreadPool
from nornir_etcd.model.cluster import Cluster
from nornir_etcd.model.state import ClusterState, cluster_state
from nornir_etcd.observe.cluster import observe
from nornir_etcd.plan.members.leaders import spread
from nornir_etcd.run.isolation import isolated
from nornir_etcd.ssh.options import merged_options

Machine = tuple[str, int]
"""Hosts of an inventory are the same machine if they have the same address and port for SSH."""
AT_ONCE = 16
"""Clusters that are observed at the same time."""
SPREAD = "spreads the leaders of the clusters on these hosts"


def shared_machines(inventory: Inventory, clusters: Sequence[Cluster]) -> dict[str, frozenset[Machine]]:
    """Return the machines of each cluster that also have a member of another one, by the cluster's name."""
    machines = {cluster.name: {machine_of(inventory, host.name) for host in cluster.hosts} for cluster in clusters}
    count = Counter(machine for own in machines.values() for machine in own)
    return {name: frozenset(machine for machine in own if count[machine] > 1) for name, own in machines.items()}


def machine_of(inventory: Inventory, host: str) -> Machine:
    """Return the machine of an inventory's host."""
    login = merged_options(inventory.hosts[host])
    return (login.hostname or host).lower(), login.port or 22


def spread_leaders(
    nr: Nornir, inventory: Inventory, clusters: Sequence[Cluster], scope: frozenset[str]
) -> dict[str, str]:
    """Return the hosts that should lead the selected clusters that share machines, each with the reason.

    Their neighbours are observed too, and keep their leaders. Nothing is observed if no machine is shared.

    Args:
        nr: Nornir.
        inventory: the whole inventory.
        clusters: all its clusters.
        scope: the hosts that may change.
    """
    shared = shared_machines(inventory, clusters)
    selected = [cluster for cluster in clusters if any(member.name in scope for member in cluster.members)]
    machines = frozenset[Machine]().union(*(shared[cluster.name] for cluster in selected))

    def observed(cluster: Cluster) -> ClusterState:
        with isolated(nr, [inventory.hosts[member.name] for member in cluster.members]) as limited:
            return cluster_state(cluster, observe(limited, cluster))

    with ThreadPool(max_workers=AT_ONCE, thread_name_prefix="leaders") as pool:
        states = list(pool.map(observed, (cluster for cluster in clusters if shared[cluster.name] & machines)))
    candidates = {state.leader: _candidates(state, scope) for state in states if state.leader}
    hosts = (member.name for state in states for member in state.members)
    leaders = spread(candidates, {host: machine_of(inventory, host) for host in hosts})
    return {host: SPREAD for host, first in zip(leaders, candidates, strict=True) if candidates[first]}


def _candidates(state: ClusterState, scope: frozenset[str]) -> list[str]:
    """Return the hosts to which the leadership may move: none unless all are selected and healthy."""
    hosts = [member.name for member in state.members]
    return hosts if set(hosts) <= scope & state.healthy else []
