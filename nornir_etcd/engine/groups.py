"""Finds the group of the members, and limits the nesting of groups, whichever plugin has loaded the inventory.

To look up a host's variable, Nornir recursively follows every path through the host's groups. A cycle or a long chain
exhausts the stack. If each group has two parents, the number of paths doubles with every level.
"""

from collections.abc import Mapping, Sequence
from graphlib import CycleError, TopologicalSorter

from nornir.core.inventory import Host, Inventory

from nornir_etcd.exceptions import InventoryError
from nornir_etcd.settings.load import MEMBER_GROUP
from nornir_etcd.settings.problems import short_repr, shown_name

DEFAULT_GROUP = "etcd"
"""The group of the members, unless the inventory names another one."""
MAX_GROUP_DEPTH = 100
"""Maximum depth to which groups may be nested."""
MAX_PATHS = 2000
"""Maximum number of groups from which a host or a group inherits. A group counts once for each path to it."""
_MAX_SHOWN_NAMES = 10


def member_group(inventory: Inventory) -> str:
    """Return the name of the group whose hosts are members.

    Raises:
        InventoryError: the inventory's defaults have something else than a name.
    """
    variables: object = inventory.defaults.data
    name = variables.get(MEMBER_GROUP, DEFAULT_GROUP) if isinstance(variables, Mapping) else DEFAULT_GROUP
    if not isinstance(name, str) or not name.strip():
        raise InventoryError(f"defaults: {MEMBER_GROUP}: expected the name of a group, found {short_repr(name)}")
    return name.strip()


def member_hosts(inventory: Inventory) -> dict[str, Host]:
    """Return the hosts in the group of the members, by name."""
    group = member_group(inventory)
    return {name: host for name, host in inventory.hosts.items() if host.has_parent_group(group)}


def require_members(inventory: Inventory) -> dict[str, Host]:
    """Like `member_hosts`, for an inventory that no filter has narrowed.

    Raises:
        InventoryError: the group has no hosts.
    """
    if hosts := member_hosts(inventory):
        return hosts
    group = shown_name(member_group(inventory))
    if not inventory.hosts:
        raise InventoryError(
            f"the inventory has no hosts; add each member to it, such as in hosts.yaml, with `groups: [{group}]`"
        )
    raise InventoryError(
        f"inventory: the group {group} has no hosts; give each member `groups: [{group}]`, "
        f"or set {MEMBER_GROUP} to the name of their group, under `data` in the inventory's defaults"
    )


def check_groups(inventory: Inventory) -> None:
    """Check that Nornir can resolve the groups of all hosts.

    Raises:
        InventoryError: the groups form a cycle, or exceed a limit.
    """
    parents: dict[str, list[str]] = {}
    waiting = [group for host in inventory.hosts.values() for group in host.groups]
    while waiting:
        group = waiting.pop()
        if group.name not in parents:
            parents[group.name] = [parent.name for parent in group.groups]
            waiting += group.groups
    hosts = {name: [group.name for group in host.groups] for name, host in inventory.hosts.items()}
    if problem := group_problem(hosts, parents):
        raise InventoryError(problem)


def group_problem(hosts: Mapping[str, Sequence[str]], groups: Mapping[str, Sequence[str]]) -> str:
    """Return a message about the first cycle or exceeded limit, or an empty string if there is none.

    Args:
        hosts: the groups of each host.
        groups: the parent groups of each group.
    """
    try:
        parents_first = list(TopologicalSorter(groups).static_order())
    except CycleError as error:
        cycle = error.args[1][::-1]
        shown = cycle if len(cycle) <= _MAX_SHOWN_NAMES else [*cycle[: _MAX_SHOWN_NAMES - 2], "...", cycle[-1]]
        return f"groups: expected no cycle, found {' in '.join(map(shown_name, shown))}"
    too_many = f"groups: expected to inherit from at most {MAX_PATHS:,} groups, counting each path, found more"
    chains: dict[str, int] = {}
    paths: dict[str, int] = {}
    for name in parents_first:
        parents = groups.get(name, ())
        chains[name] = 1 + max((chains[parent] for parent in parents), default=0)
        paths[name] = sum(1 + paths[parent] for parent in parents)
        if chains[name] > MAX_GROUP_DEPTH:
            return (
                f"group {shown_name(name)}: groups: "
                f"expected a chain of at most {MAX_GROUP_DEPTH} groups, found a longer one"
            )
        if paths[name] > MAX_PATHS:
            return f"group {shown_name(name)}: {too_many}"
    for name, parents in hosts.items():
        if sum(1 + paths.get(parent, 0) for parent in parents) > MAX_PATHS:
            return f"host {shown_name(name)}: {too_many}"
    return ""
