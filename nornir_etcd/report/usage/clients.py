"""Reports the leases and watchers of etcd's clients. Both cost memory, and leak if a client forgets them."""

from collections.abc import Iterator

from nornir_etcd.etcd import metrics
from nornir_etcd.etcd.answers import Scrape
from nornir_etcd.report.usage.model import MemberUsage, UsageReport

MANY_LEASES = 5000
"""The number of leases from which the report gives advice.

An API server needs few: up to 1,000 events of the same minute share a lease (--lease-reuse-duration-seconds).
"""
MANY_WATCHERS = 5000
"""The number of watchers on one member from which the report gives advice.

With its watch cache, an API server needs about one watcher for each resource.
"""


def member_usage(name: str, scrape: Scrape | None) -> MemberUsage:
    """Return the watchers and the memory of a member; unknown if its metrics were not read."""
    gauges = scrape.gauges if scrape else {}
    return MemberUsage(
        name=name,
        watchers=gauges.get(metrics.WATCHERS),
        slow_watchers=gauges.get(metrics.SLOW_WATCHERS),
        watch_streams=gauges.get(metrics.WATCH_STREAMS),
        memory=gauges.get(metrics.MEMORY),
    )


def lease_text(usage: UsageReport) -> str:
    """Return the number of leases as text, such as "about 12,000 leases"; empty if it is unknown."""
    if usage.lease_count is None:
        return ""
    about = "about " if usage.is_lease_count_estimated else ""
    noun = "lease" if usage.lease_count == 1 else "leases"
    return f"{about}{usage.lease_count:,} {noun}"


def client_advice(usage: UsageReport) -> Iterator[str]:
    """Yield advice about many leases and watchers. One reading cannot tell a leak from many clients."""
    if (usage.lease_count or 0) >= MANY_LEASES:
        yield (
            f"{lease_text(usage)}: each stays until it expires or is revoked; if their number keeps growing, look for "
            "a client that grants them and never revokes them: `etcdctl lease list` shows their IDs, and "
            "`etcdctl lease timetolive --keys ID` the keys of one"
        )
    for member in usage.members:
        if (member.watchers or 0) >= MANY_WATCHERS:
            streams = member.watch_streams
            noun = "stream" if streams == 1 else "streams"
            on_streams = f" on {streams:,} {noun}" if streams else ""
            yield (
                f"{member.name} has {member.watchers:,} watchers{on_streams}: each takes memory until it is cancelled "
                "or its client disconnects; if their number keeps growing, look for a client that never cancels them"
            )
