"""The variables that a user's template sees. Each is computed on first use, so an unused one cannot fail."""

from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from contextvars import ContextVar
from functools import cached_property
from typing import Any, NamedTuple

from nornir.core import Nornir
from nornir.core.inventory import Host, Inventory

from nornir_etcd.engine.inventory import GROUP, clusters_in, whole_inventory
from nornir_etcd.etcd_client.plugin import layered_variables
from nornir_etcd.exceptions import InventoryError
from nornir_etcd.model.cluster import Cluster
from nornir_etcd.settings.layers import Unresolvable, Variables
from nornir_etcd.settings.load import NAMES, check_hosts
from nornir_etcd.settings.problems import problem_lines


class RunbookScope(NamedTuple):
    """What a runbook knows beyond the Nornir object of its task: all hosts, its cluster, and the values of --set."""

    inventory: Inventory
    cluster: Cluster
    overrides: Mapping[str, str]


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
        self._scope = _SCOPE.get()
        self._variables: dict[str, TemplateVariables] = {}
        self._overrides = self._scope.overrides if self._scope else {}

    def __getitem__(self, name: str) -> "TemplateVariables":
        if name not in self._variables:
            self._variables[name] = self.variables_of(self._inventory.hosts[name], {})
        return self._variables[name]

    def __iter__(self) -> Iterator[str]:
        return iter(self._inventory.hosts)

    def __len__(self) -> int:
        return len(self._inventory.hosts)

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
            derived["cluster"] = lambda: self._cluster_of(host.name)
            derived["etcd_initial_cluster"] = lambda: self._cluster_of(host.name).initial_cluster
        final = {*NAMES, *arguments}
        raw = {
            name: value for name, value in (host.extended_data() | dict(self._overrides)).items() if name not in final
        }
        return TemplateVariables(raw, {**settings, **arguments}, derived)

    @cached_property
    def _inventory(self) -> Inventory:
        return self._scope.inventory if self._scope else whole_inventory(self._nr)

    @cached_property
    def _clusters(self) -> tuple[Cluster, ...]:
        return clusters_in(self._inventory, self._overrides)[0]

    @cached_property
    def _groups(self) -> dict[str, list[str]]:
        groups: dict[str, list[str]] = {name: [] for name in self._inventory.groups}
        for host in self._inventory.hosts.values():
            for group in host.extended_groups():
                groups.setdefault(group.name, []).append(host.name)
        return groups | {"all": list(self)}

    def _cluster_of(self, name: str) -> Cluster:
        if self._scope and any(host.name == name for host in self._scope.cluster.hosts):
            return self._scope.cluster
        return next(cluster for cluster in self._clusters for host in cluster.hosts if host.name == name)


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
