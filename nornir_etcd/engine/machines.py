"""Clusters that share machines: which ones do, and how a machine is recognised."""

from collections import Counter
from collections.abc import Sequence

from nornir.core.inventory import Inventory

from nornir_etcd.model.cluster import Cluster
from nornir_etcd.ssh.options import merged_options

Machine = tuple[str, int]
"""Hosts of an inventory are the same machine if they have the same address and port for SSH."""
AT_ONCE = 16
"""Clusters that are observed at the same time."""


def shared_machines(inventory: Inventory, clusters: Sequence[Cluster]) -> dict[str, frozenset[Machine]]:
    """Return the machines of each cluster that also have a member of another one, by the cluster's name."""
    machines = {cluster.name: {machine_of(inventory, host.name) for host in cluster.hosts} for cluster in clusters}
    count = Counter(machine for own in machines.values() for machine in own)
    return {name: frozenset(machine for machine in own if count[machine] > 1) for name, own in machines.items()}


def machine_of(inventory: Inventory, host: str) -> Machine:
    """Return the machine of an inventory's host."""
    login = merged_options(inventory.hosts[host])
    return (login.hostname or host).lower(), login.port or 22
