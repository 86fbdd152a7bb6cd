"""Finds the members of all clusters that are co-located on one machine, and observes them for the gate."""

import time
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import replace
from functools import partial
from typing import NamedTuple

from nornir.core import Nornir
from nornir.core.inventory import Inventory

from nornir_etcd.apply.trial_start.run import FRESH_SECONDS, try_starts
from nornir_etcd.engine.isolation import isolated_nornir
from nornir_etcd.engine.machines import MAX_PARALLEL_CLUSTERS, machine_of
from nornir_etcd.exceptions import InventoryError
from nornir_etcd.model.cluster import Cluster, Member
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.state import ClusterState, cluster_state
from nornir_etcd.observe.apiserver import observe_readiness
from nornir_etcd.observe.gate import observe_for_gate
from nornir_etcd.observe.other_etcds import observe_other_etcds
from nornir_etcd.observe.parallel import run_on_hosts
from nornir_etcd.plan.gate.question import Question
from nornir_etcd.plan.gate.start import starts_to_try
from nornir_etcd.plan.members.absence import is_retired
from nornir_etcd.settings.addresses import is_loopback
from nornir_etcd.settings.problems import short_repr
from nornir_etcd.unknown import Unknown
from nornir_etcd.util.threads import ThreadPool


class ColocatedCluster(NamedTuple):
    """A cluster that has members on a given machine.

    Attributes:
        nr: Nornir with exactly the hosts of the cluster.
        state: the cluster's latest observed state.
        hosts: the inventory names of the cluster's members on the machine, in inventory order.
    """

    nr: Nornir
    state: ClusterState
    hosts: tuple[str, ...]

    @property
    def members(self) -> list[MemberState]:
        """The cluster's members on the machine."""
        return self.state.on(self.hosts)


class ObservedMachine(NamedTuple):
    """A machine, with the observed state of each cluster that has a member on it.

    Attributes:
        tenants: the co-located clusters, beginning with the cluster of `host`.
        host: the inventory host by which the caller has named the machine.
        ssh: whether the hosts are read over SSH.
    """

    tenants: tuple[ColocatedCluster, ...]
    host: str
    ssh: bool

    def observed_again(self) -> ObservedMachine:
        """Observe all clusters on the machine again, and return a copy with their new states."""
        with ThreadPool(max_workers=MAX_PARALLEL_CLUSTERS, thread_name_prefix="machine") as pool:
            states = pool.map(
                lambda colocated: _observe_state(colocated.nr, colocated.state.cluster, ssh=self.ssh), self.tenants
            )
        on_machine = (colocated._replace(state=state) for colocated, state in zip(self.tenants, states, strict=True))
        return self._replace(tenants=tuple(on_machine))

    def question(self, *, judges_start: bool = True) -> Question:
        """Run trial starts and look for other etcd processes. Return the gate's question: may the machine stop?

        Without `judges_start`, it does not matter whether the machine's members would start again.
        """
        question_for = partial(_question, judges_start=judges_start)
        began = time.monotonic()
        trials = [
            try_starts(colocated.nr, starts_to_try(question_for(colocated, colocated.hosts[0])))
            for colocated in self.tenants
        ]
        named_cluster, *other_clusters = (
            self.observed_again() if time.monotonic() - began > FRESH_SECONDS else self
        ).tenants
        neighbours = tuple(
            replace(question_for(colocated, colocated.hosts[0]), trials=results)
            for colocated, results in zip(other_clusters, trials[1:], strict=True)
        )
        state = named_cluster.state
        host = state.observation.hosts[self.host]
        if host.error is None:
            members = [member for colocated in self.tenants for member in colocated.members]
            etcds = run_on_hosts(named_cluster.nr, observe_other_etcds, hosts=[self.host], members=members)[self.host]
            hosts = state.observation.hosts | {self.host: replace(host, other_etcds=etcds)}
            state = cluster_state(state.cluster, replace(state.observation, hosts=hosts))
        return replace(question_for(named_cluster, self.host), state=state, trials=trials[0], neighbours=neighbours)


