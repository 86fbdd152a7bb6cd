"""What all hosts share during one task, so that work for the whole inventory or cluster is not done for each host."""

import threading
from collections import Counter
from collections.abc import Callable, Hashable, Iterator, Mapping
from concurrent.futures import Future
from contextlib import contextmanager
from contextvars import ContextVar
from functools import cached_property
from typing import Any
from weakref import WeakKeyDictionary

from nornir.core import Nornir
from nornir.core.inventory import Inventory
from nornir.core.task import Task

from nornir_etcd.engine.inventory import clusters_in, whole_inventory
from nornir_etcd.exceptions import InventoryError
from nornir_etcd.model.cluster import Cluster


class RunScope:
    """What all hosts share while one task runs. What needs the whole inventory is computed once.

    Args:
        inventory: all hosts, including those that a filter has removed.
        overrides: the values of --set.
    """

    def __init__(self, inventory: Inventory, overrides: Mapping[str, str]) -> None:
        self.inventory = inventory
        self.overrides = overrides
        self._lock = threading.Lock()
        self._calls: Counter[tuple[Hashable, str]] = Counter()
        self._results: dict[Hashable, Future[Any]] = {}

    def once[Result](self, key: Hashable, host: str, work: Callable[[], Result]) -> Result:
        """Call `work` for the first host that asks with this key, and give its result to the other hosts too.

        A user's task may run the same subtask twice, so a host's second call gets a second result.
        """
        own: Future[Result] = Future()
        with self._lock:
            self._calls[key, host] += 1
            shared: Future[Result] = self._results.setdefault((key, self._calls[key, host]), own)
        if shared is own:
            try:
                own.set_result(work())
            except BaseException as error:  # noqa: BLE001 - every host raises it below
                own.set_exception(error)
        return shared.result()

    def cluster_of(self, name: str) -> Cluster:
        """Return a host's cluster.

        Raises:
            InventoryError: with every problem in the inventory.
        """
        with self._lock:
            clusters = self._clusters
        if isinstance(clusters, InventoryError):
            raise InventoryError(*clusters.problems)
        return clusters[name]

    def groups(self) -> dict[str, list[str]]:
        """Return the hosts of each group. The lists are copies, because a template may change them."""
        with self._lock:
            return {name: hosts.copy() for name, hosts in self._groups.items()}

    @cached_property
    def _clusters(self) -> dict[str, Cluster] | InventoryError:
        try:
            clusters, _ = clusters_in(self.inventory, self.overrides)
        except InventoryError as error:  # It is returned, so that it is cached too.
            return error
        return {host.name: cluster for cluster in clusters for host in cluster.hosts}

    @cached_property
    def _groups(self) -> dict[str, list[str]]:
        groups: dict[str, list[str]] = {name: [] for name in self.inventory.groups}
        for host in self.inventory.hosts.values():
            for group in host.extended_groups():
                groups.setdefault(group.name, []).append(host.name)
        return groups | {"all": list(self.inventory.hosts)}


class RunbookScope(RunScope):
    """The scope of a runbook's task. The runbook already has the cluster of its own hosts.

    Attributes:
        turn_of: the host that the gate has allowed the task to disturb; empty if there is none.
        reads: whether the runbook has promised that the task changes nothing.
    """

    def __init__(
        self,
        inventory: Inventory,
        cluster: Cluster,
        overrides: Mapping[str, str],
        turn_of: str = "",
        *,
        reads: bool = False,
    ) -> None:
        super().__init__(inventory, overrides)
        self.turn_of = turn_of
        self.reads = reads
        self._cluster = cluster

    def cluster_of(self, name: str) -> Cluster:
        """Return a host's cluster."""
        if any(host.name == name for host in self._cluster.hosts):
            return self._cluster
        return super().cluster_of(name)


class _PlainRuns:
    """A Nornir processor that keeps the scope of each `nr.run` outside of a runbook, and only for that run.

    A program may change its inventory between two runs. A task cannot tell to which run it belongs: only a processor
    learns when one starts.
    """

    def __init__(self) -> None:
        self._scopes: WeakKeyDictionary[Nornir, RunScope] = WeakKeyDictionary()
        self._lock = threading.Lock()

    def __reduce__(self) -> str:
        """Let a Nornir object be copied and pickled, although this processor has a lock."""
        return "PLAIN_RUNS"

    def scope_of(self, nr: Nornir) -> RunScope:
        """Return the scope of the current run, and make sure that Nornir reports the start of the next one."""
        with self._lock:
            if self not in nr.processors:
                nr.processors.append(self)
                self._scopes.pop(nr, None)
            if (scope := self._scopes.get(nr)) is None:
                scope = self._scopes[nr] = RunScope(whole_inventory(nr), {})
            return scope

    def task_started(self, task: Task) -> None:
        self._scopes.pop(task.nornir, None)

    def _ignore(self, *_arguments: object, **_keywords: object) -> None:
        """Ignore one of Nornir's other calls."""

    task_completed = task_instance_started = task_instance_completed = _ignore
    subtask_instance_started = subtask_instance_completed = _ignore


PLAIN_RUNS = _PlainRuns()
_SCOPE: ContextVar[RunbookScope | None] = ContextVar("scope", default=None)


@contextmanager
def in_runbook(scope: RunbookScope) -> Iterator[None]:
    """Let this thread's tasks see a runbook's scope. An argument would not reach the subtasks of a user's task."""
    token = _SCOPE.set(scope)
    try:
        yield
    finally:
        _SCOPE.reset(token)


def scope_of(nr: Nornir) -> RunScope:
    """Return the scope of the task that this thread runs: its runbook's, or that of its `nr.run`."""
    return _SCOPE.get() or PLAIN_RUNS.scope_of(nr)


def runbook_scope() -> RunbookScope | None:
    """Return the scope of the runbook whose task this thread runs; None under a plain `nr.run`."""
    return _SCOPE.get()
