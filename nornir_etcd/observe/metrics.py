"""Scrapes a member's metrics, and measures its disk latency between two scrapes.

The first scrape comes from the last report, or is taken while the hosts are read. So a run only waits if a disk looks
slow, or if `etcd_metrics_window` asks for a longer measurement.
"""

import time
from collections.abc import Mapping
from http import HTTPStatus

from nornir.core.task import Task

from nornir_etcd.etcd.answers import Metrics, Scrape
from nornir_etcd.etcd.metrics import (
    BACKEND_COMMIT,
    WAL_FSYNC,
    is_continuation,
    may_be_slow,
    parse_metrics,
    read_metrics,
)
from nornir_etcd.etcd_client.http_route import request_over_http
from nornir_etcd.etcd_client.https import HttpAnswer
from nornir_etcd.etcd_client.route import KeptSession, Route
from nornir_etcd.model.cluster import Cluster
from nornir_etcd.ssh.tunnel import existing_tunnel
from nornir_etcd.unknown import Maybe, Unknown, read_or_unknown

METRICS_PATH = "/metrics"
MEASURE_SECONDS = 2
"""The time for which a disk that looks slow is measured. In a shorter window, one stall would decide the result."""


def observe_metrics(task: Task, cluster: Cluster, kept: Mapping[str, KeptSession]) -> Maybe[Scrape]:
    """Scrape the metrics of a member that has just answered. `kept` has the connections, by host name."""
    host = task.host
    route = Route(host, task.nornir.config, cluster.member(host.name), existing_tunnel(host), kept.get(host.name))
    return read_or_unknown(lambda: scrape(route))


def scrape(route: Route, answer: HttpAnswer | None = None) -> Maybe[Scrape]:
    """Parse a member's response to /metrics. If no response is given, request it first."""
    if answer is None:
        answer = request_over_http(route, lambda session: session.get(METRICS_PATH))
    if answer.status != HTTPStatus.OK:
        return Unknown(f"{METRICS_PATH}: expected HTTP status 200, found {answer.status}")
    return parse_metrics(answer.body, time.time())


def measure_metrics(route: Route, last: Maybe[Scrape], first: Scrape | None, *, measure: bool) -> Maybe[Metrics]:
    """Return a member's metrics with its disk latency between two scrapes. Wait and scrape again if necessary.

    Args:
        route: the route to the member, for another scrape if the two are too close in time.
        last: the newest scrape.
        first: an earlier scrape, if there is one.
        measure: if false, the percentiles cover the whole time since the member's start.
    """
    if isinstance(last, Unknown):
        return last
    settings = route.member.settings
    min_seconds = settings.etcd_metrics_window
    if not measure or min_seconds == 0:
        return read_metrics(last)
    first = first if first and is_continuation(last, first) else None
    limits = {WAL_FSYNC: settings.etcd_wal_fsync_warning_ms, BACKEND_COMMIT: settings.etcd_backend_commit_warning_ms}
    if min_seconds is None:
        min_seconds = (
            MEASURE_SECONDS if any(may_be_slow(name, ms / 1000, last, first) for name, ms in limits.items()) else 0
        )
    window = last.at - first.at if first else 0.0
    if window >= min_seconds:
        return read_metrics(last, first, window=max(0.1, round(window, 1)))
    first = first or last
    time.sleep(min(min_seconds, max(0.0, first.at + min_seconds - time.time())))
    last = scrape(route)
    return last if isinstance(last, Unknown) else read_metrics(last, first, window=min_seconds)
