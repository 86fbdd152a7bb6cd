"""Forwards connections to a host's ports through its SSH session, like `ssh -L`.

A firewall may keep the controller away from etcd's ports. sshd can connect to them from the host, on a direct-tcpip
channel. But gRPC and the module ssl need real sockets, and cannot use a paramiko channel. So `Tunnel.dial` returns one
end of a socket pair, and `Tunnel.listen` offers a Unix socket to gRPC, which opens its connections itself.

The invariant: each local connection has exactly one channel, and closing either closes the other. The bytes are copied
unchanged, so TLS still runs from the client to etcd. No TCP port is opened on the controller, so its other users cannot
use the tunnel.

For example, `tunnel.listen("192.0.2.1", 2379)` returns a gRPC target `unix:FOLDER/192.0.2.1:2379`, which leads to etcd:

    gRPC -> TunnelSocket -> ForwardedConnection -> SSH channel -> sshd -> 192.0.2.1:2379

If etcd is down, sshd refuses the channel. gRPC only sees a closed connection, and `Tunnel.last_error` has the reason.
"""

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
from nornir_etcd.ssh.result import add_host_to_errors
from nornir_etcd.ssh.session import CONNECTION_NAME as SSH
from nornir_etcd.ssh.session import NetmikoSession, connect
from nornir_etcd.ssh.transport import ChannelRefused

CONNECTION_NAME = "etcd_tunnel"
"""The key of the tunnel in `host.connections`, so that Nornir closes the tunnel with the host's other connections."""
DIAL_SECONDS = 2.0
"""The time limit for connecting from the host to its etcd. A longer limit would outlast gRPC's connection attempt."""

_CLOSE_SECONDS = 2.0
_ACCEPT_SECONDS = 4.0  # A closing listener waits this long for a connection that it is still accepting.
_RETRY_SECONDS = 0.1  # A listener pauses this long after it has failed to accept a connection.
_BACKLOG = 16
_SOCKET_FOLDERS: set[str] = set()
_PROHIBITED = 1  # This is SSH_OPEN_ADMINISTRATIVELY_PROHIBITED (RFC 4254, 5.1).


