"""Finds too many writes, and watchers that do not keep up with them."""

from collections.abc import Iterator
from statistics import median

from nornir_etcd.checks.slowness.keys import busiest_prefix, describe_keys, with_audit_hint
from nornir_etcd.checks.slowness.suspect import Figure, Suspect
from nornir_etcd.model.activity.cluster import ClusterActivity
from nornir_etcd.model.activity.member import MANY_WRITES_PER_SECOND, MANY_WRITTEN_BYTES_PER_SECOND, MemberActivity
from nornir_etcd.model.activity.series import mean
from nornir_etcd.model.state import ClusterState
from nornir_etcd.report.figures import size
from nornir_etcd.unknown import Unknown

WRITES = Figure(
    "writes",
    "per_second",
    MANY_WRITES_PER_SECOND,
    lambda member: member.rate(lambda growth: growth.puts + growth.deletes),
)
WRITTEN = Figure(
    "written values",
    "bytes_per_second",
    MANY_WRITTEN_BYTES_PER_SECOND,
    lambda member: member.rate(lambda growth: growth.put_bytes),
)
SLOW_WATCHERS = Figure(
    "watchers that are behind", "count", 1, lambda member: member.series(lambda part: part.end.gauges.slow_watchers)
)
EVENTS = Figure("watch events", "per_second", 5000, lambda member: member.rate(lambda growth: growth.watch_events))
MIN_QUEUED_BYTES = 64 * 1024
WRITE_REMEDY = "slow down the client that writes, or move its keys to another cluster"


def write_suspects(activity: ClusterActivity, _state: ClusterState) -> Iterator[Suspect]:
    """Yield a suspect if the cluster gets many writes. All members apply each of them."""
    figure = next((figure for figure in (WRITTEN, WRITES) if any(figure.excesses(activity))), None)
    if figure is None:
        return
    member, _ = min(figure.excesses(activity), key=lambda excess: excess[1])  # A member that catches up shows more.
    busy = [interval for interval in member.intervals if interval.has_many_writes]
    seconds = sum(interval.seconds for interval in busy)
    count = sum(interval.growth.puts + interval.growth.deletes for interval in busy) / seconds
    written = sum(interval.growth.put_bytes for interval in busy) / seconds
    prefix = _prefix(activity)
    place = f" to {describe_keys(prefix)}" if prefix else ""
    yield Suspect(
        "writes",
        tuple(member.name for member in activity.members),
        f"many writes{place}: {count:,.0f} a second, {size(written)}/s",
        with_audit_hint(WRITE_REMEDY, prefix),
        figure,
        count,
        _write_evidence(activity),
        stands_out=False,
        needs_symptom=True,
    )


def _write_evidence(activity: ClusterActivity) -> dict[str, str]:
    queues = (member.series(lambda part: part.end.gauges.pending_proposals) for member in activity.members)
    evidence = {"writes that wait, mean": f"{sum(mean(queue) or 0 for queue in queues):.1f}"}
    senders = [(client, member.name) for member in activity.members for client in member.known_host.clients]
    written_bytes = max(member.growth.put_bytes for member in activity.members)
    for client, name in senders:
        if client.received_bytes > written_bytes / 2 > 0 and client.received_bytes > client.sent_bytes / 2:
            evidence[f"from {client.address} to {name}"] = size(client.received_bytes)
    if expired := sum(member.growth.expired_leases for member in activity.members):
        evidence["expired leases"] = f"{expired:,.0f}"
    return evidence


def watcher_suspects(activity: ClusterActivity, _state: ClusterState) -> Iterator[Suspect]:
    """Yield a suspect for each member whose watchers are behind, or get very many events.

    etcd does not show which keys a client watches, so the message names the keys that cause most events.
    """
    prefix = _prefix(activity)
    keys = f"; most writes go to {describe_keys(prefix)}" if prefix else ""
    for member in activity.members:
        watchers = median([interval.end.gauges.watchers for interval in member.intervals] or [0])
        if behind := activity.excess(SLOW_WATCHERS.series(member), SLOW_WATCHERS.limit):
            yield Suspect(
                "watchers",
                (member.name,),
                f"slow watchers on {member.name}: {behind:,.0f} of {max(watchers, behind):,.0f} fell behind{keys}",
                "restart or repair the client that does not read its events, or write less to the keys that it watches",
                SLOW_WATCHERS,
                behind,
                SLOW_WATCHERS.comparison(activity) | _unread_bytes(member),
                stands_out=SLOW_WATCHERS.stands_out(activity, member),
            )
        elif events := activity.excess(EVENTS.series(member), EVENTS.limit):
            yield Suspect(
                "watchers",
                (member.name,),
                f"many watchers on {member.name}: {watchers:,.0f} get {events:,.0f} events a second{keys}",
                "let fewer clients watch these keys, or write less to them",
                EVENTS,
                0,
                EVENTS.comparison(activity),
                stands_out=EVENTS.stands_out(activity, member),
                needs_symptom=True,
            )


def _unread_bytes(member: MemberActivity) -> dict[str, str]:
    clients = (client for client in member.known_host.clients if client.queued_bytes >= MIN_QUEUED_BYTES)
    return {f"waiting for {client.address}": size(client.queued_bytes) for client in clients}


def _prefix(activity: ClusterActivity) -> bytes:
    return b"" if isinstance(activity.written, Unknown) else busiest_prefix(activity.written) or b""
