"""Computes how much the keys in a database have grown since an earlier report."""

from collections.abc import Sequence
from typing import Any

from nornir_etcd.report.model import ClusterReport, Report
from nornir_etcd.report.usage.model import OTHER, ResourceUsage, Share, UsageReport

_NOTHING: dict[str, Any] = {"key_count": 0, "size": 0, "former_revisions": 0, "former_size": 0}


def with_growth(report: Report, last: Report | None) -> Report:
    """Return a copy of the report with the growth since `last`, for each cluster whose usage is in both reports.

    Previous revisions do not count: they come and go with each compaction.
    """
    if last is None:
        return report
    earlier = {cluster.name: cluster for cluster in last.clusters}
    clusters = []
    for cluster in report.clusters:
        before = earlier.get(cluster.name)
        if len(report.clusters) == len(last.clusters) == 1 and (
            _is_from_file(cluster) or _is_from_file(last.clusters[0])
        ):
            before = last.clusters[0]
        update: dict[str, object] = {}
        if cluster.usage and before and before.usage:
            update["usage"] = _usage_with_growth(cluster.usage, before.usage)
        elif cluster.usage:
            update["notes"] = [*cluster.notes, "no growth is shown: the earlier report has no usage of this cluster"]
        clusters.append(cluster.model_copy(update=update))
    return report.model_copy(update={"clusters": clusters})


def _is_from_file(cluster: ClusterReport) -> bool:
    """Return whether the usage was read from a snapshot file, which does not have the name of its cluster."""
    return cluster.usage is not None and cluster.usage.source.startswith("file ")


def _usage_with_growth(usage: UsageReport, before: UsageReport) -> UsageReport:
    earlier = {resource.name: resource.namespaces for resource in before.resources}
    resources = [
        resource
        if resource.added_keys is None
        else resource.model_copy(
            update={"namespaces": _shares_with_growth(resource.namespaces, earlier.get(resource.name, []))}
        )
        for resource in _shares_with_growth(usage.resources, before.resources)
    ]
    names = {resource.name for resource in resources}
    gone = [resource for resource in before.resources if resource.key_count and not names & {resource.name, OTHER}]
    resources += [
        _share_with_growth(ResourceUsage(name=resource.name, prefix=resource.prefix, **_NOTHING), resource)
        for resource in gone
    ]
    grown = {
        "total": _share_with_growth(usage.total, before.total),
        "helm": _share_with_growth(usage.helm, before.helm),
    }
    lists = {"resources": resources, "namespaces": _shares_with_growth(usage.namespaces, before.namespaces)}
    return usage.model_copy(update={**grown, **lists, "since": before.taken_at})


def _shares_with_growth[ShareT: Share](shares: Sequence[ShareT], before: Sequence[Share]) -> list[ShareT]:
    """Return the shares with their growth since the earlier shares of the same names.

    A share that the earlier report does not list counts as new. But if that report has an entry "(other)", the share
    may have been part of it, so its growth is unknown.
    """
    earlier = {share.name: share for share in before}
    new = None if OTHER in earlier else Share(name="", **_NOTHING)
    return [
        _share_with_growth(share, None if share.name == OTHER else earlier.get(share.name, new)) for share in shares
    ]


def _share_with_growth[ShareT: Share](share: ShareT, before: Share | None) -> ShareT:
    if before is None:
        return share
    return share.model_copy(
        update={"added_keys": share.key_count - before.key_count, "added_size": share.size - before.size}
    )
