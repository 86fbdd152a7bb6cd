"""Finds the causes of earlier slowness in the members' logs.

A log shows large requests, etcd's own work, and fsyncs of more than a second. It shows neither CPU, memory nor the
network, so slow requests at a time without any logged cause stay unexplained.
"""

from collections import Counter
from collections.abc import Iterator, Sequence
from datetime import UTC, datetime
from typing import NamedTuple

from nornir_etcd.checks.slowness.disk import MOVE_DATA
from nornir_etcd.checks.slowness.keys import busiest_prefix, describe_keys, with_audit_hint
from nornir_etcd.checks.slowness.maintenance import MIN_BLOCKED_SECONDS, MIN_WORK_SECONDS, REMEDIES
from nornir_etcd.checks.slowness.reads import (
    MIN_LISTED_BYTES,
    MIN_REPEATS,
    heaviest_lists,
    is_expensive,
    list_suspect,
    logged_repeats,
)
from nornir_etcd.checks.slowness.suspect import Figure, Mechanism, Suspect
from nornir_etcd.checks.slowness.symptoms import MIN_SLOW_REQUESTS, SLOW_SECONDS
from nornir_etcd.checks.slowness.writes import WRITE_REMEDY
from nornir_etcd.model.activity.cluster import ClusterActivity
from nornir_etcd.model.activity.log import EventKind, LogEvents
from nornir_etcd.model.activity.member import MemberActivity, WrittenKey
from nornir_etcd.model.activity.series import Measurement
from nornir_etcd.model.state import ClusterState
from nornir_etcd.report.figures import duration, plural, size
from nornir_etcd.unknown import Unknown

NEARBY_SECONDS = 2
ELECTION_SECONDS = 10
START_SECONDS = 30
"""Requests wait around the start of a member, for an election or until it has caught up."""
MIN_LARGE_WRITE_BYTES = 100 * 1024


class Episode(NamedTuple):
    """A cause, and the events in the log that show it."""

    cause: Suspect
    events: Sequence[LogEvents]


def earlier(member: MemberActivity, *kinds: EventKind) -> list[LogEvents]:
    """Return a member's events of some kinds from before the watch."""
    log = member.earlier_log
    return [] if isinstance(log, Unknown) else [events for events in log.events if events.kind in kinds]


def longest(title: str, *kinds: EventKind) -> Figure:
    """Return the duration of the longest logged event over time."""

    def series(member: MemberActivity) -> list[Measurement]:
        return [Measurement(events.last_at, 1, events.longest_seconds) for events in earlier(member, *kinds)]

    return Figure(title, "seconds", SLOW_SECONDS, series)


def earlier_episodes(activity: ClusterActivity, state: ClusterState) -> list[Episode]:
    """Return the causes in the logs. The one that took the most time comes first."""
    episodes = []
    for member in activity.members:
        episodes += [*_lists(member, state), *_own_work(member), *_slow_fsyncs(member)]
    episodes += sorted((episode for member in activity.members for episode in _large_writes(member)), key=_seconds)[-1:]
    return sorted(episodes, key=_seconds, reverse=True)


