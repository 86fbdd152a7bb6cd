"""Makes the timeline and the table of a diagnosis."""

import math
from collections import defaultdict
from collections.abc import Iterator, Sequence
from datetime import UTC, datetime

from nornir_etcd.checks.slowness.history import earlier, longest
from nornir_etcd.checks.slowness.reads import SENT
from nornir_etcd.checks.slowness.suspect import Figure
from nornir_etcd.checks.slowness.symptoms import SLOW_SECONDS
from nornir_etcd.checks.slowness.writes import WRITES
from nornir_etcd.model.activity.cluster import ClusterActivity, interval_seconds
from nornir_etcd.model.activity.member import MemberActivity
from nornir_etcd.model.activity.series import Series, mean
from nornir_etcd.report.data.diagnosis import Election, MemberFigures, Point, Timeline, Track

_LATENCY = Figure(
    "slowest request", "seconds", SLOW_SECONDS, lambda member: member.latency([*member.reads, *member.writes])
)
_LOGGED_LATENCY = longest("slowest logged request", "slow_request", "large_read", "slow_write")


def utc(seconds: float) -> datetime:
    """Return the time for seconds since the epoch."""
    return datetime.fromtimestamp(seconds, UTC)


def watch_timeline(activity: ClusterActivity, figures: Sequence[Figure]) -> Timeline:
    """Return the timeline of the watch, with the latency and some more figures."""
    return _timeline(activity, activity.started_at, [_LATENCY, *figures], list(_watched_elections(activity)))


def log_timeline(activity: ClusterActivity, since: float, figures: Sequence[Figure]) -> Timeline:
    """Return the timeline of the logs, with the latency and some more figures."""
    logged = [(events.last_at, member.name) for member in activity.members for events in earlier(member, "election")]
    elections = [Election(at=utc(at), leader=name) for at, name in sorted(logged)]
    return _timeline(activity, since, [_LOGGED_LATENCY, *figures], elections)


def _timeline(
    activity: ClusterActivity, start: float, figures: Sequence[Figure], elections: list[Election]
) -> Timeline:
    tracks: list[Track] = []
    for figure in figures:
        points = {member.name: _points(figure.series(member), start, activity.ended_at) for member in activity.members}
        if not tracks or figure.means(activity):
            tracks.append(Track(title=figure.title, unit=figure.unit, limit=figure.limit, points=points))
    return Timeline(started_at=utc(start), ended_at=utc(activity.ended_at), tracks=tracks, elections=elections)


def _points(series: Series, start: float, end: float) -> list[Point]:
    """Return the highest value for each interval of the axis. A long measurement fills all intervals that it covers."""
    step = interval_seconds(end - start)
    count = math.ceil((end - start) / step)
    values = defaultdict[int, list[float]](list)
    for ended_at, seconds, value in series:
        last = max(1, round((ended_at - start) / step))
        first = min(last, max(1, round((ended_at - seconds - start) / step) + 1))
        for index in range(first, min(last, count) + 1):
            if value is not None:
                values[index].append(round(value, 6))
    return [
        Point(at=utc(min(end, start + index * step)), value=max(values[index], default=None))
        for index in range(1, count + 1)
    ]


def _watched_elections(activity: ClusterActivity) -> Iterator[Election]:
    """Yield the changes of the leader, as the member that has seen the most has counted them."""
    witness = max(activity.members, key=lambda member: (member.growth.leader_changes, len(member.intervals)))
    winners = [
        (interval.end.at, member.name)
        for member in activity.members
        for interval in member.intervals
        if interval.growth.leader_changes and interval.end.gauges.is_leader
    ]
    for interval in witness.intervals:
        if interval.growth.leader_changes:
            gap, leader = min(((abs(at - interval.end.at), name) for at, name in winners), default=(0, ""))
            at = utc(min(interval.end.at, activity.ended_at))
            yield Election(at=at, leader=leader if gap <= 2 * interval.seconds else "")


def member_figures(member: MemberActivity) -> MemberFigures:
    """Return a member's row in the table."""
    growth = member.growth
    return MemberFigures(
        name=member.name,
        read_seconds=_ninetieth_percentile(member.latency(member.reads)),
        write_seconds=_ninetieth_percentile(member.latency(member.writes[1:])),  # The first only grants the lease.
        fsync_seconds=growth.fsync_seconds / growth.fsyncs if growth.fsyncs else None,
        commit_seconds=growth.commit_seconds / growth.commits if growth.commits else None,
        cores=mean(member.rate(lambda counters: counters.cpu_seconds)),
        writes_per_second=mean(WRITES.series(member)),
        sent_bytes_per_second=mean(SENT.series(member)),
    )


def _ninetieth_percentile(latency: Series) -> float | None:
    values = sorted(measurement.value or 0 for measurement in latency)
    return values[len(values) * 9 // 10] if values else None
