"""Runs clusters side by side, in threads or on an executor, and yields their reports as they finish."""

from collections import deque
from collections.abc import Hashable, Iterable, Iterator, Mapping, Sequence
from concurrent.futures import FIRST_COMPLETED, Executor, Future, wait
from itertools import islice
from typing import Any, NamedTuple, Protocol

from nornir.core import Nornir
from nornir.core.inventory import Inventory

from nornir_etcd.checks.security import without_security
from nornir_etcd.engine.command import Command
from nornir_etcd.engine.context import RunContext
from nornir_etcd.engine.interruption import abandon, interrupt
from nornir_etcd.engine.one_cluster import run_command, unfinished_report
from nornir_etcd.exceptions import InventoryError, argument
from nornir_etcd.model.cluster import Cluster
from nornir_etcd.plan.rollout import Rollout, RolloutProgress
from nornir_etcd.report.model import ClusterReport, Outcome
from nornir_etcd.util.signals import VERIFY_ADVICE
from nornir_etcd.util.threads import in_this_context

MAX_SESSIONS = 50
"""Maximum SSH sessions at the same time for all clusters (30 hosts take 0.42 s with 20 sessions, 0.37 s with 50)."""
MAX_QUEUED_CLUSTERS = 1000
"""Maximum number of clusters that a read-only run queues in an executor. The executor decides how many run at once."""
AGAIN = "run the same command again"


def rollout_for(run: RunContext) -> Rollout:
    """Return the canary, batch and failure limits of a run. A run that changes no host has no such limits.

    Raises:
        InventoryError: a limit is not a whole number of 0 or more.
    """
    fleet = run.options.fleet
    numbers: dict[str, Any] = {"canary": fleet.canary, "batch": fleet.batch, "max_failures": fleet.max_failures}
    if wrong := [name for name, number in numbers.items() if not isinstance(number, int) or number < 0]:
        expected = "expected a whole number of 0 or more"
        raise InventoryError(*(f"{argument(name)}: {expected}, found {numbers[name]!r}" for name in wrong))
    return Rollout(**numbers) if run.changes_hosts else Rollout()


class Workers(Protocol):
    """The interface of the threads or processes that run a command on clusters."""

    def start(self, cluster: Cluster) -> Future[Any]:
        """Start the command on a cluster, and return its future."""

    def report(self, cluster: Cluster, future: Future[Any], /) -> ClusterReport:
        """Return the report of a cluster that has ended."""


class ThreadWorkers(NamedTuple):
    """Workers that run each cluster in a thread of this process."""

    pool: Executor
    command: Command
    nr: Nornir
    inventory: Inventory
    run: RunContext

    def start(self, cluster: Cluster) -> Future[ClusterReport]:
        """Start the command on a cluster, and return its future."""
        work = in_this_context(run_command)  # The caller's own pool would not pass on the context variables.
        return self.pool.submit(work, self.command, self.nr, self.inventory, cluster, self.run)

    def report(self, _cluster: Cluster, future: Future[ClusterReport], /) -> ClusterReport:
        """Return the report of a cluster that has ended."""
        return future.result()


def threads_for(clusters: Sequence[Cluster]) -> int:
    """Return how many clusters one process runs at the same time."""
    return max(1, MAX_SESSIONS // max(len(cluster.members) for cluster in clusters))


def run_side_by_side(  # noqa: PLR0913 - what runs, where, and in which order
    clusters: Sequence[Cluster],
    workers: Workers,
    rollout: Rollout,
    at_once: int,
    run: RunContext,
    *,
    machines: Mapping[str, frozenset[Hashable]] = {},
) -> Iterator[ClusterReport]:
    """Run the command on the clusters in parallel, and yield a report for each, even if it was not started.

    Clusters start in their given order. `machines` has the shared machines by cluster name. Two clusters that share a
    machine never run at the same time, because each would lock the other out.
    """
    waiting = deque(clusters)
    tally = RolloutProgress()
    running: dict[Future[Any], Cluster] = {}
    try:
        while True:
            count = rollout.startable(tally._replace(running=len(running)), at_once)
            if waiting and count and run.interrupted():
                count = 0
            for cluster in list(islice(_without_shared_machines(waiting, running.values(), machines), count)):
                waiting.remove(cluster)
                running[workers.start(cluster)] = cluster
            if not running:
                break
            # The wait has a timeout, because Python handles a signal that arrives just before a wait only afterwards.
            wait(running, timeout=0.5, return_when=FIRST_COMPLETED)
            run.options.fleet.while_waiting()
            waiting.extend(running.pop(future) for future in _cancel_if_interrupted(running, run))
            for future in [future for future in running if future.done()]:
                report = workers.report(running[future], future)
                del running[future]
                tally = _add_to_tally(tally, report)
                yield report
    except KeyboardInterrupt:  # After a second Ctrl-C, the run no longer waits for steps in progress.
        abandon()
    except (
        SystemExit
    ):  # This comes from the program's own signal handler. Once Python exits, no step can start a thread.
        interrupt()
        wait(running)
        raise
    for cluster in running.values():
        yield unfinished_report(cluster, f"{cluster.name}: interrupted while it was running; {VERIFY_ADVICE}")
    for cluster in waiting:
        yield _unstarted_report(cluster, run, tally)


def _cancel_if_interrupted(futures: Iterable[Future[Any]], run: RunContext) -> list[Future[Any]]:
    """After an interrupt, cancel the futures that still wait in the executor's queue, and return them."""
    queued = [future for future in futures if not (future.running() or future.done())]
    return [future for future in queued if run.interrupted() and future.cancel()]


def _unstarted_report(cluster: Cluster, run: RunContext, tally: RolloutProgress) -> ClusterReport:
    if run.interrupted():
        return unfinished_report(cluster, f"{cluster.name}: not started: the run was interrupted")
    remedy = f"repair that and {AGAIN}, or raise {argument('max_failures')}"
    reason = f"not started, because {tally.bad[-1]} has failed or has problems; {remedy}"
    return unfinished_report(cluster, reason, Outcome.SKIPPED)


def _without_shared_machines(
    waiting: Iterable[Cluster], running: Iterable[Cluster], machines: Mapping[str, frozenset[Hashable]]
) -> Iterator[Cluster]:
    """Yield the waiting clusters that share no machine with a running cluster, or with each other."""
    busy = {machine for cluster in running for machine in machines.get(cluster.name, ())}
    for cluster in waiting:
        if busy.isdisjoint(needed := machines.get(cluster.name, ())):
            busy.update(needed)
            yield cluster


def _add_to_tally(tally: RolloutProgress, report: ClusterReport) -> RolloutProgress:
    if without_security(report).exit_code:
        return tally._replace(bad=(*tally.bad, report.name))
    return tally._replace(changed=tally.changed + report.changed)
