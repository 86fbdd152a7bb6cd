"""`nightly`: all regular work in one run, for a timer."""

import sys
from collections.abc import Sequence
from typing import TYPE_CHECKING, Annotated

from nornir_etcd.runbooks.arguments import DryRun, EventListener, Hosts, OnExecutor, Option, Overrides, Results, runbook
from nornir_etcd.runbooks.maintain import AcceptPause, AcceptRestart

if TYPE_CHECKING:
    from nornir.core import Nornir

    from nornir_etcd.report.model import Report


@runbook
def nightly(
    nr: "Nornir",
    *,
    hosts: Hosts = None,
    overrides: Overrides = None,
    dry_run: DryRun = None,
    without: Annotated[
        str | Sequence[str] | None,
        Option("Leave out backup, prove, maintain, renew or verify. Repeatable.", "PART", kind=list[str] | None),
    ] = None,
    accept_downtime: AcceptPause = False,
    accept_restart: AcceptRestart = False,
    executor: OnExecutor = None,
    results: Results = None,
    events: EventListener = None,
) -> "Report":
    """Back up, prove the backup, maintain, renew certificates and verify, with one report.

    A cluster that is not well, or whose backup has failed, is not changed, except to repair a full database and to
    renew certificates that are about to expire. All clusters get their turn, whatever happens in the others.
    """
    from nornir_etcd.checks import SUBJECTS
    from nornir_etcd.run.all_clusters import run_clusters
    from nornir_etcd.run.fleet import Fleet
    from nornir_etcd.run.nightly import changes_of, parts_without, run_night
    from nornir_etcd.run.runbook import Options, Runbook

    parts = parts_without(without or ())
    options = Options(hosts, overrides, dry_run, events, accept_downtime=accept_downtime, parts=parts)
    options = options._replace(accept_restart=accept_restart)
    night = Runbook("nightly", changes_of(parts), SUBJECTS, sequence=run_night)
    return run_clusters(night, nr, options, Fleet(executor, results, max_failures=sys.maxsize))
