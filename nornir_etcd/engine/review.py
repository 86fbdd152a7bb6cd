"""Holds a run to a plan that was reviewed: the saved report of a dry run.

The run first makes a dry run of its own on all clusters, and begins only if that has the same changes. The cluster may
still change before it is locked, so each command compares its first plan under the locks too.
"""

from collections.abc import Iterable, Mapping, Sequence

from nornir_etcd.engine.one_cluster import unfinished_report
from nornir_etcd.model.cluster import Cluster
from nornir_etcd.report.changes import Change, changes_in
from nornir_etcd.report.model import ClusterReport, Outcome
from nornir_etcd.report.refusal import refusal_fields
from nornir_etcd.report.reviewed_plan import review_refusals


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