class Tunnel:
    """Forwards connections to one host's ports through its SSH session.

    All connections are channels in the session that scripts also use. So there is no second handshake, and sshd's
    MaxSessions does not apply, because it limits only shells and commands (sshd_config(5)). Nothing is buffered here:
    SSH's windows and the sockets' buffers limit the flow. The class is thread-safe.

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
        """The address on which etcd listens, according to its definition; empty to use the inventory's address."""

    @property
    def connection(self) -> Tunnel:
        """The tunnel itself, because Nornir's `get_connection` returns this attribute of a plugin."""
        return self

    def set_address(self, address: str) -> None:
        """Set the address on which etcd now listens. If it has changed, close the Unix socket for the old address."""
        if address != self.address and self._listener is not None:
            self._listener.close()
            self._listener = None
        self.address = address

    def dial(self, address: str, port: int, timeout: float) -> socket.socket:
        """Open a TCP connection from the host. Log in first if the host has no live SSH session.

        Args:
            address: IP address or name, as seen from the host.
            port: TCP port.
            timeout: the time limit in seconds for the connection, and for each read from the socket.

        Returns:
            A socket that is connected to the channel.

        Raises:
            ConnectionRefusedError: nothing listens on the port.
            RemoteError: there is no session, no channel, or no connection from the host, so it is unknown whether the
                port is open.
        """
        connect(self._host, self._config)
        client_end, tunnel_end = socket.socketpair()
        try:
            self._forward(tunnel_end, address, port, timeout)
        except BaseException:
            client_end.close()
            tunnel_end.close()
            raise
        client_end.settimeout(timeout)
        return client_end

    def channel(self, address: str, port: int, timeout: float) -> paramiko.Channel:
        """Open a channel to a port in the existing SSH session. The caller closes the channel.

        Unlike the socket from `dial`, a bare channel needs no threads.
        """
        with add_host_to_errors(self._host.name):
            return self._open_channel(address, port, timeout)

    def listen(self, address: str, port: int) -> str:
        """Return a gRPC target that connects to this port on the host.

        The target is a Unix socket that only this user can open. The SSH session is opened if necessary. If it dies,
        new connections are closed until `connect` opens the next session. Further calls return the same target.

        Args:
            address: IP address or name, as seen from the host.
            port: TCP port.

        Raises:
            RemoteError: there is no session, or no folder for the socket.
        """
        connect(self._host, self._config)
        if self._listener is None:
            name = f"{address}:{port}"  # gRPC's errors quote the socket's path, so they show this address.
            self._listener = TunnelSocket(name, lambda accepted: self._forward(accepted, address, port, DIAL_SECONDS))
        return self._listener.target

    def last_error(self) -> NornirEtcdError | None:
        """Return why the last connection through the socket of `listen` failed; None if it succeeded.

        gRPC itself only notices that its connection was closed. The error is an EtcdUnreachable if nothing listens on
        the port, and otherwise a RemoteError.
        """
        return self._listener.last_error if self._listener else None

    def close(self) -> None:
        """Close the Unix socket and every forwarded connection. The SSH session stays open."""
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
        """Open a channel to the port, and start the threads that copy data between it and the local socket.

        Raises:
            ConnectionRefusedError: nothing listens on the port.
            RemoteError: there is no channel.
        """
        link = ForwardedConnection(local, self.channel(address, port, timeout), self._links.discard)
        with self._lock:
            self._links.add(link)
            link.start()
            if self._closed:  # The tunnel was closed while the channel was being opened.
                link.close()

    def _open_channel(self, address: str, port: int, timeout: float) -> paramiko.Channel:
        plugin = self._host.connections.get(SSH)
        transport = None if plugin is None or self._closed else cast("NetmikoSession", plugin.connection).transport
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
            raise _unreachable_error(name, f"no answer within {timeout:g} s") from cause


def open_tunnel(host: Host, config: Config) -> Tunnel:
    """Return the host's tunnel, which is created on first use and closed with the host's connections.

    This does not connect yet.

    Args:
        host: a host of the inventory.
        config: Nornir's configuration.
    """
    tunnel = Tunnel(host, config)
    # The tunnel is registered directly, because it needs its host, which Nornir's `open_connection` does not pass.
    return cast("Tunnel", host.connections.setdefault(CONNECTION_NAME, cast("ConnectionPlugin", tunnel)))


def existing_tunnel(host: Host) -> Tunnel | None:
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
    return _unreachable_error(port, (cause.message or cause.text).lower())


def _unreachable_error(port: str, reason: str) -> RemoteError:
    return RemoteError(
        f"port {port} could not be checked through SSH, because the host itself cannot connect to it",
        found=reason,
        remedy="if the host has another address, set etcd_address to it, and run `nornir-etcd members apply`",
    )


_CHUNK_BYTES = 32 * 1024
CLOSED_ERRORS = (OSError, EOFError, paramiko.SSHException)
"""The exceptions that a socket or a paramiko channel may raise when either end has been closed."""


