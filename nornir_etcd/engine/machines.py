"""Finds the machines that run members of more than one cluster."""

from collections import Counter
from collections.abc import Sequence

from nornir.core.inventory import Inventory

from nornir_etcd.model.cluster import Cluster
from nornir_etcd.ssh.options import merged_options

Machine = tuple[str, int]
"""The SSH address and port of a machine. Inventory hosts that have the same pair are the same machine."""
MAX_PARALLEL_CLUSTERS = 16
"""Maximum number of clusters that are observed at the same time."""


def shared_machines(inventory: Inventory, clusters: Sequence[Cluster]) -> dict[str, frozenset[Machine]]:
    """Return, by cluster name, the machines that each cluster shares with another cluster."""
    machines = {cluster.name: {machine_of(inventory, host.name) for host in cluster.hosts} for cluster in clusters}
    count = Counter(machine for used in machines.values() for machine in used)
    return {name: frozenset(machine for machine in used if count[machine] > 1) for name, used in machines.items()}


def machine_of(inventory: Inventory, host: str) -> Machine:
    """Return the SSH address and port that identify the machine of an inventory host."""
    login = merged_options(inventory.hosts[host])
    return (login.hostname or host).lower(), login.port or 22
