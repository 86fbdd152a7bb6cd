"""Combines the results of plain `nr.run` calls into one report."""

from collections.abc import Iterable, Iterator, Sequence
from datetime import UTC, datetime

from nornir.core import Nornir
from nornir.core.task import AggregatedResult

from nornir_etcd.engine.context import tool_and_version
from nornir_etcd.engine.groups import member_group
from nornir_etcd.engine.inventory import clusters_in, whole_inventory
from nornir_etcd.engine.one_cluster import unfinished_report
from nornir_etcd.exceptions import InventoryError
from nornir_etcd.model.cluster import Cluster
from nornir_etcd.report.model import TASK, ClusterReport, Outcome, Report
from nornir_etcd.report.parts import merge_runbook_reports, outcome_of_tasks
from nornir_etcd.runbooks.custom.session import planned_step
from nornir_etcd.runbooks.custom.tasks import TaskCall, with_results


def combine_results(
    nr: Nornir, results: AggregatedResult | Iterable[AggregatedResult], *, name: str = "tasks"
) -> Report:
    """Combine the results of your calls of `nr.run` into one report. No host is contacted.

    Each task on each host is a step. The members and the findings are those of the tasks whose names begin with
    `check_`, as far as no later task has changed a host.

    Args:
        nr: Nornir with the inventory, with which the tasks have run.
        results: what `nr.run` has returned, in the order of the calls.
        name: the runbook's name in the report.

    Raises:
        InventoryError: the inventory has problems, or a task has run on a host that is in no cluster.
    """
    results = [results] if isinstance(results, AggregatedResult) else list(results)
    clusters, warnings = clusters_in(whole_inventory(nr))
    names = {host for result in results for host in result}
    if strangers := sorted(names.difference(host.name for cluster in clusters for host in cluster.hosts)):
        remedy = f'run the tasks with nr.filter(F(has_parent_group="{member_group(nr.inventory)}"))'
        raise InventoryError(f"{strangers[0]}: a report only has the hosts of etcd's clusters; {remedy}")
    selected = [cluster for cluster in clusters if any(host.name in names for host in cluster.hosts)]
    dry_run = bool(nr.data.dry_run)
    reports = [_cluster_report(cluster, results, dry_run=dry_run) for cluster in selected]
    now = datetime.now(tz=UTC)
    return Report(
        tool=tool_and_version(),
        runbook=name,
        dry_run=dry_run,
        started_at=now,  # Nornir's results have no times.
        finished_at=now,
        warnings=list(warnings),
        clusters=reports,
    )


def _cluster_report(cluster: Cluster, results: Sequence[AggregatedResult], *, dry_run: bool) -> ClusterReport:
    parts = [unfinished_report(cluster, "", Outcome.CHECKED)]  # It has the members until a task has read them.
    step_ids: set[str] = set()
    for result in results:
        for part in _parts(cluster, result, step_ids, dry_run=dry_run):
            if part.changed:
                outdated: dict[str, list[object]] = {"members": [], "findings": [], "hidden": []}
                parts[1:] = [earlier.model_copy(update=outdated) for earlier in parts[1:]]
            parts.append(part)
    return merge_runbook_reports(parts, [], reads_only=False)


def _parts(cluster: Cluster, result: AggregatedResult, step_ids: set[str], *, dry_run: bool) -> Iterator[ClusterReport]:
    """Yield the steps of one `nr.run` on a cluster's hosts, and the reports of the tasks that have checked it."""
    by_host = {host.name: result[host.name] for host in cluster.hosts if host.name in result}
    call = TaskCall(task=repr, arguments={}, name=result.name)  # Results only have the name of their task.
    steps = [
        with_results(planned_step(host, TASK, call.short_name, call.short_name, step_ids), call, multi, is_dry=dry_run)
        for host, multi in by_host.items()
        if not hasattr(multi[0], "cluster_report")
    ]
    yield ClusterReport(name=cluster.name, outcome=outcome_of_tasks(steps), members=[], plan=steps)
    reports = (getattr(part, "cluster_report", None) for multi in by_host.values() for part in multi)
    yield from {id(report): report for report in reports if report}.values()
