"""Finds the members of an inventory that one machine carries, and observes them for the gate."""

import time
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import replace
from typing import NamedTuple

from nornir.core import Nornir
from nornir.core.inventory import Inventory

from nornir_etcd.apply.trial_start.run import FRESH_SECONDS, try_starts
from nornir_etcd.engine.isolation import isolated
from nornir_etcd.engine.machines import AT_ONCE, machine_of
from nornir_etcd.exceptions import InventoryError
from nornir_etcd.model.cluster import Cluster, Member
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.state import ClusterState, cluster_state
from nornir_etcd.observe.apiserver import with_readiness
from nornir_etcd.observe.cluster import run_on_hosts
from nornir_etcd.observe.gate import observe_for_gate
from nornir_etcd.observe.other_etcds import observe_other_etcds
from nornir_etcd.plan.gate.question import Question
from nornir_etcd.plan.gate.start import starts_to_try
from nornir_etcd.settings.addresses import is_loopback
from nornir_etcd.settings.problems import shortened
from nornir_etcd.unknown import Unknown
from nornir_etcd.util.threads import ThreadPool


class Tenant(NamedTuple):
    """A cluster that has members on the machine.

    Attributes:
        nr: Nornir with exactly the hosts of the cluster.
        state: its latest state.
        hosts: the hosts of these members, in inventory order.
    """

    nr: Nornir
    state: ClusterState
    hosts: tuple[str, ...]

    @property
    def members(self) -> list[MemberState]:
        """Its members on the machine."""
        return self.state.on(self.hosts)


class ObservedMachine(NamedTuple):
    """A machine with members of an inventory.

    Attributes:
        tenants: its clusters. That of `host` comes first.
        host: the inventory's host by which it was named.
        ssh: whether hosts are read.
    """

    tenants: tuple[Tenant, ...]
    host: str
    ssh: bool

    def observed_again(self) -> "ObservedMachine":
        """Return it with a new state of each cluster."""
        with ThreadPool(max_workers=AT_ONCE, thread_name_prefix="machine") as pool:
            states = pool.map(lambda tenant: _observed(tenant.nr, tenant.state.cluster, ssh=self.ssh), self.tenants)
        tenants = (tenant._replace(state=state) for tenant, state in zip(self.tenants, states, strict=True))
        return self._replace(tenants=tuple(tenants))

    def question(self) -> Question:
        """Return the question whether the machine may stop, with the trial starts and the other etcds on it."""
        began = time.monotonic()
        trials = [try_starts(tenant.nr, starts_to_try(_question(tenant, tenant.hosts[0]))) for tenant in self.tenants]
        own, *others = (self.observed_again() if time.monotonic() - began > FRESH_SECONDS else self).tenants
        neighbours = tuple(
            replace(_question(tenant, tenant.hosts[0]), trials=results)
            for tenant, results in zip(others, trials[1:], strict=True)
        )
        state = own.state
        host = state.observation.hosts[self.host]
        if host.error is None:
            members = [member for tenant in self.tenants for member in tenant.members]
            etcds = run_on_hosts(own.nr, observe_other_etcds, hosts=[self.host], members=members)[self.host]
            hosts = state.observation.hosts | {self.host: replace(host, other_etcds=etcds)}
            state = cluster_state(state.cluster, replace(state.observation, hosts=hosts))
        return replace(_question(own, self.host), state=state, trials=trials[0], neighbours=neighbours)


def _question(tenant: Tenant, host: str) -> Question:
    return Question("machine", tenant.state, host, together=frozenset(tenant.hosts) - {host})


def _observed(nr: Nornir, cluster: Cluster, *, ssh: bool) -> ClusterState:
    return cluster_state(cluster, with_readiness(nr, observe_for_gate(nr, cluster, ssh=ssh)))


@contextmanager
def machine_named(
    nr: Nornir, inventory: Inventory, clusters: Sequence[Cluster], name: str, *, ssh: bool
) -> Iterator[ObservedMachine]:
    """Observe the clusters on a machine, and yield it.

    Hosts are one machine if they have the same address and port for SSH, or if one has the other's member address.

    Args:
        nr: Nornir.
        inventory: the whole inventory.
        clusters: all its clusters.
        name: the name or address of a host, or the name of its member.
        ssh: whether to read the hosts.

    Raises:
        InventoryError: no member has this name, or several machines do.
    """
    own = _cluster_of(inventory, clusters, name)
    ssh = ssh and own.declared
    with ExitStack() as stack:

        def limited(cluster: Cluster) -> Nornir:
            return stack.enter_context(isolated(nr, [inventory.hosts[member.name] for member in cluster.members]))

        own_nr = limited(own)
        state = _observed(own_nr, own, ssh=ssh)
        named = _member_named(state, name)

        def hosts_here(cluster: Cluster) -> tuple[str, ...]:
            return tuple(member.name for member in cluster.members if _is_beside(member, named, inventory))

        tenants = [Tenant(own_nr, state, hosts_here(own) if own.declared else (named.name,))]
        for cluster in clusters:
            if cluster is not own and (hosts := hosts_here(cluster)):
                cluster_nr = limited(cluster)
                tenants.append(Tenant(cluster_nr, _observed(cluster_nr, cluster, ssh=ssh), hosts))
        yield ObservedMachine(tuple(tenants), named.name, ssh)


def _is_beside(member: Member, named: MemberState, inventory: Inventory) -> bool:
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
        expected = ", ".join(names[:9]) + ", ..." * bool(names[9:])
        raise InventoryError(f"host: expected one of {expected}, found {shortened(name)}")
    return matches[0][0]


def _names(member: Member) -> set[str]:
    return {member.name, member.address, member.etcd_name}


def _member_named(state: ClusterState, name: str) -> MemberState:
    members = [member for member in state.members if member.name == name]
    members += [
        member for member in state.members if name in _names(member) or (member.entry and member.entry.name == name)
    ]
    # Only the members know their names, so without a quorum any host gets the same answer.
    if not members and state.live is not None:
        names = ", ".join(member.entry.label if member.entry else member.name for member in state.members)
        raise InventoryError(f"host: expected one of {names}, found {shortened(name)}")
    return (members or state.members)[0]
