"""The connections to the members' client ports, as the hosts show them."""

from collections.abc import Mapping
from contextlib import suppress
from typing import NamedTuple
from urllib.parse import urlsplit

from nornir_etcd.model.member_state import MemberState
from nornir_etcd.settings.addresses import parse_ip
from nornir_etcd.unknown import Maybe


class Socket(NamedTuple):
    """One end of an established TCP connection on a host."""

    address: str
    port: int
    peer_address: str
    peer_port: int
    process: str  # the name of the process that owns it; empty if unknown
    pid: int = 0  # the ID of that process; 0 if unknown


class ConnectedClients(NamedTuple):
    """The input of a run that has looked at who uses the members.

    Attributes:
        sockets: the sockets from or to a client port, by host.
        own_addresses: the clients' addresses that belong to the controller.
    """

    sockets: Mapping[str, Maybe[tuple[Socket, ...]]]
    own_addresses: frozenset[str] = frozenset()


def client_listeners(member: MemberState) -> set[tuple[str, int]]:
    """Return the addresses and ports at which a member serves clients. An empty address stands for any."""
    listeners = set()
    for url in f"{member.flag('listen-client-urls')},{member.flag('listen-client-http-urls')}".split(","):
        with suppress(ValueError):
            parts = urlsplit(url.strip())
            address = parse_ip(parts.hostname or "")
            if parts.port:
                listeners.add((str(address) if address and not address.is_unspecified else "", parts.port))
    return listeners or {("", member.client_port)}
