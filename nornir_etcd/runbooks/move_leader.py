"""`move-leader`: choose the leader of a cluster, or spread the leaders of several."""

from typing import TYPE_CHECKING, Annotated

from nornir_etcd.exceptions import InventoryError, argument
from nornir_etcd.runbooks.arguments import DryRun, EventListener, Hosts, Option, Overrides, runbook

if TYPE_CHECKING:
    from nornir.core import Nornir
    from nornir.core.inventory import Host

    from nornir_etcd.report.model import Report


@runbook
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
) -> "Report":
    """Make a member the leader of its cluster, without an election.

    Without a host, the leaders of clusters that share hosts are spread over them.
    """
    from nornir_etcd.run.all_clusters import run_clusters
    from nornir_etcd.run.inventory import check_selection, host_names, whole_inventory
    from nornir_etcd.run.runbook import Options, Runbook

    options = Options(hosts, overrides, dry_run, events)
    if leader is not None:
        names = host_names(leader, "leader")
        if hosts is not None or len(names) != 1:
            raise InventoryError(
                f"{argument('leader')}: expected one host, and no other selection: it selects its cluster"
            )
        check_selection(whole_inventory(nr), names, "leader")
        options = options._replace(hosts=names, leaders={names[0]: "as requested"})
    return run_clusters(Runbook("move-leader", frozenset({"leader"}), checks=(), deep=False), nr, options)
