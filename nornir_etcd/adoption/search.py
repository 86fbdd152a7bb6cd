"""Finds all members of a cluster, starting from one or more of its hosts and an optional Ansible inventory."""

import socket
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from typing import NamedTuple

from nornir_etcd.adoption import reading
from nornir_etcd.adoption.host_facts import HostFacts
from nornir_etcd.adoption.members import ClusterMember, addresses_of, by_host_name, check_urls
from nornir_etcd.adoption.origin import Origin, recognise_origin
from nornir_etcd.adoption.session import Sessions, run_in_parallel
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

TALOS_API_PORT = 50000
"""Port of the API of Talos, whose hosts have no SSH server."""


class AnsibleHost(NamedTuple):
    """A host of an Ansible inventory.

    Attributes:
        addresses: the host's SSH address, and etcd's address if that differs (`ip` in Kubespray).
        is_etcd: whether it is in the group `etcd`.
    """

    name: str
    connection: Connection
    addresses: frozenset[str]
    is_etcd: bool


class ReadHost(NamedTuple):
    """The result of reading a host: its facts, or the error."""

    connection: Connection
    facts: HostFacts = HostFacts()
    error: NornirEtcdError | None = None

    def is_at(self, address: str) -> bool:
        """Return whether the given address belongs to this host."""
        # Without --initial-advertise-peer-urls, as after the installation of a package, etcd advertises localhost.
        is_default = address == "localhost" and bool(self.facts.flags)
        return is_default or address in {*self.facts.addresses, self.connection.hostname}


def read_ansible_hosts(inventories: Sequence[Path], group: str = "") -> list[AnsibleHost]:
    """Read the hosts of a group from Ansible inventories. Without inventories, return an empty list.

    The default is the group `etcd`, or all hosts if there is no such group. Only the hosts' names, addresses and SSH
    settings are used.

    Raises:
        InventoryError: Ansible cannot read the inventories.
    """
    if not inventories:
        return []
    is_etcd = bool(group or Ansible(inventories).list_inventory("all")[0].get(GROUP))
    inventory = load_members(inventories, group=(group or GROUP) if is_etcd else "all", secrets=False)
    # If the inventory has a single host, its address is among the group's variables.
    shared = inventory.groups.get(GROUP, {})
    hosts = []
    for name, member in inventory.members.items():
        addresses = frozenset({member.connection.hostname, str((shared | member.data).get("etcd_address", ""))})
        hosts.append(AnsibleHost(name, member.connection, addresses, is_etcd))
    return hosts


def search(
    sessions: Sessions, connections: Mapping[str, Connection], ansible_hosts: Sequence[AnsibleHost], folder: Path
) -> tuple[Origin, dict[str, ClusterMember], reading.Credentials, list[str]]:
    """Find the cluster that the given hosts belong to, and read the hosts of all its members.

    Args:
        sessions: the SSH sessions, to which new ones are added.
        connections: the SSH settings of the given hosts, by name. One reachable host is enough.
        ansible_hosts: the hosts of an Ansible inventory.
        folder: a private folder for temporary copies of the credentials.

    Returns:
        The cluster's origin, its members by host name, the credentials from one host, and notes. The notes say why etcd
        did not answer, and why given hosts that may not be members could not be reached.

    Raises:
        InventoryError: the cluster cannot be taken over, or the hosts belong to several clusters.
        NornirEtcdError: no host can be reached, or etcd does not answer.
    """
    hosts = read_hosts(sessions, connections)
    origins = {name: recognise_origin(name, host.facts) for name, host in hosts.items() if not host.error}
    if not origins:
        raise InventoryError(*map(_diagnose_unreachable, hosts.values()))
    first, origin = next(iter(origins.items()))
    credentials = reading.read_credentials(sessions, first, hosts[first].facts)
    infos, doubts = _read_member_list(sessions, first, hosts[first].facts, credentials, folder)
    check_urls(infos)
    addresses = [address for info in infos for address in addresses_of(info)]
    non_members = {name: host.error for name, host in hosts.items() if not any(map(host.is_at, addresses))}
    if names := sorted(name for name, error in non_members.items() if not error):
        problem = f"it is not in the same cluster as {first}; adopt one cluster at a time"
        raise InventoryError(*(f"{name}: {problem}" for name in names))
    members = read_member_hosts(sessions, infos, hosts, ansible_hosts, connections[first])
    return origin, by_host_name(members), credentials, [*doubts, *map(str, non_members.values())]


