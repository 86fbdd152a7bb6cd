"""Connects to etcd through its host's SSH session, on direct-tcpip channels."""

from __future__ import annotations

import contextlib
import select
import shutil
import socket
import tempfile
import threading
from collections.abc import Callable
from pathlib import Path
from typing import cast

import paramiko
from nornir.core.configuration import Config
from nornir.core.inventory import Host
from nornir.core.plugins.connections import ConnectionPlugin

from nornir_etcd.etcd.urls import url_host
from nornir_etcd.exceptions import ConnectionLost, EtcdUnreachable, NornirEtcdError, RemoteError
from nornir_etcd.ssh.result import host_in_errors
from nornir_etcd.ssh.session import CONNECTION_NAME as SSH
from nornir_etcd.ssh.session import LeanLinux, connect
from nornir_etcd.ssh.transport import ChannelRefused

CONNECTION_NAME = "etcd_tunnel"
"""A host stores its tunnel under this name, so that it is closed with the host's connections."""
DIAL_TIMEOUT = 2.0
"""Seconds to connect from the host to its etcd. A longer time would exceed gRPC's own attempt."""

_CLOSE_SECONDS = 2.0
_ACCEPT_SECONDS = 4.0  # for a socket that is being accepted when the listener closes
_BACKLOG = 16
_FOLDERS: set[str] = set()
_PROHIBITED = 1  # SSH_OPEN_ADMINISTRATIVELY_PROHIBITED, RFC 4254, 5.1


class Tunnel:
    """Connections to one host's own ports through its SSH session.

    All connections are channels in the session that scripts also use. So there is no second handshake, and sshd's
    MaxSessions does not apply, because it limits only shells and commands (sshd_config(5)). Nothing is buffered here:
    SSH's windows and the sockets' buffers limit the flow. Thread-safe.

    Args:
        host: a host of the inventory.
        config: Nornir's configuration.
    """

    def __init__(self, host: Host, config: Config) -> None:
        self._host = host
        self._config = config
        self._lock = threading.Lock()
        self._links: set[ForwardedConnection] = set()
        self._listener: TunnelSocket | None = None
        self._closed = False
        self.address = ""
        """The address on which etcd listens on the host, from its manifest; empty to use the inventory's."""

    @property
    def connection(self) -> Tunnel:
        """The tunnel itself: Nornir reads the established connection from here."""
        return self

    def aim(self, address: str) -> None:
        """Set the address on which etcd now listens. If a target has another address, it is closed."""
        if address != self.address and self._listener is not None:
            self._listener.close()
            self._listener = None
        self.address = address

    def dial(self, address: str, port: int, timeout: float) -> socket.socket:
        """Connect from the host. Opens a new session if there is none, or if the last one has died.

        Args:
            address: IP address or name, as seen from the host.
            port: TCP port.
            timeout: seconds for the connection, and for each read from the socket.

        Returns:
            A socket that is connected to the channel.

        Raises:
            ConnectionRefusedError: nothing listens on the port.
            RemoteError: there is no session, no channel, or no connection from the host, so it is unknown whether the
                port is open.
        """
        connect(self._host, self._config)
        near, far_end = socket.socketpair()
        try:
            self._forward(far_end, address, port, timeout)
        except BaseException:
            near.close()
            far_end.close()
            raise
        near.settimeout(timeout)
        return near

    def channel(self, address: str, port: int, timeout: float) -> paramiko.Channel:
        """Like `dial` in an open session, but return the channel itself: it needs no threads. The caller closes it."""
        with host_in_errors(self._host.name):
            return self._open_channel(address, port, timeout)

    def listen(self, address: str, port: int) -> str:
        """Return a gRPC target that connects to this port on the host.

        It is a Unix socket that only this user can open. If there is no session, it is opened now. If the session dies,
        new connections are closed until `connect` opens the next session. Further calls return the same target.

        Args:
            address: IP address or name, as seen from the host.
            port: TCP port.

        Raises:
            RemoteError: there is no session, or no folder for the socket.
        """
        connect(self._host, self._config)
        if self._listener is None:
            name = f"{address}:{port}"  # gRPC's errors contain the target, and so this address
            self._listener = TunnelSocket(name, lambda accepted: self._forward(accepted, address, port, DIAL_TIMEOUT))
        return self._listener.target

    def trouble(self) -> NornirEtcdError | None:
        """Return why the last connection to the target failed; None if it did not.

        gRPC itself only notices that its connection was closed. Returns an EtcdUnreachable if nothing listens,
        otherwise a RemoteError.
        """
        return self._listener.trouble if self._listener else None

    def close(self) -> None:
        """Close every connection and the target; the SSH session stays."""
        if self._listener is not None:
            self._listener.close()
        with self._lock:
            self._closed = True
            links = list(self._links)
        for link in links:
            link.close()
        for link in links:
            link.join(_CLOSE_SECONDS)

    def _forward(self, local: socket.socket, address: str, port: int, timeout: float) -> None:
        """Transfer data between a socket and a new channel.

        Raises:
            ConnectionRefusedError: nothing listens on the port.
            RemoteError: there is no channel.
        """
        link = ForwardedConnection(local, self.channel(address, port, timeout), self._links.discard)
        with self._lock:
            self._links.add(link)
            link.start()
            if self._closed:  # while the channel was opened
                link.close()

    def _open_channel(self, address: str, port: int, timeout: float) -> paramiko.Channel:
        plugin = self._host.connections.get(SSH)
        transport = None if plugin is None or self._closed else cast("LeanLinux", plugin.connection).transport
        name = f"{url_host(address)}:{port}"
        lost = ConnectionLost(f"port {name} cannot be reached", found="no open SSH session")
        if transport is None or not transport.is_active():
            raise lost
        try:
            return transport.open_channel("direct-tcpip", (address, port), ("127.0.0.1", 0), timeout=timeout)
        except ChannelRefused as cause:
            raise _channel_error(name, cause) from cause
        except (paramiko.SSHException, EOFError, OSError) as cause:
            if not transport.is_active():
                raise lost from cause
            raise _unreachable(name, f"no answer within {timeout:g} s") from cause


