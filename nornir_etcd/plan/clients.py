"""Names the clients of a cluster: those that a CA rotation waits for, and those that a retirement would cut off."""

import ipaddress
from collections.abc import Collection, Iterator, Mapping
from typing import NamedTuple

from nornir_etcd.model.apiserver import CONTAINER
from nornir_etcd.model.clients import ConnectedClients, Socket, client_listeners
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.state import ClusterState
from nornir_etcd.unknown import Unknown

MAX_LISTED = 20
KUBELET = "kubelet"
"""The name of the kubelet's process. It only connects to etcd for its probes."""


class OtherClients(NamedTuple):
    """The clients that are connected to a cluster, except this command, the members themselves and probes.

    Attributes:
        names: the process and the host of each client, or else its address.
        unread: why the connections of a member that may have clients are unknown, by host.
    """

    names: frozenset[str] = frozenset()
    unread: Mapping[str, str] = {}

    @property
    def problem(self) -> str:
        """The text that says who uses the cluster, or may use it; empty if certainly nobody is connected."""
        connected = [f"other clients are connected: {_shortened(self.names)}"] if self.names else []
        unknown = [f"the clients of {host} are not known: {reason}" for host, reason in self.unread.items()]
        return "; ".join((*connected, *unknown))


def client_notes(connected: ConnectedClients | None, state: ClusterState, updated: Collection[str]) -> Iterator[str]:
    """Yield the notes that name the clients.

    Args:
        connected: the connections on the hosts; None if they were not read.
        state: state of the cluster and its hosts.
        updated: the hosts whose API server the rotation has updated.
    """
    if updated:
        subject, verb = ("API server", "is") if len(updated) == 1 else ("API servers", "are")
        yield f"the {subject} on {', '.join(updated)} {verb} ready for the next phase"
    if connected is None:
        return
    sockets = {}
    for host, ends in connected.sockets.items():
        if isinstance(ends, Unknown):
            yield f"the clients of {host} are not known: {ends.reason}"
        else:
            sockets[host] = ends
    ready = {f"{CONTAINER} on {host}" for host in updated}
    remarks = dict.fromkeys(connected.own_addresses, "this machine, and so this command")
    names = set(_client_names(sockets, state, remarks)) - ready
    if sockets:
        subject = "other clients" if updated else "clients"
        yield f"{subject} that are connected now: {_shortened(names) or 'none'}; more may connect only now and then"


def other_clients(connected: ConnectedClients, state: ClusterState) -> OtherClients:
    """Return who is connected to the members, from a reading during which this command had no connection to them."""
    sockets = {host: ends for host, ends in connected.sockets.items() if not isinstance(ends, Unknown)}
    probes = {f"{KUBELET} on {member.name}" for member in state.members}
    unread = {
        host: ends.reason
        for host, ends in connected.sockets.items()
        if isinstance(ends, Unknown) and not state.member(host).is_surely_down
    }
    names = _client_names(sockets, state, dict.fromkeys(connected.own_addresses, "this machine"))
    return OtherClients(frozenset(names) - probes, unread)


def _shortened(names: Collection[str]) -> str:
    listed = sorted(names)
    if listed[MAX_LISTED:]:
        listed[MAX_LISTED:] = [f"and {len(listed) - MAX_LISTED} more"]
    return ", ".join(listed)


def _client_names(
    sockets: Mapping[str, tuple[Socket, ...]], state: ClusterState, remarks: Mapping[str, str]
) -> Iterator[str]:
    """Yield a name for the client of each connection: its process if it is on a member's host, or else its address.

    Args:
        sockets: the sockets from or to a client port, by host.
        state: state of the cluster and its hosts.
        remarks: the words to show behind some addresses.
    """
    owners = {
        _connection(host, end.address, end.port, end.peer_address): (host, end.process, end.pid)
        for host, ends in sockets.items()
        for end in ends
        if end.process
    }
    served = [(host, end) for host, ends in sockets.items() for end in _served_by(state.member(host), ends)]
    # etcd's gRPC gateway is a client of its own member. A proxy may have the same name, so the process ID decides.
    members = {(host, end.process, end.pid) for host, end in served}
    for host, end in served:
        owner = owners.get(_connection(host, end.peer_address, end.peer_port, end.address))
        if owner is None:
            remark = remarks.get(end.peer_address)
            yield f"{end.peer_address} ({remark})" if remark else end.peer_address
        elif owner not in members:
            client_host, process, _ = owner
            yield f"{process} on {client_host}"


def _served_by(member: MemberState, ends: Collection[Socket]) -> list[Socket]:
    """Return the member's ends of its clients' connections. Another cluster may have the same port at another address.

    The process counts too, because the member may still listen at an address that its files no longer have.
    """
    listeners = client_listeners(member)
    known = {end for end in ends if listeners & {("", end.port), (end.address, end.port)}}
    pids = {end.pid for end in known} - {0}
    ports = {port for _, port in listeners}
    return [end for end in ends if end in known or (end.pid in pids and end.port in ports)]


def _connection(host: str, address: str, port: int, server: str) -> tuple[str, str, int, str]:
    """Return a key for a connection that both of its ends have. Each host has its own loopback addresses."""
    return host if ipaddress.ip_address(address).is_loopback else "", address, port, server
