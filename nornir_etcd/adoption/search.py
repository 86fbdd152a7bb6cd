"""Finds all members of a cluster, from one of its hosts or more, and from an Ansible inventory if there is one."""

import socket
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from typing import NamedTuple

from nornir_etcd.adoption import reading
from nornir_etcd.adoption.host_facts import HostFacts
from nornir_etcd.adoption.members import ClusterMember, addresses_of, by_host_name, check_urls
from nornir_etcd.adoption.origin import Origin, recognised
from nornir_etcd.adoption.session import Sessions, in_parallel
from nornir_etcd.ansible.ask import Ansible
from nornir_etcd.ansible.connection import Connection
from nornir_etcd.ansible.members import GROUP, load_members
from nornir_etcd.etcd.answers import MemberInfo
from nornir_etcd.etcd.urls import host_in
from nornir_etcd.etcd_client.errors import refusal_cause
from nornir_etcd.exceptions import (
    AuthenticationFailed,
    EtcdError,
    HostKeyUnknown,
    HostRefused,
    InventoryError,
    NornirEtcdError,
    PkiError,
    RemoteError,
)

TALOS = 50000
"""Port of the API of Talos, whose hosts have no SSH server."""


class AnsibleHost(NamedTuple):
    """A host of an Ansible inventory.

    Attributes:
        addresses: where SSH goes, and where etcd listens if that differs (`ip` in Kubespray).
        is_etcd: whether it is in the group `etcd`.
    """

    name: str
    connection: Connection
    addresses: frozenset[str]
    is_etcd: bool


class ReadHost(NamedTuple):
    """A host, with what it shows or why it cannot be read."""

    connection: Connection
    facts: HostFacts = HostFacts()
    error: NornirEtcdError | None = None

    def is_at(self, address: str) -> bool:
        """Whether this is the host with an address."""
        # Without that flag, as after the installation of a package, etcd advertises localhost.
        is_default = address == "localhost" and bool(self.facts.flags)
        return is_default or address in {*self.facts.addresses, self.connection.hostname}


def read_ansible_hosts(inventories: Sequence[Path], group: str = "") -> list[AnsibleHost]:
    """Return the hosts of a group; by default of `etcd`, or all hosts if there is none; none without inventories.

    Only their names, addresses and SSH settings are used.

    Raises:
        InventoryError: Ansible cannot read them.
    """
    if not inventories:
        return []
    is_etcd = bool(group or Ansible(inventories).inventory("all")[0].get(GROUP))
    inventory = load_members(inventories, group=(group or GROUP) if is_etcd else "all", secrets=False)
    shared = inventory.groups.get(GROUP, {})  # an inventory with a single host has its address there
    hosts = []
    for name, member in inventory.members.items():
        addresses = frozenset({member.connection.hostname, str((shared | member.data).get("etcd_address", ""))})
        hosts.append(AnsibleHost(name, member.connection, addresses, is_etcd))
    return hosts


def search(
    sessions: Sessions, connections: Mapping[str, Connection], ansible_hosts: Sequence[AnsibleHost], folder: Path
) -> tuple[Origin, dict[str, ClusterMember], reading.Credentials, list[str]]:
    """Return the cluster of some hosts.

    Args:
        sessions: opens the sessions.
        connections: how to connect to the hosts, by name; one that can be reached is enough.
        ansible_hosts: hosts of an Ansible inventory.
        folder: a private folder.

    Returns:
        Who built it. Its members by the names of their hosts. Its CA, and a client certificate from a host. Why given
        hosts that may not be members cannot be reached, or why etcd did not answer.

    Raises:
        InventoryError: this is no cluster that can be taken over, or these are several.
        NornirEtcdError: no host can be reached, or etcd does not answer.
    """
    hosts = read_hosts(sessions, connections)
    origins = {name: recognised(name, host.facts) for name, host in hosts.items() if not host.error}
    if not origins:
        raise InventoryError(*map(_unreachable, hosts.values()))
    first, origin = next(iter(origins.items()))
    credentials = reading.read_credentials(sessions, first, hosts[first].facts)
    infos, doubts = _member_list(sessions, first, hosts[first].facts, credentials, folder)
    check_urls(infos)
    addresses = [address for info in infos for address in addresses_of(info)]
    strangers = {name: host.error for name, host in hosts.items() if not any(map(host.is_at, addresses))}
    if names := sorted(name for name, error in strangers.items() if not error):
        problem = f"it is not in the same cluster as {first}; adopt one cluster at a time"
        raise InventoryError(*(f"{name}: {problem}" for name in names))
    members = hosts_of(sessions, infos, hosts, ansible_hosts, connections[first])
    return origin, by_host_name(members), credentials, [*doubts, *map(str, strangers.values())]