def open_tunnel(host: Host, config: Config) -> Tunnel:
    """Return the host's tunnel; creates one if there is none. It is closed with the host's connections.

    This does not connect yet.

    Args:
        host: a host of the inventory.
        config: Nornir's configuration.
    """
    tunnel = Tunnel(host, config)
    # Add it manually: Nornir's own open_connection creates plugins without their host, but this one needs it.
    return cast("Tunnel", host.connections.setdefault(CONNECTION_NAME, cast("ConnectionPlugin", tunnel)))


def opened_tunnel(host: Host) -> Tunnel | None:
    """Return the host's tunnel, or None if there is none."""
    return cast("Tunnel | None", host.connections.get(CONNECTION_NAME))


def _channel_error(port: str, cause: ChannelRefused) -> Exception:
    if cause.code == _PROHIBITED:
        return RemoteError(
            f"sshd forwards no connections to {port}",
            found=cause.text.lower(),
            remedy="allow local port forwarding in the host's sshd_config (AllowTcpForwarding, DisableForwarding, "
            "PermitOpen) and for the key in authorized_keys (restrict, no-port-forwarding), or let the controller "
            "reach the port and set etcd_via: direct",
        )
    if "connection refused" in cause.message.lower():
        return ConnectionRefusedError(cause.message)
    return _unreachable(port, (cause.message or cause.text).lower())


def _unreachable(port: str, reason: str) -> RemoteError:
    return RemoteError(
        f"port {port} could not be checked through SSH, because the host itself cannot connect to it",
        found=reason,
        remedy="if the host has another address, set etcd_address to it, and run `nornir-etcd members apply`",
    )


_CHUNK = 32 * 1024
GONE = (OSError, EOFError, paramiko.SSHException)
"""One end is closed. paramiko raises any of these, also if a channel is closed."""


