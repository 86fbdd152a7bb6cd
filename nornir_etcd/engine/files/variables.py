"""The variables that a user's template sees. Each is computed on first use, so an unused one cannot fail."""

import threading
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from contextvars import ContextVar
from functools import cached_property
from typing import Any
from weakref import WeakKeyDictionary

from nornir.core import Nornir
from nornir.core.inventory import Host, Inventory
from nornir.core.task import Task

from nornir_etcd.engine.inventory import GROUP, clusters_in, whole_inventory
from nornir_etcd.etcd_client.plugin import layered_variables
from nornir_etcd.exceptions import InventoryError
from nornir_etcd.model.cluster import Cluster
from nornir_etcd.settings.layers import Unresolvable, Variables
from nornir_etcd.settings.load import NAMES, check_hosts
from nornir_etcd.settings.problems import problem_lines


class RunScope:
    """What the templates of all hosts share while one task runs. What needs the whole inventory is computed once.

    Args:
        inventory: all hosts, including those that a filter has removed.
        overrides: the values of --set.
    """

    def __init__(self, inventory: Inventory, overrides: Mapping[str, str]) -> None:
        self.inventory = inventory
        self.overrides = overrides
        self._lock = threading.Lock()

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
    """The scope of a runbook's task. The runbook already has the cluster of its own hosts."""

    def __init__(self, inventory: Inventory, cluster: Cluster, overrides: Mapping[str, str]) -> None:
        super().__init__(inventory, overrides)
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
        return "_PLAIN_RUNS"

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


_PLAIN_RUNS = _PlainRuns()
_SCOPE: ContextVar[RunbookScope | None] = ContextVar("scope", default=None)


@contextmanager
def in_runbook(scope: RunbookScope) -> Iterator[None]:
    """Let this thread's templates see a runbook's scope. An argument would not reach the subtasks of a user's task."""
    token = _SCOPE.set(scope)
    try:
        yield
    finally:
        _SCOPE.reset(token)


class BrokenVariable(Exception):
    """A variable's own Jinja cannot be rendered. Its arguments are the name and the reason, which quotes the value."""


class AllHosts(Mapping[str, "TemplateVariables"]):
    """The variables of each host, as in Ansible's `hostvars`. It also has the hosts that a filter has removed."""

    def __init__(self, nr: Nornir) -> None:
        self._nr = nr
        self._runbook_scope = _SCOPE.get()
        self._variables: dict[str, TemplateVariables] = {}
        self._overrides = self._runbook_scope.overrides if self._runbook_scope else {}

    def __getitem__(self, name: str) -> "TemplateVariables":
        if name not in self._variables:
            self._variables[name] = self.variables_of(self._scope.inventory.hosts[name], {})
        return self._variables[name]

    def __iter__(self) -> Iterator[str]:
        return iter(self._scope.inventory.hosts)

    def __len__(self) -> int:
        return len(self._scope.inventory.hosts)

    def variables_of(self, host: Host, arguments: Mapping[str, Any]) -> "TemplateVariables":
        """Return a host's variables. The task's `arguments` take precedence over all others.

        Raises:
            InventoryError: one of the host's settings is invalid.
        """
        layered = layered_variables(host)
        checked = check_hosts([layered], self._overrides)[0][host.name]
        if checked.problems:
            raise InventoryError(*problem_lines(checked.problems))
        settings = checked.settings.model_dump(mode="json", exclude_none=True)
        derived: dict[str, Callable[[], object]] = {
            "ansible_host": lambda: host.hostname or host.name,
            "ansible_managed": lambda: "Managed by nornir-etcd",
            "etcd_name": lambda: host.name,
            "group_names": lambda: sorted(group.name for group in host.extended_groups()),
            "groups": lambda: self._groups,
            "hostvars": lambda: self,
            "inventory_hostname": lambda: host.name,
        }
        if host.has_parent_group(GROUP):
            derived["cluster"] = lambda: self._scope.cluster_of(host.name)
            derived["etcd_initial_cluster"] = lambda: self._scope.cluster_of(host.name).initial_cluster
        final = {*NAMES, *arguments}
        raw = {
            name: value for name, value in (host.extended_data() | dict(self._overrides)).items() if name not in final
        }
        return TemplateVariables(raw, {**settings, **arguments}, derived)

    @cached_property
    def _scope(self) -> RunScope:
        return self._runbook_scope or _PLAIN_RUNS.scope_of(self._nr)

    @cached_property
    def _groups(self) -> dict[str, list[str]]:
        return self._scope.groups()


class _WithDerived(Variables):
    """Variables that may also refer to derived values, such as `groups`."""

    def __init__(
        self, raw: Mapping[Any, Any], final: Mapping[str, Any], derived: Mapping[str, Callable[[], object]]
    ) -> None:
        super().__init__([("inventory", raw)], final)
        self._derived = derived

    def __contains__(self, key: str) -> bool:
        return super().__contains__(key) or key in self._derived

    def value(self, key: str) -> Any:
        return super().value(key) if super().__contains__(key) else self._derived[key]()


class TemplateVariables(Mapping[str, Any]):
    """The variables of one host.

    Args:
        raw: values from the inventory, which may contain Jinja.
        final: values that are not rendered.
        derived: functions for the names that neither of these has.
    """

    def __init__(
        self, raw: Mapping[Any, Any], final: Mapping[str, Any], derived: Mapping[str, Callable[[], object]]
    ) -> None:
        self._names = [name for name in {**raw, **final, **derived} if isinstance(name, str)]
        self._variables = _WithDerived(raw, final, derived)

    def __getitem__(self, name: str) -> Any:
        try:
            return self._variables.value(name)
        except Unresolvable:
            raise BrokenVariable(*self._variables.problems[-1]) from None

    def __iter__(self) -> Iterator[str]:
        return iter(self._names)

    def __len__(self) -> int:
        return len(self._names)
