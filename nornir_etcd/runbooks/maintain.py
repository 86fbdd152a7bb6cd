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
)
from nornir_etcd.runbooks.calling import command

if TYPE_CHECKING:
    from nornir.core import Nornir

    from nornir_etcd.engine.command import Command

AcceptPause = Annotated[bool, Option("Allow defragmenting in a cluster of one or two members.")]
AcceptRestart = Annotated[bool, Option("Allow restarting older etcd releases to defragment them, even if not full.")]


@command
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
) -> "Command":
    """Defragment, compact, and repair a full database.

    Does only what is due. Members with much free space in their database are defragmented one at a time, the leader
    last, and only while all are healthy. A member does not answer while it is defragmented. If the alarm NOSPACE is
    raised, saves a backup, drops all old revisions, defragments every member and disarms the alarm. No current key is
    lost. If clusters share hosts, spreads their leaders over them. To continue an interrupted run, run the same command
    again.

    Members older than 3.4.38, 3.5.23 or 3.6.5 must be stopped to be defragmented. Without the alarm, that requires
    --accept-restart.
    """
    from nornir_etcd.checks.data import database
    from nornir_etcd.checks.members import consensus, data, reachability
    from nornir_etcd.engine.command import Command, Locks
    from nornir_etcd.engine.preflight import Preflight
    from nornir_etcd.plan import guards
    from nornir_etcd.plan.data.maintenance import Maintenance, plan_maintenance
    from nornir_etcd.plan.planner import Planner
    from nornir_etcd.runbooks.commands.leaders import spread_leaders
    from nornir_etcd.runbooks.commands.maintenance import (
        accepts_writes,
        how_members_start,
        run_maintenance,
        who_compacts,
    )
    from nornir_etcd.runbooks.commands.other_tools import backups_of_others

    return Command(
        "maintain",
        inputs=(Maintenance(accept_restart),),
        surveys=spread_leaders,
        deep="always",
        reads=(who_compacts, backups_of_others, how_members_start),
        plans=Planner(plan_maintenance, refuses=(guards.other_etcd, *guards.UNCLEAR_CLUSTER), needs_hosts=False),
        preflight=Preflight(without_tls=None),
        locks=Locks(etcd=accepts_writes),
        checks=(reachability.check, data.check, database.check, consensus.check),
        sequence=run_maintenance,
    )