def read_hosts(sessions: Sessions, connections: Mapping[str, Connection]) -> dict[str, ReadHost]:
    """Log in to hosts and read them in parallel. Return the results by name, with the failed hosts last."""
    failures = sessions.open(connections)
    reached = [name for name in connections if name not in failures]
    facts, unread = run_in_parallel(lambda name: reading.read_host(sessions, name), reached)
    hosts = {name: ReadHost(connections[name], facts[name]) for name in facts}
    return hosts | {name: ReadHost(connections[name], error=error) for name, error in (failures | unread).items()}


def read_member_hosts(
    sessions: Sessions,
    infos: Sequence[MemberInfo],
    hosts: Mapping[str, ReadHost],
    ansible_hosts: Sequence[AnsibleHost],
    first: Connection,
) -> list[ClusterMember]:
    """Return each member with its host, and read the hosts that are not in `hosts` yet.

    These hosts get their SSH settings from the Ansible inventory, or else from the connection `first`.
    """
    by_address = {address: host for host in ansible_hosts for address in host.addresses}
    hosts = dict(hosts)
    near = next((host_in(info.peer_urls[0]) for info in infos if len(info.peer_urls) == 1), "")
    candidates = [
        sorted(addresses_of(info, first.hostname), key=lambda candidate: candidate not in by_address) for info in infos
    ]
    # The controller may reach only one of the members' networks.
    for attempt in range(max(map(len, candidates), default=0)):
        connections: dict[str, Connection] = {}
        for addresses in candidates:
            tried = _host_at(addresses, hosts)
            if attempt < len(addresses) and (
                not tried or (tried in addresses[:attempt] and _may_answer_elsewhere(hosts[tried]))
            ):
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
    """Return the name of a host with one of these addresses, preferably a readable host; empty if there is none."""
    names = [name for name, host in hosts.items() if name in addresses or any(map(host.is_at, addresses))]
    return min(names, key=lambda name: (hosts[name].error is not None, name not in addresses), default="")


def _may_answer_elsewhere(host: ReadHost) -> bool:
    """Return whether a failed host is worth trying at another address. A rejected login or host key would recur."""
    return host.error is not None and not isinstance(host.error, (AuthenticationFailed, HostKeyUnknown))


def _read_member_list(
    sessions: Sessions, name: str, host: HostFacts, credentials: reading.Credentials, folder: Path
) -> tuple[Sequence[MemberInfo], list[str]]:
    """Read the member list from etcd, or else from the host's disk. In that case, also return a note that says why.

    etcd may fail to answer because its certificates have expired, or because it has no quorum.
    """
    try:
        return reading.read_members(sessions, name, host, credentials, folder), []
    except (PkiError, EtcdError) as error:
        try:
            infos = reading.read_stored_members(sessions, name, host)
        except RemoteError, ValueError:
            raise error from None
        source = f"the members are those in the database of {name}"
        if refusal_cause(error):
            return infos, [f"{source}, since etcd refuses to list them: {error.found}"]
        return infos, [f"{source}, since etcd does not answer; `nornir-etcd verify` shows why"]


def _diagnose_unreachable(host: ReadHost) -> str:
    """Return why a host cannot be reached. If it refuses SSH, try the API port of Talos, which has no SSH server."""
    if isinstance(host.error, HostRefused):
        with suppress(OSError):
            socket.create_connection((host.connection.hostname, TALOS_API_PORT), timeout=1).close()
            return f"{host.error.host}: this is Talos, which runs its etcd itself; use `talosctl etcd` instead"
    return str(host.error)
