"""The route to a member: directly from the controller, or through its host's SSH session."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import AbstractContextManager, ExitStack, closing, contextmanager, suppress
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Any, NamedTuple, cast

from nornir.core.configuration import Config
from nornir.core.inventory import Host
from nornir.core.plugins.connections import ConnectionPlugin

from nornir_etcd.etcd.http_ports import HttpPort
from nornir_etcd.etcd.transport import MODES_WITH_CERT_FILES
from nornir_etcd.etcd_client import https, tls
from nornir_etcd.etcd_client.borrowed import borrow, borrowed_files, forget_borrowed, use_borrowed
from nornir_etcd.etcd_client.connection import CONNECTION_NAME, FILE_EXTRAS, Etcd, PemFile
from nornir_etcd.exceptions import PkiError, RemoteError
from nornir_etcd.model.cluster import Member
from nornir_etcd.model.paths import layout
from nornir_etcd.signers.store import CertificateStore
from nornir_etcd.ssh.tunnel import Tunnel, existing_tunnel, open_tunnel
from nornir_etcd.unknown import Unknown, read_or_unknown

if TYPE_CHECKING:
    from etcd3 import MultiEndpointEtcd3Client

CONNECT_TIMEOUT_SHARE = 2 / 3
"""Share of `etcd_timeout` for one gRPC connection attempt."""
DIRECT_TIMEOUT_SHARE = 0.5
"""Share of `etcd_timeout` for the direct connection that `etcd_via: auto` tries first. With a timeout of 3 s, this is
enough to resend a lost packet after 1 s (RFC 6298).
"""


class KeptSession:
    """The HTTPS connection that all requests of one observation of a member share.

    The connection must be closed when the observation ends, because an etcd that shuts down waits for connections that
    have sent nothing yet.
    """

    def __init__(self) -> None:
        self.session: https.HttpSession | None = None
        self._opened = ExitStack()

    def open(self, opening: AbstractContextManager[https.HttpSession]) -> https.HttpSession:
        """Close the previous session, open the given one, and keep it open until `close`."""
        self.close()
        self.session = self._opened.enter_context(opening)
        return self.session

    def close(self) -> None:
        """Close the session, if there is one."""
        self.session = None
        self._opened.close()


class Route(NamedTuple):
    """Describes how the controller reaches one member, and opens gRPC and HTTP connections to it.

    Args:
        host: the member's Nornir host, which has the connection options and stores the gRPC connection.
        config: Nornir's configuration.
        member: the member, whose settings have the address and the time limits.
        tunnel: a tunnel through the host's SSH session; None to connect directly from the controller.
        kept: the holder of a shared HTTPS connection; None if each request opens its own.
    """

    host: Host
    config: Config
    member: Member
    tunnel: Tunnel | None
    kept: KeptSession | None = None

    @property
    def address(self) -> str:
        """The member's address: from its manifest if the tunnel has that address, otherwise from the inventory."""
        return (self.tunnel.address if self.tunnel else "") or self.member.address

    @property
    def dial(self) -> tls.Dial:
        """The function that opens a TCP connection, through the tunnel or directly."""
        return self.tunnel.dial if self.tunnel else tls.dial

    @property
    def timeout(self) -> float:
        """The time limit for one request, in seconds."""
        return float(self.member.settings.etcd_timeout)

    @property
    def certificate(self) -> PemFile | None:
        """The client certificate that the controller presents to the member; None if there is none."""
        return connection_extras(self.host, self.member).get("cert") or None

    @property
    def port(self) -> int:
        """The member's client port, unless the connection options name another port."""
        return int(_extras_of(self.host).get("port", self.member.client_port))

    def session(
        self, dial: tls.Dial | None = None, port: HttpPort | None = None
    ) -> AbstractContextManager[https.HttpSession]:
        """Return a context manager that opens an HTTP or HTTPS connection to the member.

        Args:
            dial: a function that opens the TCP connection, instead of `self.dial`.
            port: a port to use instead of the client port. It serves the same certificate, which need not contain this
                port's address.
        """
        extras = connection_extras(self.host, self.member)
        files = {name: extras[name] for name in FILE_EXTRAS if extras.get(name)}
        server_name = str(extras.get("server_name") or self.address)
        dial = dial or self.dial
        port = port or HttpPort(self.address, self.port, has_tls=extras.get("tls") != "none")
        if not port.has_tls:
            return https.plain_session(port.address, port.number, timeout=self.timeout, dial=dial)
        verify = extras.get("tls") not in {"auto", "none"}
        return https.session(
            port.address, port.number, files, timeout=self.timeout, server_name=server_name, verify=verify, dial=dial
        )

    def client(self) -> MultiEndpointEtcd3Client:
        """Return the host's gRPC connection, opened if necessary."""
        if CONNECTION_NAME not in self.host.connections:
            self.host.connections[CONNECTION_NAME] = cast("ConnectionPlugin", self.open_plugin())
        return self.host.connections[CONNECTION_NAME].connection

    def open_plugin(self) -> Etcd:
        """Return a new gRPC connection."""
        extras = {
            # This is shorter than the time for the request, so that the error shows the connection's problem.
            "connect_timeout": self.timeout * CONNECT_TIMEOUT_SHARE,
            "port": self.member.client_port,
            "timeout": self.timeout,
            **connection_extras(self.host, self.member),
        }
        if self.tunnel is not None and "target" not in extras:
            target = self.tunnel.listen(self.address, int(extras["port"]))
            extras = {"server_name": self.address, **extras, "target": target}
        plugin = Etcd()
        plugin.open(self.address, extras=extras)
        return plugin


