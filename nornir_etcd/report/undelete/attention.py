"""Decides which objects of `undelete` need the operator's attention, and counts them."""

from collections import Counter
from collections.abc import Iterable

from nornir_etcd.plan.actions import Action
from nornir_etcd.report.data.cluster import ClusterData, Outcome
from nornir_etcd.report.data.finding import Severity
from nornir_etcd.report.data.objects import ObjectReport
from nornir_etcd.report.figures import plural

LABELS = {
    "refused": Severity.CRITICAL,
    "unreadable": Severity.CRITICAL,
    "different": Severity.WARNING,
    "still deleted": Severity.WARNING,
    "to check": Severity.WARNING,
}
"""The labels that say why an object needs attention, with their severities, the most urgent first."""


def attention_label(row: ObjectReport) -> str:
    """Return the label that says why an object needs attention; empty if it needs none."""
    if row.state in {"refused", "unreadable"}:
        return row.state
    if not row.remedy:
        return ""
    if row.state in {"deleted", "left-out"}:
        return "still deleted"
    return "different" if row.state == "exists" and row.differences else "to check"


def attention_counts(clusters: Iterable[ClusterData]) -> dict[str, int]:
    """Return the number of objects for each attention label that occurs.

    If a run has stopped, its planned objects count as still deleted.
    """
    counts: Counter[str] = Counter()
    for cluster in clusters:
        is_stopped = cluster.stopped
        for row in cluster.objects or ():
            counts["still deleted" if is_stopped and row.state == "planned" else attention_label(row)] += 1
    return {label: counts[label] for label in LABELS if counts[label]}


def attention_phrase(cluster: ClusterData) -> str:
    """Return a phrase such as "2 objects need attention: 2 refused"; empty if no object needs attention."""
    counts = attention_counts([cluster])
    parts = ", ".join(f"{count} {label}" for label, count in counts.items())
    return parts and f"{plural(sum(counts.values()), 'object needs', 'objects need')} attention: {parts}"


def is_only_objects(cluster: ClusterData) -> bool:
    """Return whether a run did nothing but `undelete`. A user's runbook may combine it with other commands."""
    has_other_steps = any(step.action not in (Action.CREATE_OBJECTS, Action.WRITE_OBJECTS) for step in cluster.plan)
    has_checks = bool(cluster.count(Severity.OK))
    return cluster.objects is not None and not (has_other_steps or has_checks or cluster.usage or cluster.diagnosis)


def shows_members(cluster: ClusterData) -> bool:
    """Return whether to show the member table. After `undelete`, only an unhealthy member or an alarm shows it."""
    if is_only_objects(cluster):
        return any(not member.healthy or member.alarms for member in cluster.members)
    return bool(cluster.members)


def is_listing(cluster: ClusterData) -> bool:
    """Return whether `undelete` only listed deleted objects, because it was given no targets.

    The objects' states cannot tell this: a run with targets has objects in the state `deleted` too.
    """
    return cluster.outcome is Outcome.CHECKED