class ForwardedConnection(threading.Thread):
    """One connection: a local socket, a channel, and a thread for each direction. It ends when either end closes.

    Nothing is buffered: if the reader stops, the sender stops too.

    Args:
        near: the socket; closed with the link.
        far: the channel; closed with the link.
        forget: called with the link after it has ended.
    """

    def __init__(
        self, near: socket.socket, far: paramiko.Channel, forget: Callable[[ForwardedConnection], None]
    ) -> None:
        super().__init__(daemon=True, name="tunnel-down")
        self._near = near
        self._far = far
        self._forget = forget
        self._up = threading.Thread(target=self._carry, args=(near.recv, far.sendall), daemon=True, name="tunnel-up")

    def run(self) -> None:
        """Transfer data in both directions until both have ended."""
        self._up.start()
        self._carry(self._far.recv, self._near.sendall)
        self._up.join()
        self._near.close()
        self._forget(self)

    def close(self) -> None:
        """End both directions. This wakes up threads that wait for either end."""
        with contextlib.suppress(*GONE):  # the session has died
            self._far.close()
        with contextlib.suppress(OSError):  # the other end is already closed
            self._near.shutdown(socket.SHUT_RDWR)

    def _carry(self, receive: Callable[[int], bytes], send: Callable[[bytes], object]) -> None:
        with contextlib.suppress(*GONE):
            while data := receive(_CHUNK):
                send(data)
        self.close()


class TunnelSocket:
    """A Unix socket in a folder that only this user can access, and the thread that accepts connections.

    Args:
        name: name of the socket: the address and port that it connects to.
        forward: connects an accepted socket; raises ConnectionRefusedError or RemoteError.

    Raises:
        RemoteError: the socket cannot be created.
    """

    trouble: NornirEtcdError | None = None
    """Why the last accepted socket could not be connected; None if it could."""

    def __init__(self, name: str, forward: Callable[[socket.socket], None]) -> None:
        self._name = name
        self._forward = forward
        self._folder = ""
        self._socket = socket.socket(socket.AF_UNIX)
        try:
            self._folder = tempfile.mkdtemp(prefix="nornir-etcd-")  # 0700
            _FOLDERS.add(self._folder)
            self._path = str(Path(self._folder, name))
            self._socket.bind(self._path)
        except OSError as cause:
            self._remove()
            raise RemoteError(
                "cannot create the Unix socket for the SSH tunnel in the folder for temporary files",
                found=cause.strerror or str(cause),
                remedy="set TMPDIR to another folder with a short path",
            ) from cause
        self.target = f"unix:{self._path}"
        """The socket as a gRPC target."""
        Path(self._path).chmod(0o600)
        self._socket.listen(_BACKLOG)
        self._closing = threading.Event()
        self._thread = threading.Thread(target=self._serve, daemon=True, name="tunnel")
        self._thread.start()

    def close(self) -> None:
        """Stop accepting, and remove socket and folder."""
        self._closing.set()
        # Closing the socket does not wake a thread that waits in accept, but a connection does.
        with contextlib.suppress(OSError), socket.socket(socket.AF_UNIX) as bell:
            bell.settimeout(_ACCEPT_SECONDS)
            bell.connect(self._path)
        self._thread.join(_ACCEPT_SECONDS)
        self._remove()

    def _remove(self) -> None:
        self._socket.close()
        shutil.rmtree(self._folder, ignore_errors=True)
        _FOLDERS.discard(self._folder)

    def _serve(self) -> None:
        while not self._closing.is_set():
            accepted, _ = self._socket.accept()
            if self._closing.is_set() or _is_closed(accepted):
                accepted.close()
                continue
            try:
                self._forward(accepted)
                self.trouble = None
            except (ConnectionRefusedError, NornirEtcdError) as error:
                refused = "connection refused on the host"
                remedy = "check that etcd runs and listens there"
                other = EtcdUnreachable(f"etcd at {self._name}", found=refused, remedy=remedy)
                self.trouble = error if isinstance(error, NornirEtcdError) else other
                accepted.close()


def remove_folders() -> None:
    """Remove the folders of all listeners, if a program ends without closing them."""
    for folder in list(_FOLDERS):
        shutil.rmtree(folder, ignore_errors=True)


def _is_closed(connection: socket.socket) -> bool:
    """Whether the other end has closed: gRPC cancels an attempt after some seconds."""
    poller = select.poll()
    poller.register(connection, 0)
    return bool(poller.poll(0))