def read_hosts(sessions: Sessions, connections: Mapping[str, Connection]) -> dict[str, ReadHost]:
    """Return hosts by name. Those that cannot be read come last."""
    failures = sessions.open(connections)
    reached = [name for name in connections if name not in failures]
    facts, unread = in_parallel(lambda name: reading.read_host(sessions, name), reached)
    hosts = {name: ReadHost(connections[name], facts[name]) for name in facts}
    return hosts | {name: ReadHost(connections[name], error=error) for name, error in (failures | unread).items()}


def hosts_of(
    sessions: Sessions,
    infos: Sequence[MemberInfo],
    hosts: Mapping[str, ReadHost],
    ansible_hosts: Sequence[AnsibleHost],
    first: Connection,
) -> list[ClusterMember]:
    """Return live members with their hosts: those that were read, others as Ansible has them or like the first host."""
    by_address = {address: host for host in ansible_hosts for address in host.addresses}
    hosts = dict(hosts)
    near = next((host_in(info.peer_urls[0]) for info in infos if len(info.peer_urls) == 1), "")
    candidates = [sorted(addresses_of(info, first.hostname), key=lambda own: own not in by_address) for info in infos]
    # The controller may reach only one of the members' networks.
    for attempt in range(max(map(len, candidates), default=0)):
        connections: dict[str, Connection] = {}
        for addresses in candidates:
            known = _host_at(addresses, hosts)
            if attempt < len(addresses) and (not known or (known in addresses[:attempt] and _is_away(hosts[known]))):
                address = addresses[attempt]
                ansible_host = by_address.get(address)
                connections[address] = ansible_host.connection if ansible_host else replace(first, hostname=address)
        hosts |= read_hosts(sessions, connections)
    members = []
    for info, addresses in zip(infos, candidates, strict=True):
        name = _host_at(addresses, hosts)
        connection, facts, error = hosts[name]
        ansible_host = by_address.get(addresses[0]) or by_address.get(connection.hostname)
        ansible_name = ansible_host.name if ansible_host else ""
        members.append(ClusterMember(name, info, connection, facts, str(error or ""), ansible_name, near))
    return members


def _host_at(addresses: Sequence[str], hosts: Mapping[str, ReadHost]) -> str:
    """Return the name of the host with one of these addresses, if possible of one that was read; empty without one."""
    names = [name for name, host in hosts.items() if name in addresses or any(map(host.is_at, addresses))]
    return min(names, key=lambda name: (hosts[name].error is not None, name not in addresses), default="")


def _is_away(host: ReadHost) -> bool:
    """Whether a host may answer at another address. One that has refused a login or shown a wrong key would again."""
    return host.error is not None and not isinstance(host.error, (AuthenticationFailed, HostKeyUnknown))


def _member_list(
    sessions: Sessions, name: str, host: HostFacts, credentials: reading.Credentials, folder: Path
) -> tuple[Sequence[MemberInfo], list[str]]:
    """Return the members, and a note if etcd did not answer: its certificates may have expired, or it has no quorum."""
    try:
        return reading.read_members(sessions, name, host, credentials, folder), []
    except (PkiError, EtcdError) as error:
        try:
            infos = reading.members_on_disk(sessions, name, host)
        except (RemoteError, ValueError):
            raise error from None
        source = f"the members are those in the database of {name}"
        if refusal_cause(error):
            return infos, [f"{source}, since etcd refuses to list them: {error.found}"]
        note = f"{source}, since etcd does not answer: {error}"
        return infos, [f"{note}; if its certificates have expired, run `nornir-etcd certs renew`"]


def _unreachable(host: ReadHost) -> str:
    """Return why a host cannot be reached. Hosts of Talos have no SSH server, but an API."""
    if isinstance(host.error, HostRefused):
        with suppress(OSError):
            socket.create_connection((host.connection.hostname, TALOS), timeout=1).close()
            return f"{host.error.host}: this is Talos, which runs its etcd itself; use `talosctl etcd` instead"
    return str(host.error)
