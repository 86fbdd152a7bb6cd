"""`members status`: compare the members with the inventory."""

from typing import TYPE_CHECKING

from nornir_etcd.runbooks.arguments import EventListener, Hosts, OnExecutor, Overrides, Results, runbook

if TYPE_CHECKING:
    from nornir.core import Nornir

    from nornir_etcd.report.model import Report


@runbook
def members_status(
    nr: "Nornir",
    *,
    hosts: Hosts = None,
    overrides: Overrides = None,
    executor: OnExecutor = None,
    results: Results = None,
    events: EventListener = None,
) -> "Report":
    """Compare the current members with the inventory. Changes nothing."""
    from nornir_etcd.checks.members import membership
    from nornir_etcd.plan.apiserver.endpoints import apiserver_lines
    from nornir_etcd.plan.members.planner import member_lines
    from nornir_etcd.run.all_clusters import run_clusters
    from nornir_etcd.run.fleet import Fleet
    from nornir_etcd.run.runbook import Options, Runbook

    status = Runbook(
        "members status", frozenset(), (membership.check,), unlisted=True, notes=(apiserver_lines, member_lines)
    )
    return run_clusters(status, nr, Options(hosts, overrides, events=events), Fleet(executor, results))
