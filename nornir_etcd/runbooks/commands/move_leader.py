"""Describes `move-leader` to the engine, and chooses the leaders of clusters that share machines."""

from collections.abc import Sequence

from nornir.core import Nornir
from nornir.core.inventory import Host, Inventory

from nornir_etcd.engine.command import Command, Locks
from nornir_etcd.engine.inventory import check_selection, host_names, whole_inventory
from nornir_etcd.engine.isolation import isolated_nornir
from nornir_etcd.engine.machines import MAX_PARALLEL_CLUSTERS, Machine, machine_of, shared_machines
from nornir_etcd.engine.preflight import Preflight
from nornir_etcd.exceptions import InventoryError, argument
from nornir_etcd.model.cluster import Cluster
from nornir_etcd.model.facts import Fact
from nornir_etcd.model.state import ClusterState, cluster_state
from nornir_etcd.model.unfinished import ROLLOUTS, SHORT_STOPS
from nornir_etcd.observe.cluster import observe
from nornir_etcd.plan import guards
from nornir_etcd.plan.member_data import suspects
from nornir_etcd.plan.members.leaders import Leaders, balance_leaders, plan_leader
from nornir_etcd.plan.planner import Planner
from nornir_etcd.util.threads import ThreadPool

SPREAD = "spreads the leaders of the clusters on these hosts"


def move_leader_command(*, nr: Nornir, leader: str | Host | None, hosts: object) -> Command:
    """Return the `Command` that describes `move-leader` with these arguments."""
    spreading = Command(
        surveys=choose_leaders,
        plans=Planner(
            plan_leader,
            needs=Fact.PEERS | Fact.SPACE | Fact.TOOLS,
            independent_of=SHORT_STOPS | ROLLOUTS,
            refuses=(guards.other_etcd, *guards.UNCLEAR_CLUSTER),
            needs_hosts=False,
        ),
        preflight=Preflight(without_tls=None),
        locks=Locks(),
    )
    if leader is None:
        return spreading
    names = host_names(leader, "leader")
    if hosts is not None or len(names) != 1:
        raise InventoryError(f"{argument('leader')}: expected one host, and no other selection: it selects its cluster")
    check_selection(whole_inventory(nr), names, "leader")
    return spreading._replace(implies={"hosts": names}, inputs=(Leaders({names[0]: "as requested"}),), surveys=None)


def choose_leaders(
    nr: Nornir, inventory: Inventory, clusters: Sequence[Cluster], scope: frozenset[str]
) -> dict[str, Leaders]:
    """Choose a leader for each selected cluster that shares machines, and return the choices by cluster name.

    Unselected clusters on these machines are observed too, but keep their leaders. Nothing is observed if no machine is
    shared.

    Args:
        nr: Nornir.
        inventory: the whole inventory.
        clusters: all clusters of the inventory.
        scope: the hosts that may change.
    """
    shared = shared_machines(inventory, clusters)
    selected = [cluster for cluster in clusters if any(member.name in scope for member in cluster.members)]
    machines = frozenset[Machine]().union(*(shared[cluster.name] for cluster in selected))

    def observe_state(cluster: Cluster) -> ClusterState:
        with isolated_nornir(nr, [inventory.hosts[member.name] for member in cluster.members]) as limited:
            return cluster_state(cluster, observe(limited, cluster, Fact.NONE))

    with ThreadPool(max_workers=MAX_PARALLEL_CLUSTERS, thread_name_prefix="leaders") as pool:
        states = list(pool.map(observe_state, (cluster for cluster in clusters if shared[cluster.name] & machines)))
    candidates = {state.leader: _candidates(state, scope) for state in states if state.leader}
    hosts = (member.name for state in states for member in state.members)
    leaders = balance_leaders(candidates, {host: machine_of(inventory, host) for host in hosts})
    chosen = dict(zip(candidates, leaders, strict=True))
    movable = [(state.name, chosen[state.leader]) for state in states if state.leader and candidates[state.leader]]
    return {name: Leaders({host: SPREAD}) for name, host in movable}


def _candidates(state: ClusterState, scope: frozenset[str]) -> list[str]:
    """Return the hosts that may become the leader. The list is empty unless all are selected, healthy and agree."""
    hosts = [member.name for member in state.members]
    return hosts if set(hosts) <= scope & state.healthy and not suspects(state) else []
