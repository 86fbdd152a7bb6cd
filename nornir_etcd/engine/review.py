"""Holds a run to a plan that was reviewed: the saved report of a dry run.

The run first makes a dry run of its own on all clusters, and begins only if that has the same changes. The cluster may
still change before it is locked, so each command compares its first plan under the locks too.
"""

from collections.abc import Collection, Iterable, Mapping, Sequence
from pathlib import Path

from nornir_etcd.engine.one_cluster import unfinished_report
from nornir_etcd.exceptions import InventoryError, argument
from nornir_etcd.model.cluster import Cluster
from nornir_etcd.model.refusal import Refusal
from nornir_etcd.report.changes import Change, changes_in, differences
from nornir_etcd.report.model import ClusterReport, Outcome, Report
from nornir_etcd.report.refusal import refusal_fields
from nornir_etcd.report.saved import read_report

_APPLIED_BY = {"members plan": "members apply"}


def reviewed_changes(
    plan: Report | str | Path, command: str, selected: Collection[str]
) -> dict[str, frozenset[Change]]:
    """Return the changes of a reviewed plan for each selected cluster, by its name.

    Raises:
        InventoryError: this is not the plan of that command for these clusters.
    """
    option = argument("plan")
    try:
        report = plan if isinstance(plan, Report) else read_report(Path(plan).expanduser(), lambda _: None)
    except InventoryError as error:
        raise InventoryError(f"{option}: {error}") from error
    if not report.dry_run or _APPLIED_BY.get(report.runbook, report.runbook) != command:
        found = f"{'a dry run' if report.dry_run else 'a run'} of {report.runbook}"
        raise InventoryError(f"{option}: expected the report of a dry run of {command}, found {found}")
    if stopped := [cluster.name for cluster in report.clusters if cluster.stopped]:
        raise InventoryError(f"{option}: its dry run has failed or was refused for {stopped[0]}; make a new plan")
    changes = {cluster.name: changes_in(cluster.plan) for cluster in report.clusters}
    if missing := [name for name in changes if changes[name] and name not in selected]:
        raise InventoryError(f"{option}: it changes {missing[0]}, which is not selected; select the same hosts")
    return {name: changes.get(name, frozenset()) for name in selected}


def review_refusals(cluster: str, reviewed: Iterable[Change], present: Iterable[Change]) -> tuple[Refusal, ...]:
    """Return a refusal for each difference between the reviewed changes and those that would be made now."""
    remedy = f"make a new plan with {argument('dry_run', '=True')}, and review it"
    problems = differences(frozenset(reviewed), frozenset(present))
    return tuple(
        Refusal("plan.differs", cluster, problem, remedy=remedy if problem is problems[-1] else "")
        for problem in problems
    )


def reports_if_different(
    clusters: Sequence[Cluster], reviewed: Mapping[str, frozenset[Change]], dry_run: Iterable[ClusterReport]
) -> list[ClusterReport]:
    """Return the reports of a run that must not begin, because its own dry run differs; none if it may begin."""
    stopped = {}
    for report in dry_run:
        if report.stopped:
            stopped[report.name] = report.model_copy(update={"plan": []})
        elif refusals := review_refusals(report.name, reviewed[report.name], changes_in(report.plan)):
            fields: dict[str, object] = {"outcome": Outcome.REFUSED, "plan": [], "notes": [], "objects": None}
            stopped[report.name] = report.model_copy(update=fields | refusal_fields(refusals, report.name))
    if not stopped:
        return []
    reason = f"not started, because the plan does not hold for {min(stopped)}"
    return [stopped.get(cluster.name) or unfinished_report(cluster, reason, Outcome.SKIPPED) for cluster in clusters]
