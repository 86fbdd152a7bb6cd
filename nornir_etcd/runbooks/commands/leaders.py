"""Reads where the leaders of clusters that share machines should be."""

from collections.abc import Sequence

from nornir.core import Nornir
from nornir.core.inventory import Inventory

from nornir_etcd.engine.isolation import isolated
from nornir_etcd.engine.machines import AT_ONCE, Machine, machine_of, shared_machines
from nornir_etcd.model.cluster import Cluster
from nornir_etcd.model.state import ClusterState, cluster_state
from nornir_etcd.observe.cluster import observe
from nornir_etcd.plan.members.leaders import Leaders, spread
from nornir_etcd.util.threads import ThreadPool

SPREAD = "spreads the leaders of the clusters on these hosts"


def spread_leaders(
    nr: Nornir, inventory: Inventory, clusters: Sequence[Cluster], scope: frozenset[str]
) -> dict[str, Leaders]:
    """Return who should lead each selected cluster that shares machines, by its name.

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
    chosen = dict(zip(candidates, leaders, strict=True))
    movable = [(state.name, chosen[state.leader]) for state in states if state.leader and candidates[state.leader]]
    return {name: Leaders({host: SPREAD}) for name, host in movable}


def _candidates(state: ClusterState, scope: frozenset[str]) -> list[str]:
    """Return the hosts to which the leadership may move: none unless all are selected and healthy."""
    hosts = [member.name for member in state.members]
    return hosts if set(hosts) <= scope & state.healthy else []
