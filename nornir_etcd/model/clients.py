"""The connections to the members' client ports, as the hosts show them."""

from collections.abc import Mapping
from typing import NamedTuple

from nornir_etcd.unknown import Maybe


class Socket(NamedTuple):
    """One end of an established TCP connection on a host."""

    address: str
    port: int
    peer_address: str
    peer_port: int
    process: str  # the name of the process that owns it; empty if unknown


class ConnectedClients(NamedTuple):
    """The input of a run that has looked at who uses the members.

    Attributes:
        sockets: the sockets from or to a client port, by host.
        own_addresses: the clients' addresses that belong to the controller.
    """

    sockets: Mapping[str, Maybe[tuple[Socket, ...]]]
    own_addresses: frozenset[str] = frozenset()
