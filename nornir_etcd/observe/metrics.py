"""Reads a member's metrics, and measures its disk between two readings.

The first reading is that of the last report, or is taken while the hosts are read. So a run waits only for a disk that
looks slow, or as long as `etcd_metrics_window` asks for.
"""

import time
from collections.abc import Mapping
from http import HTTPStatus

from nornir.core.task import Task

from nornir_etcd.etcd.answers import Metrics, Scrape
from nornir_etcd.etcd.metrics import BACKEND_COMMIT, WAL_FSYNC, continues, may_be_slow, parse_metrics, read_metrics
from nornir_etcd.etcd_client.http_route import over_http
from nornir_etcd.etcd_client.https import HttpAnswer
from nornir_etcd.etcd_client.route import KeptSession, Route
from nornir_etcd.model.cluster import Cluster
from nornir_etcd.ssh.tunnel import opened_tunnel
from nornir_etcd.unknown import Maybe, Unknown, maybe

METRICS_PATH = "/metrics"
MEASURE_SECONDS = 2
"""Seconds for which a disk that looks slow is measured. In less time, a single pause would decide."""


def observe_metrics(task: Task, cluster: Cluster, kept: Mapping[str, KeptSession]) -> Maybe[Scrape]:
    """Scrape the metrics of a member that has just answered. `kept` has the connections, by host name."""
    host = task.host
    route = Route(host, task.nornir.config, cluster.member(host.name), opened_tunnel(host), kept.get(host.name))
    return maybe(lambda: scrape(route))


def scrape(route: Route, answer: HttpAnswer | None = None) -> Maybe[Scrape]:
    """Return the values in the answer that a member has just given. Without one, ask it."""
    if answer is None:
        answer = over_http(route, lambda session: session.get(METRICS_PATH))
    if answer.status != HTTPStatus.OK:
        return Unknown(f"{METRICS_PATH}: expected HTTP status 200, found {answer.status}")
    return parse_metrics(answer.body, time.time())


def measured(route: Route, last: Maybe[Scrape], first: Scrape | None, *, measure: bool) -> Maybe[Metrics]:
    """Return what a scrape shows, with what the disk has done since an earlier one.

    Args:
        route: the route to the member, for another scrape if the two are too close.
        last: the newest scrape.
        first: an earlier one, if there is any.
        measure: if not, percentiles cover the time since the member's start.
    """
    if isinstance(last, Unknown):
        return last
    settings = route.member.settings
    least = settings.etcd_metrics_window
    if not measure or least == 0:
        return read_metrics(last)
    first = first if first and continues(last, first) else None
    limits = {WAL_FSYNC: settings.etcd_wal_fsync_warning_ms, BACKEND_COMMIT: settings.etcd_backend_commit_warning_ms}
    if least is None:
        least = MEASURE_SECONDS if any(may_be_slow(name, ms / 1000, last, first) for name, ms in limits.items()) else 0
    window = last.at - first.at if first else 0.0
    if window >= least:
        return read_metrics(last, first, window=max(0.1, round(window, 1)))
    first = first or last
    time.sleep(min(least, max(0.0, first.at + least - time.time())))
    last = scrape(route)
    return last if isinstance(last, Unknown) else read_metrics(last, first, window=least)
