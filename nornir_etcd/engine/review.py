"""Holds a run to a plan that was reviewed: the saved report of a dry run.

The run first makes a dry run of its own on all clusters, and begins only if that has the same changes. The cluster may
still change before it is locked, so each command compares its first plan under the locks too. A user's task may depend
on what earlier tasks return, so each is also compared just before it runs.
"""

from collections.abc import Iterable, Mapping, Sequence

from nornir_etcd.engine.one_cluster import unfinished_report
from nornir_etcd.engine.options import GivenOption
from nornir_etcd.model.cluster import Cluster
from nornir_etcd.report.changes import changes_in, differences
from nornir_etcd.report.data.run import OptionReport
from nornir_etcd.report.model import ClusterReport, Outcome
from nornir_etcd.report.refusal import refusal_fields
from nornir_etcd.report.reviewed_plan import Review, review_refusals, slow_digest


def option_reports(given: Iterable[GivenOption], salt: str) -> list[OptionReport]:
    """Return the options of a run as a plan keeps them."""
    return [
        OptionReport(option=option.shown, digest=option.compared and slow_digest(option.compared, salt))
        for option in given
    ]


def reports_if_different(
    clusters: Sequence[Cluster], reviewed: Mapping[str, Review], dry_run: Iterable[ClusterReport], options: list[str]
) -> list[ClusterReport]:
    """Return the reports of a run that must not begin, because its own dry run differs; none if it may begin.

    `options` has a phrase for each of the runbook's options that differs from the plan.
    """
    stopped = {}
    for report in dry_run:
        problems = [*differences(reviewed[report.name].changes, changes_in(report.plan)), *options]
        if report.is_aborted:
            stopped[report.name] = report.model_copy(update={"plan": []})
        elif refusals := review_refusals(report.name, problems):
            fields: dict[str, object] = {"outcome": Outcome.REFUSED, "plan": [], "notes": [], "objects": None}
            fields["confirmations"] = []
            stopped[report.name] = report.model_copy(update=fields | refusal_fields(refusals, report.name))
    if not stopped:
        return []
    reason = f"not started, because the plan does not hold for {min(stopped)}"
    return [stopped.get(cluster.name) or unfinished_report(cluster, reason, Outcome.SKIPPED) for cluster in clusters]
