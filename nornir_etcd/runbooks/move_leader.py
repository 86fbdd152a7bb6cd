"""`move-leader`: choose the leader of a cluster, or spread the leaders of several."""

from typing import TYPE_CHECKING, Annotated

from nornir_etcd.runbooks.arguments import DryRun, EventListener, Hosts, Option, Overrides, ReviewedPlan
from nornir_etcd.runbooks.calling import builtin_command, run

if TYPE_CHECKING:
    from nornir.core import Nornir
    from nornir.core.inventory import Host

    from nornir_etcd.report.model import Report


@builtin_command("move-leader")
def move_leader(
    nr: "Nornir",
    *,
    leader: Annotated[
        "str | Host | None", Option("Make this host's member the leader of its cluster.", "HOST", "--to", str | None)
    ] = None,
    hosts: Hosts = None,
    overrides: Overrides = None,
    dry_run: DryRun = None,
    plan: ReviewedPlan = None,
    events: EventListener = None,
) -> "Report":
    """Make another member the leader, without an election.

    Without --to, spreads the leaders of clusters that share hosts over these hosts.
    """
    return run(move_leader, locals())