def switch_to_tunnel(host: Host, config: Config) -> Tunnel:
    """Close the host's gRPC connection, and return its SSH tunnel. Later RPCs go through the tunnel."""
    disconnect(host)
    return open_tunnel(host, config)


def etcd_client(host: Host, config: Config, member: Member) -> MultiEndpointEtcd3Client:
    """Return the host's etcd connection, opened if necessary: see `route_to`.

    Raises:
        PkiError: the controller has no client certificate.
        InventoryError: an option is invalid.
        RemoteError: the configured tunnel cannot be opened.
    """
    borrow_if_needed(host, config, member)
    return route_to(host, config, member).client()


def borrow_if_needed(host: Host, config: Config, member: Member) -> None:
    """Read a client certificate from the member's host, for a task that runs without an observation in a clone."""
    if lacks_files(host, member):
        with suppress(RemoteError):  # The connection then fails, and names both ways to get a certificate.
            use_borrowed(host, borrow(host, config, member, layout(member.settings)))


def route_to(host: Host, config: Config, member: Member) -> Route:
    """Return the route to a member that the last observation used. Without an observation, choose by `etcd_via`."""
    tunnel = existing_tunnel(host)
    via = member.settings.etcd_via
    if tunnel is None and CONNECTION_NAME not in host.connections:
        timeout = member.settings.etcd_timeout * DIRECT_TIMEOUT_SHARE
        is_open = partial(tls.is_port_open, member.address, member.client_port, timeout=timeout)
        if via == "ssh" or (via == "auto" and isinstance(read_or_unknown(is_open), Unknown)):
            tunnel = switch_to_tunnel(host, config)
    return Route(host, config, member, tunnel)


@contextmanager
def open_separate_client(host: Host, config: Config, member: Member) -> Iterator[MultiEndpointEtcd3Client]:
    """Yield a separate etcd connection for another thread, with the current certificate files, and close it.

    It connects directly or through SSH, as in the last observation; without an observation, directly unless `etcd_via`
    is `ssh`.

    Args:
        host: a host of the inventory.
        config: Nornir's configuration.
        member: the host's member.

    Raises:
        PkiError: the controller has no client certificate.
        InventoryError: an option is invalid.
        RemoteError: the configured tunnel cannot be opened.
    """
    tunnel = existing_tunnel(host) or (open_tunnel(host, config) if member.settings.etcd_via == "ssh" else None)
    with closing(Route(host, config, member, tunnel).open_plugin()) as plugin:
        yield plugin.connection


def disconnect(host: Host) -> None:
    """Close the host's gRPC connection, if there is one."""
    if CONNECTION_NAME in host.connections:
        host.close_connection(CONNECTION_NAME)


def reset_connection(host: Host, address: str) -> None:
    """Make the next call open a new connection, because the member restarts, maybe with other files or another address.

    Args:
        host: the member's host.
        address: its address after the restart.
    """
    disconnect(host)
    if tunnel := existing_tunnel(host):
        tunnel.set_address(address)


def use_own_files(host: Host, member: Member) -> None:
    """Make the next call use the controller's certificate files, which have changed. If it has none, borrowed stay."""
    borrowed = borrowed_files(host)
    forget_borrowed(host)
    if borrowed and lacks_files(host, member):
        use_borrowed(host, borrowed)
    disconnect(host)


def connection_extras(host: Host, member: Member) -> Mapping[str, Any]:
    """Return the certificate files to use, and the inventory's other connection options.

    Raises:
        PkiError: the controller has no client certificate, and has borrowed none.
    """
    extras = _extras_of(host)
    client_tls = extras.get("tls", member.tls("client"))
    if client_tls not in MODES_WITH_CERT_FILES:  # The files may be set for a group whose other members need them.
        return {name: value for name, value in extras.items() if name not in FILE_EXTRAS} | {"tls": client_tls}
    if "cacert" in extras:
        return extras
    return {**extras, **(borrowed_files(host) or _stored_files(member, is_mutual=client_tls == "mutual"))}


def uses_stored_files(host: Host, member: Member) -> bool:
    """Whether the connection to a member needs certificate files that the inventory does not name."""
    extras = _extras_of(host)
    return extras.get("tls", member.tls("client")) in MODES_WITH_CERT_FILES and "cacert" not in extras


def lacks_files(host: Host, member: Member) -> bool:
    """Whether the connection to a member needs files that the controller's folder lacks, and none are borrowed."""
    if not uses_stored_files(host, member) or borrowed_files(host):
        return False
    try:
        return not Path(connection_extras(host, member)["cacert"]).is_file()
    except PkiError:
        return True


def _extras_of(host: Host) -> Mapping[str, Any]:
    return host.get_connection_parameters(CONNECTION_NAME).extras or {}


def _stored_files(member: Member, *, is_mutual: bool) -> Mapping[str, str]:
    store = CertificateStore(Path(member.settings.generate_certs_dir))
    return store.client_files() if is_mutual else {"cacert": str(store.cacert())}
