"""`usage`: show what fills the database. Changes nothing."""

from typing import TYPE_CHECKING

from nornir_etcd.runbooks.arguments import EventListener, Hosts, Overrides, runbook

if TYPE_CHECKING:
    from nornir.core import Nornir

    from nornir_etcd.report.model import Report


@runbook
def usage(nr: "Nornir", *, hosts: Hosts = None, overrides: Overrides = None, events: EventListener = None) -> "Report":
    """Show what fills the database. Changes nothing."""
    from nornir_etcd.run.all_clusters import run_clusters
    from nornir_etcd.run.runbook import Options, Runbook

    options = Options(hosts, overrides, events=events, usage=True)
    return run_clusters(Runbook("usage", frozenset(), checks=(), deep=False), nr, options)
