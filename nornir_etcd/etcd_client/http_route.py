"""Sends HTTP requests to a member: to its client port, or to the port that its flags name for that.

Only its host shows a member's flags. So an observation leaves them with the host's connections, like the tunnel.
"""

import socket
from collections.abc import Callable, Mapping
from contextlib import closing, suppress
from functools import partial
from typing import NamedTuple, TypeVar, cast

from nornir.core.inventory import Host
from nornir.core.plugins.connections import ConnectionPlugin

from nornir_etcd.etcd.http_ports import METRICS_URLS, HttpPort, separate_ports, whitelisted_host
from nornir_etcd.etcd_client import https, tls
from nornir_etcd.etcd_client.route import Route
from nornir_etcd.exceptions import EtcdRefused, EtcdTimeout, NornirEtcdError, RemoteError
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.metrics_urls import metrics_address, metrics_urls
from nornir_etcd.ssh.tunnel import Tunnel
from nornir_etcd.unknown import Unknown

T = TypeVar("T")

CONNECTION_NAME = "etcd_http"


class _Noted(NamedTuple):
    """The member as its host has last shown it, in the shape of a connection, so that it ends with the others."""

    member: MemberState

    def close(self) -> None:
        """Do nothing: each request closes its own connection."""


def note_flags(host: Host, member: MemberState) -> None:
    """Let further requests follow the flags of a member whose host was just read."""
    host.connections[CONNECTION_NAME] = cast("ConnectionPlugin", _Noted(member))


def forget_flags(host: Host) -> None:
    """Send further requests to the client port: the flags may have changed, and the host may be down."""
    host.connections.pop(CONNECTION_NAME, None)


def _noted(host: Host) -> MemberState | None:
    noted = cast("_Noted | None", host.connections.get(CONNECTION_NAME))
    return noted.member if noted else None


def known_flags(host: Host) -> Mapping[str, str]:
    """Return the noted flags. If the host has not shown them, return those that the inventory has."""
    member = _noted(host)
    if member is None:
        return {}
    if not isinstance(member.flags, Unknown):
        return member.flags
    address = metrics_address(member.settings)
    return {METRICS_URLS: metrics_urls(address) if address else "", **member.settings.etcd_extra_args}


def over_http(route: Route, ask: Callable[[https.Session], T]) -> T:
    """Return the result of requests that only read, from the first port that answers them.

    The client port is always among them, because a file may have flags with which etcd was not started yet.

    Raises:
        NornirEtcdError: the error of the first port.
    """
    flags = known_flags(route.host)
    member = _noted(route.host)
    has_ssh = member is not None and member.host.error is None

    def ask_by_name(session: https.Session) -> T:
        return ask(session._replace(host=whitelisted_host(flags)))

    ports = [port for port in separate_ports(flags, route.address) if has_ssh or _is_direct(route, port.address)]
    attempts = [partial(_ask_separate_port, route, port, ask_by_name, has_ssh=has_ssh) for port in ports]
    errors = []
    for attempt in [*attempts, partial(_ask_client_port, route, ask_by_name)]:
        try:
            return attempt()
        except NornirEtcdError as error:  # noqa: PERF203 - each attempt is a connection
            if isinstance(error, EtcdTimeout):  # a member that hangs does so on all ports
                raise
            errors.append(error)
    raise errors[0]


def _ask_client_port(route: Route, ask: Callable[[https.Session], T]) -> T:
    if route.kept is not None and route.kept.session is not None and route.kept.session.is_open:
        with suppress(EtcdRefused):  # the member may have closed it since
            return ask(route.kept.session.renewed())
    with route.session() as session:
        return ask(session)


def _ask_separate_port(route: Route, port: HttpPort, ask: Callable[[https.Session], T], *, has_ssh: bool) -> T:
    with closing(Tunnel(route.host, route.config)) as tunnel:
        dial = partial(_dial_from_host, route, tunnel) if has_ssh else tls.dial
        with route.session(dial, port) as session:
            return ask(session)


def _dial_from_host(route: Route, tunnel: Tunnel, address: str, port: int, timeout: float) -> socket.socket:
    """Connect through the host, which no firewall keeps out. If its sshd forwards nothing, connect from here."""
    try:
        return tunnel.dial(address, port, timeout)
    except RemoteError:
        if not _is_direct(route, address):
            raise
    return tls.dial(address, port, timeout)


def _is_direct(route: Route, address: str) -> bool:
    """Whether the controller may connect to an address. From here, any but the member's may be another machine's."""
    return route.tunnel is None and address == route.member.address
