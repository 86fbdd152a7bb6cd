"""How much was added to a database since an earlier report."""

from collections.abc import Sequence
from typing import Any, TypeVar

from nornir_etcd.report.model import ClusterReport, Report
from nornir_etcd.report.usage.model import OTHER, ResourceUsage, Share, UsageReport

_Share = TypeVar("_Share", bound=Share)
_NOTHING: dict[str, Any] = {"key_count": 0, "size": 0, "former_revisions": 0, "former_size": 0}


def with_growth(report: Report, last: Report | None) -> Report:
    """Return a report with what was added since an earlier one, for each cluster that has a usage in both.

    Former revisions do not count: they come and go with each compaction.
    """
    if last is None:
        return report
    earlier = {cluster.name: cluster for cluster in last.clusters}
    clusters = []
    for cluster in report.clusters:
        before = earlier.get(cluster.name)
        if len(report.clusters) == len(last.clusters) == 1 and (_is_file(cluster) or _is_file(last.clusters[0])):
            before = last.clusters[0]
        update: dict[str, object] = {}
        if cluster.usage and before and before.usage:
            update["usage"] = _grown_usage(cluster.usage, before.usage)
        elif cluster.usage:
            update["notes"] = [*cluster.notes, "no growth is shown: the earlier report has no usage of this cluster"]
        clusters.append(cluster.model_copy(update=update))
    return report.model_copy(update={"clusters": clusters})


def _is_file(cluster: ClusterReport) -> bool:
    """Whether a file was counted. It does not tell the name of its cluster."""
    return cluster.usage is not None and cluster.usage.source.startswith("file ")


def _grown_usage(usage: UsageReport, before: UsageReport) -> UsageReport:
    earlier = {resource.name: resource.namespaces for resource in before.resources}
    resources = [
        resource
        if resource.added_keys is None
        else resource.model_copy(update={"namespaces": _all_grown(resource.namespaces, earlier.get(resource.name, []))})
        for resource in _all_grown(usage.resources, before.resources)
    ]
    names = {resource.name for resource in resources}
    gone = [resource for resource in before.resources if resource.key_count and not names & {resource.name, OTHER}]
    resources += [
        _grown(ResourceUsage(name=resource.name, prefix=resource.prefix, **_NOTHING), resource) for resource in gone
    ]
    grown = {"total": _grown(usage.total, before.total), "helm": _grown(usage.helm, before.helm)}
    lists = {"resources": resources, "namespaces": _all_grown(usage.namespaces, before.namespaces)}
    return usage.model_copy(update={**grown, **lists, "since": before.taken_at})


def _all_grown(shares: Sequence[_Share], before: Sequence[Share]) -> list[_Share]:
    """Compare shares by name. What the earlier report does not list is new, unless it may be among its others."""
    earlier = {share.name: share for share in before}
    new = None if OTHER in earlier else Share(name="", **_NOTHING)
    return [_grown(share, None if share.name == OTHER else earlier.get(share.name, new)) for share in shares]


def _grown(share: _Share, before: Share | None) -> _Share:
    if before is None:
        return share
    return share.model_copy(
        update={"added_keys": share.key_count - before.key_count, "added_size": share.size - before.size}
    )
