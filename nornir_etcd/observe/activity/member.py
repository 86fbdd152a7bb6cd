"""Probes and scrapes one member again and again. Each loop has one request under way at most, so none can pile up."""

import secrets
import time
from collections.abc import Callable, Iterator
from contextlib import closing, suppress
from typing import NamedTuple

from nornir_etcd.etcd.counters import parse_counters
from nornir_etcd.etcd_client.errors import QUORUM_REMEDY, refusal_cause
from nornir_etcd.etcd_client.http_route import request_over_http
from nornir_etcd.etcd_client.lease import grant, revoke
from nornir_etcd.etcd_client.route import KeptSession, Route
from nornir_etcd.etcd_client.rpc import call_etcd, timed_read
from nornir_etcd.exceptions import EtcdError, EtcdRefused, EtcdTimeout, NornirEtcdError
from nornir_etcd.model.activity.cluster import interval_seconds
from nornir_etcd.model.activity.member import CounterReading, TimedRequest
from nornir_etcd.model.own_keys import DIAGNOSE_KEY
from nornir_etcd.observe.metrics import METRICS_PATH
from nornir_etcd.unknown import Maybe, Unknown, read_or_unknown

PROBE_SECONDS = 0.23
"""The time between two probes. It is no multiple of the 100 ms of heartbeats, commits and CPU quotas."""
MAX_WRITES = 200
"""`--write` sends at most this many writes through each member."""
VALUE_BYTES = 1024
LEASE_MARGIN_SECONDS = 30
"""If the run is killed, its key disappears this long after the watch would have ended."""


class WatchPeriod(NamedTuple):
    """The time in which all loops run."""

    started_at: float
    seconds: float
    monotonic_start: float
    interrupted: Callable[[], bool]

    @property
    def elapsed(self) -> float:
        """The seconds since the start."""
        return time.monotonic() - self.monotonic_start

    @property
    def now(self) -> float:
        """The time since the epoch. A step of the controller's clock does not move it."""
        return self.started_at + self.elapsed

    def ticks(self, pause: float) -> Iterator[None]:
        """Yield at the start, then every `pause` seconds unless the caller takes longer, and once at the end."""
        while not self.interrupted():
            begun = self.elapsed
            yield
            if self.elapsed >= self.seconds:
                return
            time.sleep(max(0.0, min(begun + pause, self.seconds) - self.elapsed))

    def timed(self, request: Callable[[], object]) -> TimedRequest:
        """Make a request, and return how long it has waited and how it ended."""
        begun = self.now
        try:
            request()
        except NornirEtcdError as error:
            # That remedy advises this very command.
            outcome = TimedRequest(self.now, self.now - begun, "failed", str(error).removesuffix(f"; {QUORUM_REMEDY}"))
            return outcome._replace(outcome="timeout") if isinstance(error, EtcdTimeout) else outcome
        return TimedRequest(self.now, self.now - begun)


def probe_pings(route: Route, period: WatchPeriod) -> list[TimedRequest]:
    """Time requests for the member's own member list. Even a serializable read would wait for its database."""

    def ping() -> None:
        try:
            call_etcd(route.client(), "Cluster/MemberList", route.timeout)
        except EtcdRefused as error:
            if refusal_cause(error) is None:  # A denial is an answer too.
                raise

    return [period.timed(ping) for _ in period.ticks(PROBE_SECONDS)]


def probe_reads(route: Route, period: WatchPeriod) -> list[TimedRequest]:
    """Time linearizable reads of one key."""
    return [
        period.timed(lambda: timed_read(route.client(), timeout=route.timeout)) for _ in period.ticks(PROBE_SECONDS)
    ]


def probe_writes(route: Route, period: WatchPeriod) -> list[TimedRequest]:
    """Time writes of one key. The key always has a lease, which is revoked at the end or else expires."""
    lease = secrets.randbits(62) + 1
    is_granted = False

    def write() -> None:
        nonlocal is_granted
        if is_granted:
            call_etcd(route.client(), "KV/Put", route.timeout, key=DIAGNOSE_KEY, value=b"." * VALUE_BYTES, lease=lease)
        else:
            grant(route.client(), lease, ttl=int(period.seconds) + LEASE_MARGIN_SECONDS, timeout=route.timeout)
            is_granted = True

    try:
        return [period.timed(write) for _ in period.ticks(max(PROBE_SECONDS, period.seconds / MAX_WRITES))]
    finally:
        with suppress(EtcdError):
            revoke(route.client(), lease, timeout=route.timeout)


def scrape_into(readings: list[CounterReading], route: Route, period: WatchPeriod) -> Maybe[list[CounterReading]]:
    """Append each scrape to `readings`, where other threads can see it. Return them, or why there are not even two."""
    reason = Unknown("it answered only once")
    with closing(KeptSession()) as kept:
        with suppress(NornirEtcdError):  # Without this connection, each scrape opens its own.
            kept.open(route.session())
        for _ in period.ticks(interval_seconds(period.seconds)):
            reading = read_or_unknown(lambda: _scrape(route._replace(kept=kept), period))
            if isinstance(reading, Unknown):
                reason = reading
                kept.close()
            else:
                readings.append(reading)
    return readings if len(readings) > 1 else reason


def _scrape(route: Route, period: WatchPeriod) -> Maybe[CounterReading]:
    answer = request_over_http(route, lambda session: session.get(METRICS_PATH))
    at = period.now
    figures = parse_counters(answer.body)
    return figures if isinstance(figures, Unknown) else CounterReading(at, *figures)
