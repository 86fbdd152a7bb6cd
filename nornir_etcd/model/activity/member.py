"""What one member did while it was watched: its answers to probes, its counters, its host and its log."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import cached_property
from itertools import pairwise
from typing import Literal, NamedTuple

from nornir_etcd.etcd.counters import Counters, Gauges
from nornir_etcd.model.activity.host import HostActivity, HostInterval
from nornir_etcd.model.activity.log import EventKind, LogDigest, LogEvents
from nornir_etcd.model.activity.series import Measurement, Series
from nornir_etcd.unknown import NOT_READ, Maybe, Unknown

MANY_WRITES_PER_SECOND = 300
MANY_WRITTEN_BYTES_PER_SECOND = 1024 * 1024
"""etcd sizes its smallest hardware for 200 requests a second (https://etcd.io/docs/v3.5/op-guide/hardware/). Below
these two rates, writes are therefore never the cause."""


class TimedRequest(NamedTuple):
    """One request of the controller, and how long it has waited."""

    ended_at: float
    seconds: float
    outcome: Literal["answered", "timeout", "failed"] = "answered"
    error: str = ""


class WrittenKey(NamedTuple):
    """A key that a client has put or deleted."""

    key: bytes
    value_bytes: int


class CounterReading(NamedTuple):
    """One scrape of a member."""

    at: float
    counters: Counters
    gauges: Gauges


class MemberInterval(NamedTuple):
    """The time between two scrapes of the same process."""

    seconds: float
    growth: Counters
    end: CounterReading

    @property
    def has_many_writes(self) -> bool:
        """Whether the writes may be too many, by number or by size."""
        is_frequent = self.growth.puts + self.growth.deletes >= MANY_WRITES_PER_SECOND * self.seconds
        return is_frequent or self.growth.put_bytes >= MANY_WRITTEN_BYTES_PER_SECOND * self.seconds


def intervals_between(readings: Sequence[CounterReading]) -> list[MemberInterval]:
    """Return the intervals between scrapes, without those in which the member was restarted."""
    return [
        MemberInterval(end.at - start.at, end.counters.minus(start.counters), end)
        for start, end in pairwise(readings)
        if end.at > start.at and not _is_restart(start, end)
    ]


def _is_restart(start: CounterReading, end: CounterReading) -> bool:
    # The kernel derives a process's start from the clock, so a step of the clock moves it too.
    return start.gauges.started_at != end.gauges.started_at and end.counters.cpu_seconds < start.counters.cpu_seconds


@dataclass(frozen=True)
class MemberActivity:
    """Everything that was read about one member.

    Attributes:
        name: the member's name in the inventory.
        pings: requests that the member answers from memory. They need its CPU, but neither its disk nor its peers.
        reads: linearizable reads. They also need the leader and a quorum, and wait for earlier writes.
        writes: the writes of `--write`.
        readings: its scrapes, or why there are not even two.
        host: what its host has counted.
        log: its log during the watch.
        lead_in: the events in its log just before the watch. They only add names to a cause that was measured.
        earlier_log: its log from `--since` until the watch.
    """

    name: str
    pings: Sequence[TimedRequest] = ()
    reads: Sequence[TimedRequest] = ()
    writes: Sequence[TimedRequest] = ()
    readings: Maybe[Sequence[CounterReading]] = NOT_READ
    host: Maybe[HostActivity] = NOT_READ
    log: Maybe[LogDigest] = NOT_READ
    lead_in: Sequence[LogEvents] = ()
    earlier_log: Maybe[LogDigest] = NOT_READ

    @cached_property
    def intervals(self) -> list[MemberInterval]:
        """The intervals between its scrapes."""
        return [] if isinstance(self.readings, Unknown) else intervals_between(self.readings)

    @cached_property
    def growth(self) -> Counters:
        """How much its counters have grown during the whole watch."""
        return Counters(*map(sum, zip(*(interval.growth for interval in self.intervals), strict=True)))

    @property
    def restarts(self) -> int:
        """How often it was seen to be a new process."""
        readings = () if isinstance(self.readings, Unknown) else self.readings
        return sum(_is_restart(start, end) for start, end in pairwise(readings))

    @property
    def has_unlogged_reads(self) -> bool:
        """Whether clients have used RangeStream since its start. Its log shows no such read, however slow."""
        return not isinstance(self.readings, Unknown) and any(each.counters.streamed_reads for each in self.readings)

    @property
    def has_answered(self) -> bool:
        """Whether the controller has reached it at all."""
        return bool(self.intervals) or any(ping.outcome == "answered" for ping in self.pings)

    @property
    def known_host(self) -> HostActivity:
        """What its host has counted; without any figures if the host was not read."""
        return HostActivity((), cores=0) if isinstance(self.host, Unknown) else self.host

    def logged(self, kind: EventKind) -> list[LogEvents]:
        """Return the events of a kind in its log during the watch."""
        return [] if isinstance(self.log, Unknown) else [events for events in self.log.events if events.kind == kind]

    def series(self, figure: Callable[[MemberInterval], float | None]) -> Series:
        """Return a figure of its metrics over time."""
        return [Measurement(interval.end.at, interval.seconds, figure(interval)) for interval in self.intervals]

    def rate(self, counter: Callable[[Counters], float]) -> Series:
        """Return a counter's growth per second over time."""
        return self.series(lambda interval: counter(interval.growth) / interval.seconds)

    def host_series(self, figure: Callable[[HostInterval], float | None]) -> Series:
        """Return a figure of its host over time."""
        intervals = self.known_host.intervals
        return [Measurement(interval.ended_at, interval.seconds, figure(interval)) for interval in intervals]

    def host_rate(self, counter: Callable[[HostInterval], float | None]) -> Series:
        """Return the growth per second of a counter of its host over time."""
        counts = self.host_series(counter)
        return [count._replace(value=count.value and count.value / count.seconds) for count in counts if count.seconds]

    def latency(self, requests: Sequence[TimedRequest]) -> Series:
        """Return how long requests have waited, without the way from the controller, which the quickest ping shows."""
        distance = min((ping.seconds for ping in self.pings if ping.outcome == "answered"), default=None)
        if distance is None:
            return []
        waited = (request for request in requests if request.outcome != "failed")
        return [Measurement(ended_at, seconds, max(0.0, seconds - distance)) for ended_at, seconds, *_ in waited]
