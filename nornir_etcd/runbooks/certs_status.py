"""`certs status`: show all certificates."""

from typing import TYPE_CHECKING

from nornir_etcd.runbooks.arguments import EventListener, Hosts, OnExecutor, Overrides, Results, runbook

if TYPE_CHECKING:
    from nornir.core import Nornir

    from nornir_etcd.report.model import Report


@runbook
def certs_status(
    nr: "Nornir",
    *,
    hosts: Hosts = None,
    overrides: Overrides = None,
    executor: OnExecutor = None,
    results: Results = None,
    events: EventListener = None,
) -> "Report":
    """Show all certificates of the members and of this machine, and any problems. Changes nothing."""
    from nornir_etcd.checks.certificates import authorities, served, transport
    from nornir_etcd.run.all_clusters import run_clusters
    from nornir_etcd.run.fleet import Fleet
    from nornir_etcd.run.runbook import Options, Runbook

    status = Runbook("certs status", frozenset(), (transport.check, served.check, authorities.check), deep=False)
    return run_clusters(status, nr, Options(hosts, overrides, events=events), Fleet(executor, results))
