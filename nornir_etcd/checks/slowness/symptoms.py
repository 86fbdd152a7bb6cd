"""Decides whether a cluster is slow for its clients, whatever the cause."""

from collections.abc import Iterator

from nornir_etcd.model.activity.cluster import ClusterActivity
from nornir_etcd.model.activity.series import at_least, mean
from nornir_etcd.report.figures import duration, plural

SLOW_SECONDS = 0.1
"""From this time on, etcd logs that a request "took too long"."""
VERY_SLOW_SECONDS = 1.0
MIN_SLOW_SHARE = 0.1
"""A member is slow if this share of the probes was slow, or one was very slow."""
MIN_SLOW_REQUESTS = 10
"""One hiccup delays all requests that are under way, so a few slow requests mean nothing."""
MIN_QUEUED_WRITES = 5


def symptoms(activity: ClusterActivity) -> Iterator[str]:
    """Yield what shows that the cluster is slow, the most direct evidence first."""
    slow_probes = []
    for member in activity.members:
        for noun, requests in (("reads", member.reads), ("writes", member.writes)):
            latency = member.latency(requests)
            slow = at_least(latency, SLOW_SECONDS)
            worst = max((measurement.value or 0 for measurement in slow), default=0)
            if worst >= VERY_SLOW_SECONDS or len(slow) > MIN_SLOW_SHARE * len(latency):
                has_timeout = any(request.outcome == "timeout" for request in requests)
                waited = "time out after" if has_timeout else "take up to"
                slow_probes.append((worst, f"{noun} on {member.name} {waited} {duration(worst)}"))
    if slow_probes:
        yield max(slow_probes)[1]
    for member in activity.members:
        count = member.growth.slow_requests
        if count >= MIN_SLOW_REQUESTS and activity.excess(member.series(lambda part: part.growth.slow_requests), 1):
            yield f"{member.name} took too long for {count:,.0f} requests"
    if (seconds := queued_write_seconds(activity)) >= SLOW_SECONDS / 2:
        yield f"the clients' writes take {duration(seconds)} on average"
    if changes := int(max(member.growth.leader_changes for member in activity.members)):
        yield f"the leader changed {plural(changes, 'time')}"


def queued_write_seconds(activity: ClusterActivity) -> float:
    """Return the mean time of a write by Little's law: the queue's length over its throughput. 0 without a queue."""
    members = activity.members
    queued = sum(mean(member.series(lambda part: part.end.gauges.pending_proposals)) or 0 for member in members)
    throughput = max(mean(member.rate(lambda growth: growth.proposals)) or 0 for member in members)
    return queued / throughput if throughput and queued >= MIN_QUEUED_WRITES else 0
