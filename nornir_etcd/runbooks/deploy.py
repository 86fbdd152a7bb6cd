"""`deploy`: create clusters, and change what differs from the inventory."""

from typing import TYPE_CHECKING

from nornir_etcd.runbooks.arguments import (
    AcceptDowntime,
    AcceptNoMargin,
    DryRun,
    EventListener,
    Hosts,
    Offer,
    Overrides,
    runbook,
)

if TYPE_CHECKING:
    from nornir.core import Nornir

    from nornir_etcd.report.model import Report


@runbook
def deploy(
    nr: "Nornir",
    *,
    hosts: Hosts = None,
    overrides: Overrides = None,
    dry_run: DryRun = None,
    accept_downtime: AcceptDowntime = False,
    accept_no_margin: AcceptNoMargin = False,
    offer: Offer = None,
    events: EventListener = None,
) -> "Report":
    """Create or update etcd clusters to match the inventory.

    Creates a cluster on empty hosts. In a running cluster, changes only what differs, one member at a time and the
    leader last, and adds new hosts one by one. Refuses to remove or replace members (use `members apply`) and to change
    the version (use `upgrade`).
    """
    from nornir_etcd.checks import SUBJECTS
    from nornir_etcd.plan.apiserver.endpoints import apiserver_lines
    from nornir_etcd.plan.desired import Difference
    from nornir_etcd.run.all_clusters import run_clusters
    from nornir_etcd.run.runbook import ROUNDS, Confirmations, Options, Runbook

    changes = frozenset[Difference]({"certificates", "manifests"})
    confirmed = Confirmations(accept_no_margin, offer=offer)
    options = Options(hosts, overrides, dry_run, events, accept_downtime=accept_downtime, confirmations=confirmed)
    return run_clusters(Runbook("deploy", changes, SUBJECTS, ROUNDS, notes=(apiserver_lines,)), nr, options)
