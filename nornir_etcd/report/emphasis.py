"""Decides what a report puts first, and what the page and a notebook's cell collapse.

`relevance` selects the problems for all formats. A terminal omits the others, but HTML keeps them one click away.
"""

from collections.abc import Sequence

from nornir_etcd.report.data.cluster import ClusterData, Outcome
from nornir_etcd.report.data.run import ReportData
from nornir_etcd.report.data.step import StepStatus
from nornir_etcd.report.problems import Problem, main_line, problems
from nornir_etcd.report.relevance import count_phrases, relevance, shows_only_refusal
from nornir_etcd.report.summary import wrong


def has_work(cluster: ClusterData) -> bool:
    """Return whether a cluster has steps, or more reasons to stop than its headline. They precede the findings."""
    if cluster.stopped and set(wrong(cluster)) - {main_line(cluster)[1]}:
        return True
    return any(step.status is not StepStatus.SKIPPED for step in cluster.plan)


def work_heading(clusters: Sequence[ClusterData]) -> str:
    """Return the heading above the steps and refusals of these clusters."""
    # A dry run may have finished steps too: the tasks of a user that only read.
    if any(cluster.outcome is Outcome.PLANNED for cluster in clusters):
        return "What this run would do"
    if any(step.status in (StepStatus.DONE, StepStatus.FAILED) for cluster in clusters for step in cluster.plan):
        return "What this run did"
    return "Why this run stopped"


def lists_certificates(report: ReportData) -> bool:
    """Return whether the certificates are what the user asked for. Other commands collapse them."""
    return report.runbook == "certs status"


def counts_findings(report: ReportData) -> bool:
    """Return whether the numbers of findings belong at the top. After a refusal, they would distract from it."""
    return not all(shows_only_refusal(cluster, report.runbook) for cluster in report.clusters)


def secondary_problems(cluster: ClusterData, runbook: str) -> list[Problem]:
    """Return the problems and the advice that a terminal does not show. Waived problems have their own filter."""
    relevant = relevance(cluster, runbook)
    shown = {(problem.codes, problem.text) for problem in (*relevant.problems, *relevant.advice)}
    unwaived = (problem for problem in problems(cluster) if not problem.waiver)
    return [problem for problem in unwaived if (problem.codes, problem.text) not in shown]


def secondary_by_cluster(report: ReportData, clusters: Sequence[ClusterData]) -> dict[str, list[Problem]]:
    """Return the secondary problems of these clusters of a report, by cluster name."""
    return {cluster.name: secondary_problems(cluster, report.runbook) for cluster in clusters}


def secondary_label(secondary: Sequence[Problem]) -> str:
    """Return a phrase such as "1 other problem, 2 pieces of advice"."""
    urgent_count = sum(problem.counts for problem in secondary)
    return ", ".join(count_phrases(urgent_count, len(secondary) - urgent_count))
