"""`move-leader`: choose the leader of a cluster, or spread the leaders of several."""

from typing import TYPE_CHECKING, Annotated

from nornir_etcd.exceptions import InventoryError, argument
from nornir_etcd.runbooks.arguments import DryRun, EventListener, Hosts, Option, Overrides
from nornir_etcd.runbooks.calling import command

if TYPE_CHECKING:
    from nornir.core import Nornir
    from nornir.core.inventory import Host

    from nornir_etcd.engine.command import Command


@command
def move_leader(
    nr: "Nornir",
    *,
    leader: Annotated[
        "str | Host | None", Option("Make this host's member the leader of its cluster.", "HOST", "--to", str | None)
    ] = None,
    hosts: Hosts = None,
    overrides: Overrides = None,
    dry_run: DryRun = None,
    events: EventListener = None,
) -> "Command":
    """Make another member the leader, without an election.

    Without --to, spreads the leaders of clusters that share hosts over these hosts.
    """
    from nornir_etcd.engine.command import Command, Locks
    from nornir_etcd.engine.inventory import check_selection, host_names, whole_inventory
    from nornir_etcd.engine.preflight import Preflight
    from nornir_etcd.plan import guards
    from nornir_etcd.plan.members.leaders import Leaders, plan_leader
    from nornir_etcd.plan.planner import Planner
    from nornir_etcd.runbooks.commands.leaders import spread_leaders

    spreading = Command(
        "move-leader",
        surveys=spread_leaders,
        deep="never",
        plans=Planner(plan_leader, refuses=(guards.other_etcd, *guards.UNCLEAR_CLUSTER), needs_hosts=False),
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
