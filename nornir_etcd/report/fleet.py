"""Keeps reports of many clusters small and readable: shortens them, sorts them by urgency, and counts their states."""

from collections import Counter
from collections.abc import Iterable, Sequence

from nornir_etcd.report.data.cluster import ClusterData
from nornir_etcd.report.data.finding import Severity
from nornir_etcd.report.data.run import ReportData
from nornir_etcd.report.diagnosis.text import has_unread, is_slow
from nornir_etcd.report.problems import URGENCY, headline
from nornir_etcd.report.task_output import shortened
from nornir_etcd.util.escape import escape_controls

MAX_FULL_REPORTS = 20
"""The most clusters that are all printed in detail. A larger report details only those that need attention."""
MAX_WORST_CLUSTERS = 5
"""The most clusters with problems that the progress display names during a run."""


def without_ok_findings[Cluster: ClusterData](cluster: Cluster) -> Cluster:
    """Return a copy of a cluster's report in which the findings that are ok are replaced by their number."""
    findings = [finding for finding in cluster.findings if finding.severity is not Severity.OK]
    return cluster.model_copy(update={"findings": findings, "omitted_ok": cluster.count(Severity.OK)})


def shorten_report[Cluster: ClusterData](cluster: Cluster) -> Cluster:
    """Return a shortened copy of a cluster's report, with its problems and steps. It takes a tenth of the memory."""
    members = [member.model_copy(update={"certificates": [], "disk_counters": None}) for member in cluster.members]
    plan = [
        step.model_copy(update={"output": shortened(step.output)}) if step.output else step for step in cluster.plan
    ]
    kept: dict[str, object] = {"members": members, "plan": plan}
    if cluster.diagnosis and not is_slow(cluster):
        timeline = cluster.diagnosis.timeline.model_copy(update={"tracks": [], "elections": []})
        kept["diagnosis"] = cluster.diagnosis.model_copy(update={"timeline": timeline})
    return without_ok_findings(cluster).model_copy(
        update=kept | {name: [] for name in ("hidden", "certificates", "mesh")}
    )


def worst_first(clusters: Iterable[ClusterData]) -> list[ClusterData]:
    """Return clusters in the order in which they need attention."""
    return sorted(clusters, key=lambda cluster: URGENCY.index(headline(cluster)[0]))


def clusters_to_detail(report: ReportData) -> Sequence[ClusterData]:
    """Return the clusters whose details are printed: all of a small run, otherwise those that need attention.

    `usage`, `certs status` and `members status` always print all clusters, because users run them for the details.
    """
    if len(report.clusters) <= MAX_FULL_REPORTS or report.runbook.endswith((" status", "usage")):
        return report.clusters
    plain = {"ok", "unchanged", "changed", "skipped"}
    return worst_first(
        cluster for cluster in report.clusters if headline(cluster)[0] not in plain or has_unread(cluster)
    )


class FleetTotals:
    """Running totals for the progress display: the finished clusters in each state, and the worst of them.

    Args:
        total: the number of clusters.
    """

    def __init__(self, total: int) -> None:
        self.total = total
        self._states: Counter[str] = Counter()
        self._worst: list[tuple[str, str]] = []

    def add(self, cluster: str, state_and_cause: str) -> None:
        """Count a finished cluster. `state_and_cause` is the text of its event `cluster-finished`."""
        word, _, cause = state_and_cause.partition(": ")
        self._states[word] += 1
        if word in URGENCY[: URGENCY.index("changed")]:
            self._worst.append((word, escape_controls(f"  {word.upper():8}  {cluster}  {' '.join(cause.split())}")))
            self._worst = sorted(self._worst, key=lambda line: URGENCY.index(line[0]))[:MAX_WORST_CLUSTERS]

    def lines(self) -> list[tuple[str, str]]:
        """Return pairs of a state and a line: first the totals, then the worst clusters. A single cluster has none."""
        counts = "".join(f" · {self._states[word]} {word}" for word in URGENCY if self._states[word])
        totals = f"{self._states.total()} of {self.total} clusters{counts}"
        return [("", totals), *self._worst] if self.total > 1 else []
