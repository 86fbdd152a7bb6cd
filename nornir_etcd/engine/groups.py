"""Limits for the groups of an inventory, from whichever plugin it comes.

For each value of a host, Nornir follows every path through its groups, recursively. A cycle or a long chain exhausts
the stack, and with two parents on each level, the number of paths doubles with each.
"""

from collections.abc import Mapping, Sequence
from graphlib import CycleError, TopologicalSorter

from nornir.core.inventory import Inventory

from nornir_etcd.exceptions import InventoryError
from nornir_etcd.settings.problems import shown_name

MAX_CHAIN = 100
"""Groups, of which each is in the next."""
MAX_PATHS = 2000
"""Groups from which a host or a group inherits. One that it reaches on several paths counts for each."""
_MOST_NAMES = 10


def check_groups(inventory: Inventory) -> None:
    """Check the groups of the hosts of an inventory.

    Raises:
        InventoryError: they have a cycle, or exceed a limit.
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
    """Return the first cycle or exceeded limit; empty if there is none.

    Args:
        hosts: the groups of each host.
        groups: the groups of each group.
    """
    try:
        parents_first = list(TopologicalSorter(groups).static_order())
    except CycleError as error:
        cycle = error.args[1][::-1]
        shown = cycle if len(cycle) <= _MOST_NAMES else [*cycle[: _MOST_NAMES - 2], "...", cycle[-1]]
        return f"groups: expected no cycle, found {' in '.join(map(shown_name, shown))}"
    too_many = f"groups: expected to inherit from at most {MAX_PATHS:,} groups, counting each path, found more"
    chains: dict[str, int] = {}
    paths: dict[str, int] = {}
    for name in parents_first:
        parents = groups.get(name, ())
        chains[name] = 1 + max((chains[parent] for parent in parents), default=0)
        paths[name] = sum(1 + paths[parent] for parent in parents)
        if chains[name] > MAX_CHAIN:
            return (
                f"group {shown_name(name)}: groups: expected a chain of at most {MAX_CHAIN} groups, found a longer one"
            )
        if paths[name] > MAX_PATHS:
            return f"group {shown_name(name)}: {too_many}"
    for name, parents in hosts.items():
        if sum(1 + paths.get(parent, 0) for parent in parents) > MAX_PATHS:
            return f"host {shown_name(name)}: {too_many}"
    return ""
