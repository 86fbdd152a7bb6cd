"""Lists the clients that a CA rotation waits for."""

import ipaddress
from collections.abc import Collection, Iterator, Mapping

from nornir_etcd.model.apiserver import CONTAINER
from nornir_etcd.model.clients import ConnectedClients, Socket
from nornir_etcd.model.state import ClusterState
from nornir_etcd.unknown import Unknown

MAX_LISTED = 20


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
    names = sorted(set(_client_names(sockets, state, connected.own_addresses)) - ready)
    if names[MAX_LISTED:]:
        names[MAX_LISTED:] = [f"and {len(names) - MAX_LISTED} more"]
    if sockets:
        subject = "other clients" if updated else "clients"
        yield f"{subject} that are connected now: {', '.join(names) or 'none'}; more may connect only now and then"


def _client_names(
    sockets: Mapping[str, tuple[Socket, ...]], state: ClusterState, own_addresses: Collection[str]
) -> Iterator[str]:
    """Yield a name for the client of each connection: its process if it is on a member's host, or else its address."""
    owners = {
        _connection(host, end.address, end.port, end.peer_address): (end.process, host)
        for host, ends in sockets.items()
        for end in ends
        if end.process
    }
    for host, ends in sockets.items():
        for end in ends:
            if end.port != state.member(host).client_port:
                continue
            process, client_host = owners.get(_connection(host, end.peer_address, end.peer_port, end.address), ("", ""))
            if process and (process, client_host) == (end.process, host):
                continue  # etcd's gRPC gateway is a client of its own member.
            if process:
                yield f"{process} on {client_host}"
            elif end.peer_address in own_addresses:
                yield f"{end.peer_address} (this machine, and so this command)"
            else:
                yield end.peer_address


def _connection(host: str, address: str, port: int, server: str) -> tuple[str, str, int, str]:
    """Return a key for a connection that both of its ends have. Each host has its own loopback addresses."""
    return host if ipaddress.ip_address(address).is_loopback else "", address, port, server