class ForwardedConnection(threading.Thread):
    """Copies data between a local socket and an SSH channel, with a thread for each direction, until either closes.

    Nothing is buffered: if the reader stops, the sender stops too.

    Args:
        near: the local socket, which is closed with this connection.
        far: the SSH channel, which is closed with this connection.
        forget: a callback that gets this connection after it has ended.
    """

    def __init__(
        self, near: socket.socket, far: paramiko.Channel, forget: Callable[[ForwardedConnection], None]
    ) -> None:
        super().__init__(daemon=True, name="tunnel-down")
        self._socket = near
        self._channel = far
        self._forget = forget
        self._sender = threading.Thread(target=self._copy, args=(near.recv, far.sendall), daemon=True, name="tunnel-up")

    def run(self) -> None:
        """Transfer data in both directions until both have ended."""
        self._sender.start()
        self._copy(self._channel.recv, self._socket.sendall)
        self._sender.join()
        self._socket.close()
        self._forget(self)

    def close(self) -> None:
        """Shut down the channel and the socket, which wakes up the threads that are blocked on them."""
        with contextlib.suppress(*CLOSED_ERRORS):  # The SSH session may have died.
            self._channel.close()
        with contextlib.suppress(OSError):  # The other end may already be closed.
            self._socket.shutdown(socket.SHUT_RDWR)

    def _copy(self, receive: Callable[[int], bytes], send: Callable[[bytes], object]) -> None:
        with contextlib.suppress(*CLOSED_ERRORS):
            while data := receive(_CHUNK_BYTES):
                send(data)
        self.close()


class TunnelSocket:
    """A Unix socket in a folder that only this user can access, and the thread that accepts connections.

    Args:
        name: name of the socket: the address and port that it connects to.
        forward: a function that forwards an accepted socket, or raises ConnectionRefusedError or RemoteError.

    Raises:
        RemoteError: the socket cannot be created.
    """

    last_error: NornirEtcdError | None = None
    """The error that kept the last accepted connection from being forwarded; None if it was forwarded."""

    def __init__(self, name: str, forward: Callable[[socket.socket], None]) -> None:
        self._name = name
        self._forward = forward
        self._folder = ""
        self._socket = socket.socket(socket.AF_UNIX)
        try:
            self._folder = tempfile.mkdtemp(prefix="nornir-etcd-")  # mkdtemp sets the mode 0700.
            _SOCKET_FOLDERS.add(self._folder)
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
        """Stop accepting connections, and remove the socket and its folder."""
        self._closing.set()
        # Closing the socket does not wake a thread that waits in accept, but a connection does.
        with contextlib.suppress(OSError), socket.socket(socket.AF_UNIX) as wakeup:
            wakeup.settimeout(_ACCEPT_SECONDS)
            wakeup.connect(self._path)
        self._thread.join(_ACCEPT_SECONDS)
        self._remove()

    def _remove(self) -> None:
        self._socket.close()
        shutil.rmtree(self._folder, ignore_errors=True)
        _SOCKET_FOLDERS.discard(self._folder)

    def _serve(self) -> None:
        while not self._closing.is_set():
            try:
                accepted, _ = self._socket.accept()
            except OSError as error:
                # The cause, such as too many open files, may pass. Without this thread, every later call would hang.
                self.last_error = RemoteError(
                    f"the controller cannot accept a connection for its tunnel to {self._name}",
                    found=error.strerror or str(error),
                    remedy="check the controller's limit of open files (`ulimit -n`)",
                )
                self._closing.wait(_RETRY_SECONDS)
                continue
            if self._closing.is_set() or _is_closed(accepted):
                accepted.close()
                continue
            try:
                self._forward(accepted)
                self.last_error = None
            except (ConnectionRefusedError, NornirEtcdError) as error:
                refused = "connection refused on the host"
                remedy = "check that etcd runs and listens there"
                unreachable = EtcdUnreachable(f"etcd at {self._name}", found=refused, remedy=remedy)
                self.last_error = error if isinstance(error, NornirEtcdError) else unreachable
                accepted.close()


def remove_socket_folders() -> None:
    """Remove the temporary folders of all tunnel sockets, for a program that exits without closing them."""
    for folder in list(_SOCKET_FOLDERS):
        shutil.rmtree(folder, ignore_errors=True)


def _is_closed(connection: socket.socket) -> bool:
    """Return whether the client has already hung up, as gRPC does if a connection attempt takes some seconds."""
    poller = select.poll()
    poller.register(connection, 0)
    return bool(poller.poll(0))
