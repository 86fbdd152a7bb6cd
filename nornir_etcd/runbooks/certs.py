"""`certs`: issue certificates and install them."""

from typing import TYPE_CHECKING

from nornir_etcd.runbooks.arguments import (
    Batch,
    Canary,
    DryRun,
    EventListener,
    Hosts,
    MaxFailures,
    OnExecutor,
    Overrides,
    Results,
    runbook,
)

if TYPE_CHECKING:
    from nornir.core import Nornir

    from nornir_etcd.report.model import Report


@runbook
def certs(
    nr: "Nornir",
    *,
    hosts: Hosts = None,
    overrides: Overrides = None,
    dry_run: DryRun = None,
    canary: Canary = 0,
    batch: Batch = 0,
    max_failures: MaxFailures = 0,
    executor: OnExecutor = None,
    results: Results = None,
    events: EventListener = None,
) -> "Report":
    """Issue missing and expiring certificates and install them on the hosts. No member is restarted."""
    from nornir_etcd.checks.certificates import authorities, served
    from nornir_etcd.run.all_clusters import run_clusters
    from nornir_etcd.run.fleet import Fleet
    from nornir_etcd.run.runbook import Options, Runbook

    issue = Runbook("certs", frozenset({"certificates"}), (served.check, authorities.check), deep=False)
    fleet = Fleet(executor, results, canary, batch, max_failures)
    return run_clusters(issue, nr, Options(hosts, overrides, dry_run, events), fleet)
