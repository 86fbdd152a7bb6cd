"""`members plan`: show what `members apply` would do."""

from typing import TYPE_CHECKING

from nornir_etcd.runbooks.arguments import EventListener, Hosts, OnExecutor, Overrides, Results, runbook

if TYPE_CHECKING:
    from nornir.core import Nornir

    from nornir_etcd.report.model import Report


@runbook
def members_plan(
    nr: "Nornir",
    *,
    hosts: Hosts = None,
    overrides: Overrides = None,
    executor: OnExecutor = None,
    results: Results = None,
    events: EventListener = None,
) -> "Report":
    """Show the steps that `members apply` would take. Changes nothing.

    Simulates the whole sequence and shows for each step how many more members may fail. Steps that would lose the
    quorum are refused.
    """
    from nornir_etcd.plan.apiserver.endpoints import apiserver_lines
    from nornir_etcd.plan.certificates.existing import inventory_lines
    from nornir_etcd.run.all_clusters import run_clusters
    from nornir_etcd.run.fleet import Fleet
    from nornir_etcd.run.runbook import Options, Runbook

    plan = Runbook(
        "members plan", frozenset({"members"}), checks=(), unlisted=True, notes=(apiserver_lines, inventory_lines)
    )
    return run_clusters(plan, nr, Options(hosts, overrides, dry_run=True, events=events), Fleet(executor, results))