def _question(colocated: ColocatedCluster, host: str, *, judges_start: bool) -> Question:
    together = frozenset(colocated.hosts) - {host}
    return Question("machine", colocated.state, host, together=together, judges_start=judges_start)


def _observe_state(nr: Nornir, cluster: Cluster, *, ssh: bool) -> ClusterState:
    return cluster_state(cluster, observe_readiness(nr, observe_for_gate(nr, cluster, ssh=ssh)))


@contextmanager
def observe_named_machine(
    nr: Nornir, inventory: Inventory, clusters: Sequence[Cluster], name: str, *, ssh: bool
) -> Iterator[ObservedMachine]:
    """Find a machine by a name, observe all clusters that have a member on it, and yield the result.

    Two inventory hosts are the same machine if they have the same SSH address and port, or if the member address of one
    host is an address of the other.

    Args:
        nr: Nornir.
        inventory: the whole inventory.
        clusters: all clusters of the inventory.
        name: the name or address of a host, or the name of its member.
        ssh: whether to read the hosts.

    Raises:
        InventoryError: no member has this name, or several machines do.
    """
    named_cluster = _cluster_of(inventory, clusters, name)
    ssh = ssh and named_cluster.declared
    with ExitStack() as stack:

        def nornir_for(cluster: Cluster) -> Nornir:
            return stack.enter_context(
                isolated_nornir(nr, [inventory.hosts[member.name] for member in cluster.members])
            )

        named_nr = nornir_for(named_cluster)
        state = _observe_state(named_nr, named_cluster, ssh=ssh)
        named = _member_named(state, name)

        def hosts_here(cluster: Cluster) -> tuple[str, ...]:
            return tuple(member.name for member in cluster.members if _is_on_same_machine(member, named, inventory))

        on_machine = [
            ColocatedCluster(named_nr, state, hosts_here(named_cluster) if named_cluster.declared else (named.name,))
        ]
        for cluster in clusters:
            if cluster is not named_cluster and (hosts := hosts_here(cluster)):
                cluster_nr = nornir_for(cluster)
                on_machine.append(ColocatedCluster(cluster_nr, _observe_state(cluster_nr, cluster, ssh=ssh), hosts))
        tenants = tuple(tenant for tenant in on_machine if not is_retired(tenant.state))
        if not tenants:
            raise InventoryError(f"host: {named.name} has no member, because {named_cluster.name} is retired")
        yield ObservedMachine(tenants, named.name if tenants[0] is on_machine[0] else tenants[0].hosts[0], ssh)


def _is_on_same_machine(member: Member, named: MemberState, inventory: Inventory) -> bool:
    addresses = named.host.addresses
    if not isinstance(addresses, Unknown) and member.address in addresses and not is_loopback(member.address):
        return True
    return machine_of(inventory, member.name) == machine_of(inventory, named.name)


def _cluster_of(inventory: Inventory, clusters: Sequence[Cluster], name: str) -> Cluster:
    """Return the cluster with a host or a member of this name. Members on one machine may have the same name."""
    if not clusters[0].declared:
        return clusters[0]
    members = [(cluster, member) for cluster in clusters for member in cluster.members]
    matches = [(cluster, member) for cluster, member in members if member.name == name]
    matches = matches or [(cluster, member) for cluster, member in members if name in _names(member)]
    if len({machine_of(inventory, member.name) for _, member in matches}) != 1:
        names = [member.name for _, member in matches or members]
        expected = ", ".join(names[:9])
        if names[9:]:
            expected += ", ..."
        raise InventoryError(f"host: expected one of {expected}, found {short_repr(name)}")
    return matches[0][0]


def _names(member: Member) -> set[str]:
    return {member.name, member.address, member.etcd_name}


def _member_named(state: ClusterState, name: str) -> MemberState:
    members = [member for member in state.members if member.name == name]
    members += [
        member for member in state.members if name in _names(member) or (member.entry and member.entry.name == name)
    ]
    # Without a quorum, the members' names are unknown. The gate's answer is then the same for every host.
    if not members and state.member_list is not None:
        names = ", ".join(member.entry.label if member.entry else member.name for member in state.members)
        raise InventoryError(f"host: expected one of {names}, found {short_repr(name)}")
    return (members or state.members)[0]
