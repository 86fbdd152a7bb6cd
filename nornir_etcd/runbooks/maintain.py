"""`maintain`: compact, defragment, end the alarm NOSPACE and spread leaders, if that is due."""

from typing import TYPE_CHECKING, Annotated

from nornir_etcd.runbooks.arguments import (
    Batch,
    Canary,
    DryRun,
    EventListener,
    Hosts,
    MaxFailures,
    OnExecutor,
    Option,
    Overrides,
    Results,
    runbook,
)

if TYPE_CHECKING:
    from nornir.core import Nornir

    from nornir_etcd.report.model import Report

AcceptPause = Annotated[bool, Option("Allow defragmenting in a cluster of one or two members.")]
AcceptRestart = Annotated[bool, Option("Restart members of older releases to free space, not only if they are full.")]


@runbook
def maintain(
    nr: "Nornir",
    *,
    hosts: Hosts = None,
    overrides: Overrides = None,
    dry_run: DryRun = None,
    accept_downtime: AcceptPause = False,
    accept_restart: AcceptRestart = False,
    canary: Canary = 0,
    batch: Batch = 0,
    max_failures: MaxFailures = 0,
    executor: OnExecutor = None,
    results: Results = None,
    events: EventListener = None,
) -> "Report":
    """Defragment, compact, repair a full database and spread leaders, if that is due.

    Members with much free space in their database are defragmented one at a time, the leader last, and only while all
    are healthy. Each pauses meanwhile. Under the alarm NOSPACE, it saves a backup, drops all former revisions,
    defragments every member and disarms the alarm. No present key is lost. To continue an interrupted run, run the same
    command again.

    Releases before 3.4.38, 3.5.23 and 3.6.5 are stopped for it. Without the alarm, that needs `accept_restart`.
    """
    from nornir_etcd.checks.data import database
    from nornir_etcd.checks.members import consensus, data, reachability
    from nornir_etcd.run.all_clusters import run_clusters
    from nornir_etcd.run.fleet import Fleet
    from nornir_etcd.run.maintenance import run_maintenance
    from nornir_etcd.run.runbook import Options, Runbook

    checks = (reachability.check, data.check, database.check, consensus.check)
    options = Options(hosts, overrides, dry_run, events, accept_downtime=accept_downtime)
    options = options._replace(accept_restart=accept_restart)
    fleet = Fleet(executor, results, canary, batch, max_failures)
    maintenance = Runbook("maintain", frozenset({"space", "leader"}), checks, sequence=run_maintenance)
    return run_clusters(maintenance, nr, options, fleet)
