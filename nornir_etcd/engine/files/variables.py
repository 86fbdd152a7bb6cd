"""The variables that a user's template sees. Each is computed on first use, so an unused one cannot fail."""

from collections.abc import Callable, Iterator, Mapping
from functools import cached_property
from typing import Any

from nornir.core import Nornir
from nornir.core.inventory import Host

from nornir_etcd.engine.groups import member_group
from nornir_etcd.engine.scope import PLAIN_RUNS, RunScope, runbook_scope
from nornir_etcd.etcd_client.plugin import layered_variables
from nornir_etcd.exceptions import InventoryError
from nornir_etcd.settings.layers import Unresolvable, Variables
from nornir_etcd.settings.load import MEMBER_GROUP, NAMES, check_hosts
from nornir_etcd.settings.problems import problem_lines


class BrokenVariable(Exception):
    """A variable's own Jinja cannot be rendered. Its arguments are the name and the reason, which quotes the value."""


class AllHosts(Mapping[str, "TemplateVariables"]):
    """The variables of each host, as in Ansible's `hostvars`. It also has the hosts that a filter has removed."""

    def __init__(self, nr: Nornir) -> None:
        self._nr = nr
        self._runbook_scope = runbook_scope()
        self._variables: dict[str, TemplateVariables] = {}
        self._overrides = self._runbook_scope.overrides if self._runbook_scope else {}

    def __getitem__(self, name: str) -> TemplateVariables:
        if name not in self._variables:
            self._variables[name] = self.variables_of(self._scope.inventory.hosts[name], {})
        return self._variables[name]

    def __iter__(self) -> Iterator[str]:
        return iter(self._scope.inventory.hosts)

    def __len__(self) -> int:
        return len(self._scope.inventory.hosts)

    def variables_of(self, host: Host, arguments: Mapping[str, Any]) -> TemplateVariables:
        """Return a host's variables. The task's `arguments` take precedence over all others.

        Raises:
            InventoryError: one of the host's settings is invalid.
        """
        layered = layered_variables(host)
        checked = check_hosts([layered], self._overrides)[0][host.name]
        if checked.problems:
            raise InventoryError(*problem_lines(checked.problems))
        settings = checked.settings.model_dump(mode="json", exclude_none=True)
        group = member_group(self._nr.inventory)
        derived: dict[str, Callable[[], object]] = {
            "ansible_host": lambda: host.hostname or host.name,
            "ansible_managed": lambda: "Managed by nornir-etcd",
            "etcd_name": lambda: host.name,
            "group_names": lambda: sorted(parent.name for parent in host.extended_groups()),
            "groups": lambda: self._groups,
            "hostvars": lambda: self,
            "inventory_hostname": lambda: host.name,
            MEMBER_GROUP: lambda: group,
        }
        if host.has_parent_group(group):
            derived["cluster"] = lambda: self._scope.cluster_of(host.name)
            derived["etcd_initial_cluster"] = lambda: self._scope.cluster_of(host.name).initial_cluster
        final = {*NAMES, *arguments}
        raw = {
            name: value for name, value in (host.extended_data() | dict(self._overrides)).items() if name not in final
        }
        return TemplateVariables(raw, {**settings, **arguments}, derived)

    @cached_property
    def _scope(self) -> RunScope:
        return self._runbook_scope or PLAIN_RUNS.scope_of(self._nr)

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
