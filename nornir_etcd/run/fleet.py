"""Runs clusters side by side, in threads or on an executor, and yields their reports as they finish."""

from collections import deque
from collections.abc import Callable, Hashable, Iterable, Iterator, Mapping, Sequence
from concurrent.futures import FIRST_COMPLETED, Executor, Future, wait
from itertools import islice
from typing import Any, NamedTuple, Protocol

from nornir.core import Nornir
from nornir.core.inventory import Inventory

from nornir_etcd.checks.security import without_security
from nornir_etcd.context.threads import in_this_context
from nornir_etcd.exceptions import InventoryError, argument
from nornir_etcd.model.cluster import Cluster
from nornir_etcd.plan.rollout import Rollout, Tally
from nornir_etcd.report.model import ClusterReport, Outcome, Report
from nornir_etcd.run.command import Command
from nornir_etcd.run.context import RunContext
from nornir_etcd.run.interruption import interrupt
from nornir_etcd.run.one_cluster import run_command, unfinished

MAX_SESSIONS = 50
"""Maximum SSH sessions at the same time for all clusters (30 hosts take 0.42 s with 20 sessions, 0.37 s with 50)."""
QUEUED = 1000
"""Clusters that an executor gets at once, if nothing stops the run. It decides itself how many of them run."""
AGAIN = "run the same command again"


class Fleet(NamedTuple):
    """Where the clusters of a run are processed, in which order, and who gets their reports. See `runbooks`."""

    executor: Executor | None = None
    results: Callable[[Report], None] | None = None
    canary: int = 0
    batch: int = 0
    max_failures: int = 0

    def rollout(self, run: RunContext) -> Rollout:
        """Return how a run spreads. If it changes no host, it covers all clusters.

        Raises:
            InventoryError: a number is invalid.
        """
        numbers = {name: getattr(self, name) for name in Rollout._fields}
        if wrong := [name for name, number in numbers.items() if not isinstance(number, int) or number < 0]:
            expected = "expected a whole number of 0 or more"
            raise InventoryError(*(f"{argument(name)}: {expected}, found {numbers[name]!r}" for name in wrong))
        return Rollout(**numbers) if run.changes_hosts else Rollout()


class Workers(Protocol):
    """What processes the clusters of a run."""

    def start(self, cluster: Cluster) -> Future[Any]:
        """Start a cluster."""

    def report(self, cluster: Cluster, future: Future[Any], /) -> ClusterReport:
        """Return the report of a cluster that has ended."""


class Threads(NamedTuple):
    """Threads of this process."""

    pool: Executor
    command: Command
    nr: Nornir
    inventory: Inventory
    run: RunContext

    def start(self, cluster: Cluster) -> Future[ClusterReport]:
        """Start a cluster."""
        work = in_this_context(run_command)  # the pool may be the caller's
        return self.pool.submit(work, self.command, self.nr, self.inventory, cluster, self.run)

    def report(self, _cluster: Cluster, future: Future[ClusterReport], /) -> ClusterReport:
        """Return the report of a cluster that has ended."""
        return future.result()


def threads_for(clusters: Sequence[Cluster]) -> int:
    """Return how many clusters one process runs at the same time."""
    return max(1, MAX_SESSIONS // max(len(cluster.members) for cluster in clusters))


def side_by_side(  # noqa: PLR0913 - what runs, where, and in which order
    clusters: Sequence[Cluster],
    workers: Workers,
    rollout: Rollout,
    at_once: int,
    run: RunContext,
    *,
    machines: Mapping[str, frozenset[Hashable]] = {},
) -> Iterator[ClusterReport]:
    """Start the clusters in their order, and yield a report for each of them, also for those that do not start.

    Clusters with one of the same `machines`, by their names, do not run together: each would lock the other out.
    """
    waiting = deque(clusters)
    tally = Tally()
    running: dict[Future[Any], Cluster] = {}
    try:
        while True:
            count = 0 if run.interrupted() else rollout.startable(tally._replace(running=len(running)), at_once)
            for cluster in list(islice(_without_shared_machines(waiting, running.values(), machines), count)):
                waiting.remove(cluster)
                running[workers.start(cluster)] = cluster
            if not running:
                break
            # Python handles a signal that arrives just before a wait only after it, which may be long after Ctrl-C.
            wait(running, timeout=0.5, return_when=FIRST_COMPLETED)
            if run.interrupted():
                waiting.extend(running.pop(future) for future in list(running) if future.cancel())
            for future in [future for future in running if future.done()]:
                report = workers.report(running[future], future)
                del running[future]
                tally = _counted(tally, report)
                yield report
    except KeyboardInterrupt:  # the second one: it no longer waits for the running steps
        interrupt()
    for cluster in running.values():
        yield unfinished(cluster, f"{cluster.name}: interrupted while it was running; {AGAIN}")
    for cluster in waiting:
        if run.interrupted():
            yield unfinished(cluster, f"{cluster.name}: not started: the run was interrupted")
        else:
            remedy = f"repair that and {AGAIN}, or raise {argument('max_failures')}"
            yield unfinished(
                cluster, f"not started, because {tally.bad[-1]} has failed or has problems; {remedy}", Outcome.SKIPPED
            )


def _without_shared_machines(
    waiting: Iterable[Cluster], running: Iterable[Cluster], machines: Mapping[str, frozenset[Hashable]]
) -> Iterator[Cluster]:
    """Yield the clusters that share no machine with a running one, or with each other."""
    busy = {machine for cluster in running for machine in machines.get(cluster.name, ())}
    for cluster in waiting:
        if busy.isdisjoint(own := machines.get(cluster.name, ())):
            busy.update(own)
            yield cluster


def _counted(tally: Tally, report: ClusterReport) -> Tally:
    if without_security(report).exit_code:
        return tally._replace(bad=(*tally.bad, report.name))
    return tally._replace(changed=tally.changed + report.changed)
