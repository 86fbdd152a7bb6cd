"""`move-leader`: choose the leader of a cluster, or spread the leaders of several."""

from typing import TYPE_CHECKING, Annotated

from nornir_etcd.engine.options import RunOptions
from nornir_etcd.runbooks.arguments import DryRun, EventListener, Hosts, Option, Overrides
from nornir_etcd.runbooks.calling import builtin_command, run

if TYPE_CHECKING:
    from nornir.core import Nornir
    from nornir.core.inventory import Host

    from nornir_etcd.report.model import Report


@builtin_command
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
    """Make another member the leader, without an election.

    Without --to, spreads the leaders of clusters that share hosts over these hosts.
    """
    from nornir_etcd.runbooks.commands.move_leader import move_leader_command  # noqa: PLC0415 - loads Nornir

    command = move_leader_command(nr=nr, leader=leader, hosts=hosts)
    options = RunOptions(hosts=hosts, overrides=overrides, dry_run=dry_run, events=events)
    return run(command, nr, options)
