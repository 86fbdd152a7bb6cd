"""Lets gRPC reach a port with etcd's self-signed certificate (--auto-tls), through a private Unix socket.

gRPC cannot do that TLS handshake itself, because it always verifies the certificate. The certificate may name only
0.0.0.0, and etcd does not renew it when it expires after a year. In TLS 1.3, gRPC also rejects the certificate's curve,
P-521 (observed with etcd 3.5.30).
"""

import select
import socket
import ssl
import threading
from contextlib import suppress
from functools import partial

from nornir_etcd.etcd_client import errors, tls
from nornir_etcd.exceptions import EtcdTlsError
from nornir_etcd.ssh.tunnel import TunnelSocket

_CHUNK_BYTES = 64 * 1024
_WOULD_BLOCK = (BlockingIOError, ssl.SSLWantReadError, ssl.SSLWantWriteError)
_POLL_MS = 1000
"""The longest wait for a socket event. TLS may have to write in order to read; that rare case waits this long."""


def open_unverified_relay(target: str, timeout: float) -> TunnelSocket:
    """Open a Unix socket that takes plain gRPC, and forwards it to `target` over TLS without verification.

    Args:
        target: `ADDRESS:PORT`, or `unix:PATH`.
        timeout: the time limit in seconds for a connection, and again for its handshake.

    Raises:
        RemoteError: the socket cannot be created.
    """
    return TunnelSocket(target.rpartition("/")[2], partial(_forward, target, timeout))


def _forward(target: str, timeout: float, local: socket.socket) -> None:
    context = tls.unverified_context()
    context.set_alpn_protocols(["h2"])
    try:
        with _connect(target, timeout) as connection:  # The TLS socket takes over the file descriptor.
            remote = context.wrap_socket(connection)
    except OSError as error:
        raise EtcdTlsError(f"etcd at {target}", found=str(error), remedy=errors.NOT_RUNNING_REMEDY) from error
    threading.Thread(target=_copy_both_ways, args=(local, remote), daemon=True, name="relay").start()


def _connect(target: str, timeout: float) -> socket.socket:
    if not target.startswith("unix:"):
        address, _, port = target.rpartition(":")
        return tls.dial(address.strip("[]"), int(port), timeout)
    connection = socket.socket(socket.AF_UNIX)
    connection.settimeout(timeout)
    try:
        connection.connect(target.removeprefix("unix:"))
    except OSError:
        connection.close()
        raise
    return connection


def _copy_both_ways(local: socket.socket, remote: socket.socket) -> None:
    """Copy data in both directions until one end closes, in one thread: an OpenSSL socket is not thread-safe."""
    local.setblocking(False)
    remote.setblocking(False)
    directions = ((local, remote), (remote, local))
    unsent = {local: b"", remote: b""}
    with local, remote, suppress(OSError):
        while True:
            has_sent = False
            for source, target in directions:
                with suppress(*_WOULD_BLOCK):
                    unsent[target] = unsent[target] or source.recv(_CHUNK_BYTES)
                    if not unsent[target]:
                        return
                    unsent[target] = unsent[target][target.send(unsent[target]) :]
                    has_sent = True
            if not has_sent:
                poller = select.poll()
                for source, target in directions:
                    reads = 0 if unsent[target] else select.POLLIN
                    writes = select.POLLOUT if unsent[source] else 0
                    if reads or writes:
                        poller.register(source, reads | writes)
                poller.poll(_POLL_MS)
