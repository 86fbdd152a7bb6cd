"""Sends HTTP requests to a member: to its client port, or to a separate HTTP port that its flags configure.

A member's flags can only be read on its host. An observation therefore stores them in `host.connections`, beside the
tunnel, for later requests.
"""

import socket
from collections.abc import Callable, Mapping
from contextlib import closing, suppress
from functools import partial
from typing import NamedTuple, cast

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

CONNECTION_NAME = "etcd_http"


class _StoredMember(NamedTuple):
    """The last observed state of a member. It poses as a connection, so Nornir drops it with the real ones."""

    member: MemberState

    def close(self) -> None:
        """Do nothing: each request closes its own connection."""


def remember_flags(host: Host, member: MemberState) -> None:
    """Store a member's newly observed flags on its Nornir host, so that HTTP requests use the right port."""
    host.connections[CONNECTION_NAME] = cast("ConnectionPlugin", _StoredMember(member))


def forget_flags(host: Host) -> None:
    """Drop the stored flags, so that later HTTP requests go to the client port.

    The flags may have changed, and the host may be down.
    """
    host.connections.pop(CONNECTION_NAME, None)


def _stored_member(host: Host) -> MemberState | None:
    stored = cast("_StoredMember | None", host.connections.get(CONNECTION_NAME))
    return stored.member if stored else None


def known_flags(host: Host) -> Mapping[str, str]:
    """Return the flags that `remember_flags` stored, or the inventory's flags if the host could not be read."""
    member = _stored_member(host)
    if member is None:
        return {}
    if not isinstance(member.flags, Unknown):
        return member.flags
    address = metrics_address(member.settings)
    return {METRICS_URLS: metrics_urls(address) if address else "", **member.settings.etcd_extra_args}


def request_over_http[T](route: Route, ask: Callable[[https.HttpSession], T]) -> T:
    """Call `ask` with an HTTP session to each of the member's ports in turn, and return the first result.

    `ask` must only read, because it may be repeated. The client port is always the last attempt, because the member's
    definition may have flags with which etcd has not been started yet.

    Raises:
        NornirEtcdError: a port timed out, or all ports failed. In that case, this is the first port's error.
    """
    flags = known_flags(route.host)
    member = _stored_member(route.host)
    has_ssh = member is not None and member.host.error is None

    def ask_with_host_header(session: https.HttpSession) -> T:
        return ask(session._replace(host=whitelisted_host(flags)))

    ports = [
        port for port in separate_ports(flags, route.address) if has_ssh or _may_dial_directly(route, port.address)
    ]
    attempts = [partial(_ask_separate_port, route, port, ask_with_host_header, has_ssh=has_ssh) for port in ports]
    errors = []
    for attempt in [*attempts, partial(_ask_client_port, route, ask_with_host_header)]:
        try:
            return attempt()
        except NornirEtcdError as error:
            if isinstance(error, EtcdTimeout):  # A member that hangs does so on all ports.
                raise
            errors.append(error)
    raise errors[0]


def _ask_client_port[T](route: Route, ask: Callable[[https.HttpSession], T]) -> T:
    if route.kept is not None and route.kept.session is not None and route.kept.session.is_open:
        with suppress(EtcdRefused):  # The member may have closed the connection since its last use.
            return ask(route.kept.session.with_new_deadline())
    with route.session() as session:
        return ask(session)


def _ask_separate_port[T](route: Route, port: HttpPort, ask: Callable[[https.HttpSession], T], *, has_ssh: bool) -> T:
    with closing(Tunnel(route.host, route.config)) as tunnel:
        dial = partial(_dial_from_host, route, tunnel) if has_ssh else tls.dial
        with route.session(dial, port) as session:
            return ask(session)


def _dial_from_host(route: Route, tunnel: Tunnel, address: str, port: int, timeout: float) -> socket.socket:
    """Connect through SSH, which firewalls do not block. If that fails, connect directly if this is allowed."""
    try:
        return tunnel.dial(address, port, timeout)
    except RemoteError:
        if not _may_dial_directly(route, address):
            raise
    return tls.dial(address, port, timeout)


def _may_dial_directly(route: Route, address: str) -> bool:
    """Return whether the controller may connect to an address without the SSH tunnel.

    Only the member's own address qualifies. From the controller, any other address may lead to a different machine.
    """
    return route.tunnel is None and address == route.member.address
