"""Advises what to do about the resources that take the most space in a database."""

import re
from collections.abc import Iterator

from nornir_etcd.report.figures import size
from nornir_etcd.report.usage.clients import client_advice
from nornir_etcd.report.usage.encryption import encryption_advice
from nornir_etcd.report.usage.model import OTHER, ResourceUsage, UsageReport

TOP_RESOURCES = 3
"""The number of largest resources that get advice, and that the usage summary names."""
LARGE_BYTES = 32 * 1024 * 1024
"""The size below which a resource needs no advice: 1.6 % of etcd's default quota."""
WRITE_LOOP_REVISIONS = 100
"""The number of revisions that suggests a write loop: one every 3 s between two compactions by an API server."""
KEY_SHARE_DIVISOR = 20
"""Advice names a key if it takes at least 1/20 of the space of its resource's previous revisions."""
NAMESPACE_SHARE_DIVISOR = 4
"""Advice names a namespace, or Helm, if it takes at least 1/4 of a resource's space."""
_NAME = "[a-z0-9][a-z0-9.-]*"
"""The pattern for names that Kubernetes allows. Only such names get into a command that people copy."""


def with_advice(usage: UsageReport) -> UsageReport:
    """Return the report with advice: for large resources, many leases or watchers, and Secrets in plain text."""
    advised = [
        resource.model_copy(update={"advice": list(_advice(resource, usage))})
        for resource in usage.resources[:TOP_RESOURCES]
    ]
    resources = [*advised, *usage.resources[TOP_RESOURCES:]]
    advice = [*client_advice(usage), *encryption_advice(usage.encryption or ())]
    return usage.model_copy(update={"resources": resources, "advice": advice})


def _advice(resource: ResourceUsage, usage: UsageReport) -> Iterator[str]:
    if resource.total_size < LARGE_BYTES or resource.name == OTHER:
        return
    if resource.former_size >= min(LARGE_BYTES, resource.size):
        yield _revision_advice(resource, usage)
    if resource.size >= min(LARGE_BYTES, resource.former_size):
        yield _object_advice(resource, usage) + _cluster_hint(resource, usage)


def _revision_advice(resource: ResourceUsage, usage: UsageReport) -> str:
    compaction = "check `--etcd-compaction-interval` of the API servers, or etcd's `--auto-compaction-retention`"
    if not usage.compact_revision:
        compaction = f"etcd was never compacted: {compaction}"
    key = resource.busiest
    if (
        key is None
        or key.revisions < WRITE_LOOP_REVISIONS
        or key.former_size * KEY_SHARE_DIVISOR < resource.former_size
    ):
        return f"former revisions stay until etcd is compacted; {compaction}"
    loop = f"{key.key} has {key.revisions:,} revisions: look for a client that writes it in a loop"
    if resource.kubectl_name:
        loop += ", such as an operator (metadata.managedFields of the object names its writers)"
    return loop if usage.compact_revision else f"{loop}; {compaction}"


def _object_advice(resource: ResourceUsage, usage: UsageReport) -> str:
    name = resource.kubectl_name
    if not resource.prefix:
        return (
            "these are not objects of Kubernetes: find the client that writes them, and ask whether it needs them all"
        )
    if not re.fullmatch(_NAME, name):
        return (
            "these look like objects of Kubernetes, but their keys do not show how to list them: find the API server "
            f"or the client that writes below {resource.prefix}, and do not delete them in etcd itself"
        )
    largest = max(resource.namespaces, key=lambda share: share.size, default=None)
    stands_out = (
        largest and largest.size * NAMESPACE_SHARE_DIVISOR >= resource.size and re.fullmatch(_NAME, largest.name)
    )
    scope = ""
    if largest and stands_out:
        scope = f" -n {largest.name}"
    elif largest and largest.name:
        scope = " -A"
    if name == "events":
        return (
            f"find what repeats with `kubectl get events{scope}`; lower `--event-ttl` of the API servers "
            "(default: 1h), or move events to another etcd with `--etcd-servers-overrides=/events#URL`"
        )
    if name == "leases":
        return (
            "a node or a controller needs one lease, and those without an owner are never deleted: list them with "
            f"`kubectl get leases{scope}`, and delete those whose holder is gone"
        )
    if (
        name == "secrets"
        and _has_all_secrets(resource, usage)
        and usage.helm.size * NAMESPACE_SHARE_DIVISOR >= resource.size
    ):
        return (
            f"Helm keeps {usage.helm.key_count:,} revisions of releases in {size(usage.helm.size)}: list them with "
            "`kubectl get secrets -A -l owner=helm`, and keep fewer with `helm upgrade --history-max 3`"
        )
    return (
        f"list them with `kubectl get {name}{scope}`, delete those that are no longer needed, and give "
        "what creates them a limit or a time to live"
    )


def _has_all_secrets(resource: ResourceUsage, usage: UsageReport) -> bool:
    """Return whether no other prefix has Secrets. Only then do all of Helm's Secrets belong to this resource."""
    return all(other is resource or other.name.partition(" ")[0] != "secrets" for other in usage.resources)


def _cluster_hint(resource: ResourceUsage, usage: UsageReport) -> str:
    """Return a hint on which Kubernetes cluster to run kubectl against; empty unless several share the database."""
    prefixes = {other.prefix for other in usage.resources} - {"", "/openshift.io"}
    if resource.kubectl_name and resource.prefix in prefixes and len(prefixes) > 1:
        return f"; use the cluster whose API servers have --etcd-prefix={resource.prefix}"
    return ""