def unexplained_slowness(activity: ClusterActivity, episodes: Sequence[Episode]) -> str:
    """Describe the worst burst of slow requests, or else the elections, that have no cause in the logs."""
    causes = [events for episode in episodes for events in episode.events]
    starts = _of_all(activity, "start")

    def is_unexplained(events: LogEvents) -> bool:
        return not _is_during(events, causes) and not _is_during(events, starts, START_SECONDS)

    bursts = [
        (member.name, events)
        for member in activity.members
        for events in earlier(member, "slow_request", "timeout")
        if is_unexplained(events)
    ]
    counts = Counter[tuple[str, int]]()
    for name, events in bursts:
        counts[name, int(events.last_at // 60)] += events.occurrences
    for (name, minute), count in counts.most_common(1):
        if count >= MIN_SLOW_REQUESTS:
            burst = [events for member, events in bursts if (member, events.last_at // 60) == (name, minute)]
            return f"{count:,} requests on {name} took too long or timed out {_period(burst)}"
    # A leader that hands over on request causes an election too, but none of these troubles.
    troubles = _of_all(activity, "timeout", "late_heartbeat", "peer_lost")
    elections = [events for events in _of_all(activity, "election") if is_unexplained(events)]
    if forced := [events for events in elections if _is_during(events, troubles, ELECTION_SECONDS)]:
        return f"the leader changed {plural(_count(forced), 'time')} {_period(forced)}"
    return ""


def logged_elections(activity: ClusterActivity) -> int:
    """Return the number of elections before the watch."""
    return _count(_of_all(activity, "election"))


def _of_all(activity: ClusterActivity, *kinds: EventKind) -> list[LogEvents]:
    return [events for member in activity.members for events in earlier(member, *kinds)]


def _lists(member: MemberActivity, state: ClusterState) -> Iterator[Episode]:
    lists = heaviest_lists(earlier(member, "large_read"))
    # Over days, harmless lists add up too. So they must be expensive within a short time.
    bursts = ([other for other in lists if _is_during(other, [events], START_SECONDS)] for events in lists)
    if any(is_expensive(burst) and (_count(burst) >= MIN_REPEATS or _longest(burst) >= 1) for burst in bursts):
        suspect = list_suspect(member.name, lists, f"{logged_repeats(lists)} {_period(lists)}", state)
        yield Episode(suspect._replace(figure=longest("large reads", "large_read")), lists)


def _own_work(member: MemberActivity) -> Iterator[Episode]:
    blocking = [events for events in earlier(member, "defragmentation") if events.seconds >= MIN_BLOCKED_SECONDS]
    if blocking:
        message = f"defragmentation on {member.name}: it blocked the member for {_extent(blocking)}"
        yield _episode("blocking_work", member, message, REMEDIES["defragmentation"], blocking)
    slow = earlier(member, "slow_request", "timeout")
    for kind in ("compaction", "snapshot"):
        lengthy = (events for events in earlier(member, kind) if events.longest_seconds >= MIN_WORK_SECONDS)
        if harmful := [events for events in lengthy if _has_delayed(events, slow)]:
            message = f"{kind} on {member.name}: requests were slow while it ran for {_extent(harmful)}"
            yield _episode("background_work", member, message, REMEDIES[kind], harmful)


def _has_delayed(work: LogEvents, slow: Sequence[LogEvents]) -> bool:
    """Return whether requests were slow during some work, and much less so in the minutes around it."""
    start = work.first_at - work.longest_seconds - NEARBY_SECONDS
    during = [events for events in slow if start <= events.first_at and events.last_at <= work.last_at + NEARBY_SECONDS]
    around = [events for events in slow if _is_during(events, [work], 120)]
    return _count(during) >= max(MIN_SLOW_REQUESTS, _count(around) / 2)


def _slow_fsyncs(member: MemberActivity) -> Iterator[Episode]:
    defragmentations = earlier(member, "defragmentation")
    if fsyncs := [events for events in earlier(member, "slow_fsync") if not _is_during(events, defragmentations)]:
        disk = member.known_host.wal_disk
        place = f"disk {disk.device} on {member.name}" if disk else f"disk on {member.name}"
        remedy = f"look for a job or a pause of the machine at that time; if there was none, {MOVE_DATA}"
        yield _episode("slow_disk", member, f"slow or busy {place}: an fsync took {_extent(fsyncs)}", remedy, fsyncs)


def _large_writes(member: MemberActivity) -> Iterator[Episode]:
    slow = earlier(member, "slow_write")
    writes = [events for events in slow if events.size_bytes >= MIN_LARGE_WRITE_BYTES * events.occurrences]
    total = sum(events.size_bytes for events in writes)
    keys = [WrittenKey(events.key.encode(errors="backslashreplace"), events.size_bytes) for events in writes]
    if total >= MIN_LISTED_BYTES and (prefix := busiest_prefix(keys)):
        message = f"large writes to {describe_keys(prefix)}: {size(total / _count(writes))} took {_extent(writes)}"
        yield _episode("writes", member, message, with_audit_hint(WRITE_REMEDY, prefix), writes)


def _episode(
    mechanism: Mechanism, member: MemberActivity, message: str, remedy: str, events: Sequence[LogEvents]
) -> Episode:
    figure = longest(events[0].kind.replace("_", " "), events[0].kind)
    return Episode(Suspect(mechanism, (member.name,), message, remedy, figure, _longest(events)), events)


def _is_during(events: LogEvents, others: Sequence[LogEvents], margin: float = NEARBY_SECONDS) -> bool:
    """Return whether events overlap any of the others. A line is logged when its event ends."""
    start = events.first_at - events.longest_seconds - margin
    end = events.last_at + margin
    return any(start <= other.last_at and other.first_at - other.longest_seconds <= end for other in others)


def _seconds(episode: Episode) -> float:
    return sum(events.seconds for events in episode.events)


def _count(logged: Sequence[LogEvents]) -> int:
    return sum(events.occurrences for events in logged)


def _longest(logged: Sequence[LogEvents]) -> float:
    return max(events.longest_seconds for events in logged)


def _extent(logged: Sequence[LogEvents]) -> str:
    if _count(logged) == 1:
        return f"{duration(_longest(logged))} {_period(logged)}"
    return f"up to {duration(_longest(logged))}, {plural(_count(logged), 'time')} {_period(logged)}"


def _period(logged: Sequence[LogEvents]) -> str:
    start = datetime.fromtimestamp(int(min(events.first_at for events in logged)), UTC)
    end = datetime.fromtimestamp(int(max(events.last_at for events in logged)), UTC)
    if start == end:
        return f"at {start:%F %T} UTC"
    return f"from {start:%F %T} to {end:{'%T' if start.date() == end.date() else '%F %T'}} UTC"
