"""`maintain`: compact, defragment, disarm the NOSPACE alarm and spread leaders, whichever is due."""

from typing import TYPE_CHECKING, Annotated

from nornir_etcd.runbooks.arguments import (
    SCHEDULER_OPTIONS,
    Batch,
    Builtin,
    Canary,
    DryRun,
    EventListener,
    Hosts,
    MaxFailures,
    OnExecutor,
    Option,
    Overrides,
    Results,
    ReviewedPlan,
)
from nornir_etcd.runbooks.calling import builtin_command, run

if TYPE_CHECKING:
    from nornir.core import Nornir

    from nornir_etcd.report.model import Report

AcceptPause = Annotated[bool, Option("Allow pausing a cluster of one or two members, or the last API server.")]
AcceptRestart = Annotated[bool, Option("Allow restarting older etcd releases to defragment them, even if not full.")]


@builtin_command("maintain", extra_options=SCHEDULER_OPTIONS, files={"maintain.py": "maintain"})
def maintain(
    nr: "Nornir",
    *,
    hosts: Hosts = None,
    overrides: Overrides = None,
    dry_run: DryRun = None,
    plan: ReviewedPlan = None,
    accept_downtime: AcceptPause = False,
    accept_restart: AcceptRestart = False,
    builtin: Builtin = False,
    canary: Canary = 0,
    batch: Batch = 0,
    max_failures: MaxFailures = 0,
    executor: OnExecutor = None,
    results: Results = None,
    events: EventListener = None,
) -> "Report":
    """Defragment, compact, and repair a full database.

    Does only what is due. Members with much free space in their database are defragmented one at a time, the leader
    last, and only while all are healthy. A member does not answer while it is defragmented. If the alarm NOSPACE is
    raised, saves a backup, drops all old revisions, defragments every member and disarms the alarm. No current key is
    lost. If clusters share hosts, spreads their leaders over them. To continue an interrupted run, run the same command
    again.

    Members older than 3.4.38, 3.5.23 or 3.6.5 must be stopped to be defragmented. Below 95 % of the quota, that
    requires --accept-restart.
    """
    return run(maintain, locals())
