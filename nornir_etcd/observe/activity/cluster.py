"""Watches all members and hosts of a cluster at the same time, and then reads their logs.

The loops run in threads of their own, because Nornir's runner may take one host after the other.
"""

import time
from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import Future
from dataclasses import replace
from functools import partial

from nornir.core import Nornir
from nornir.core.task import Task

from nornir_etcd.etcd_client.route import Route
from nornir_etcd.etcd_client.watch import sample_writes
from nornir_etcd.model.activity.cluster import ClusterActivity, WatchOptions, interval_seconds
from nornir_etcd.model.activity.host import HostActivity
from nornir_etcd.model.activity.log import LogDigest
from nornir_etcd.model.activity.member import CounterReading, MemberActivity, WrittenKey, intervals_between
from nornir_etcd.model.state import ClusterState
from nornir_etcd.observe.activity.host.watch import watch_host
from nornir_etcd.observe.activity.log.read import read_log_digest
from nornir_etcd.observe.activity.member import WatchPeriod, probe_pings, probe_reads, probe_writes, scrape_into
from nornir_etcd.observe.parallel import run_on_hosts
from nornir_etcd.ssh.tunnel import existing_tunnel
from nornir_etcd.unknown import Maybe, Unknown, read_or_unknown
from nornir_etcd.util.threads import ThreadPool

SAMPLE_SECONDS = 3
LEAD_IN_SECONDS = 90
"""etcd only logs the slowest of a client's lists, and there may be none during the watch."""


def watch_cluster(
    nr: Nornir, state: ClusterState, options: WatchOptions, interrupted: Callable[[], bool]
) -> ClusterActivity:
    """Watch a cluster that was just observed, over the same connections. What cannot be read is `Unknown`."""
    routes = {}
    for member in state.members:
        host = nr.inventory.hosts[member.name]
        routes[member.name] = Route(host, nr.config, member, existing_tunnel(host))
    readings: dict[str, list[CounterReading]] = {name: [] for name in routes}
    period = WatchPeriod(time.time(), options.seconds, time.monotonic(), interrupted)
    with ThreadPool(len(routes) + 1) as pool:
        watches = {
            name: pool.submit(_watch_member, route, state, period, readings[name], write=options.write)
            for name, route in routes.items()
        }
        written = pool.submit(read_or_unknown, partial(_sample_if_busy, routes, readings, period))
        run_on_hosts(nr, await_watch, watches=watches)
    members = [watch.result() for watch in watches.values()]
    if not interrupted():
        logs = run_on_hosts(nr, digest_log, state=state, since=period.started_at - LEAD_IN_SECONDS)
        members = [_with_log(member, logs[member.name], period.started_at) for member in members]
    if not interrupted() and options.logs_since is not None:
        logs = run_on_hosts(nr, digest_log, state=state, since=options.logs_since)
        members = [replace(member, earlier_log=_until(logs[member.name], period.started_at)) for member in members]
    return ClusterActivity(options, period.started_at, members, written.result())


def await_watch(task: Task, watches: Mapping[str, Future[MemberActivity]]) -> None:
    """Wait until a member's watch ends. This is a task, so that Nornir's processors show the progress."""
    watches[task.host.name].result()


def digest_log(task: Task, state: ClusterState, since: float) -> Maybe[LogDigest]:
    """Sum up a member's log on its host."""
    member = state.member(task.host.name)
    part_seconds = interval_seconds(time.time() - since)
    return member.host.error or read_log_digest(
        task.host, task.nornir.config, member, since=since, part_seconds=part_seconds
    )


def _with_log(member: MemberActivity, log: Maybe[LogDigest], start: float) -> MemberActivity:
    if isinstance(log, Unknown):
        return replace(member, log=log)
    during = tuple(events for events in log.events if events.last_at >= start)
    before = tuple(events for events in log.events if events.last_at < start)
    return replace(member, log=log._replace(events=during), lead_in=before)


def _until(log: Maybe[LogDigest], end: float) -> Maybe[LogDigest]:
    if isinstance(log, Unknown):
        return log
    return log._replace(events=tuple(events for events in log.events if events.first_at < end))


def _watch_member(
    route: Route, state: ClusterState, period: WatchPeriod, readings: list[CounterReading], *, write: bool
) -> MemberActivity:
    member = state.member(route.host.name)
    if member.endpoint.is_other_server or member.endpoint.replaced_cluster:
        reason = Unknown("another etcd answers at its address")
        return MemberActivity(member.name, readings=reason, host=_watch_host(route, state, period))
    # The loops share one connection, so it is opened before they start.
    is_open = not isinstance(read_or_unknown(route.client), Unknown)
    # A learner refuses the probes, which would count as failed requests in its metrics.
    is_probed = is_open and not (member.entry and member.entry.is_learner)
    with ThreadPool() as pool:
        host = pool.submit(_watch_host, route, state, period)
        pings = pool.submit(probe_pings, route, period) if is_probed else None
        reads = pool.submit(probe_reads, route, period) if is_probed else None
        writes = pool.submit(probe_writes, route, period) if is_probed and write else None
        scraped = scrape_into(readings, route, period)
    return MemberActivity(
        member.name,
        pings=pings.result() if pings else (),
        reads=reads.result() if reads else (),
        writes=writes.result() if writes else (),
        readings=scraped,
        host=host.result(),
    )


def _watch_host(route: Route, state: ClusterState, period: WatchPeriod) -> Maybe[HostActivity]:
    return watch_host(
        route.host,
        route.config,
        state,
        seconds=period.seconds,
        interval=interval_seconds(period.seconds),
        interrupted=period.interrupted,
    )


def _sample_if_busy(
    routes: Mapping[str, Route], readings: Mapping[str, Sequence[CounterReading]], period: WatchPeriod
) -> Sequence[WrittenKey]:
    """Sample the writes once, as soon as a member's scrapes show many writes or a slow watcher."""
    for _ in period.ticks(1):
        for name, route in routes.items():
            latest = intervals_between(readings[name][-3:])
            if len(latest) > 1 and all(part.has_many_writes or part.end.gauges.slow_watchers for part in latest):
                return sample_writes(route.client(), seconds=SAMPLE_SECONDS)
    return ()
