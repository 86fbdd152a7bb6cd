"""Lets gRPC reach a port with etcd's self-signed certificate (--auto-tls), through a private Unix socket.

gRPC cannot do that handshake itself. It cannot skip the verification, while the certificate may only name 0.0.0.0, and
etcd does not renew it after its year. And in TLS 1.3, gRPC does not accept the certificate's curve, P-521 (observed
with etcd 3.5.30).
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

_CHUNK = 64 * 1024
_WOULD_BLOCK = (BlockingIOError, ssl.SSLWantReadError, ssl.SSLWantWriteError)
_POLL_MS = 1000
"""TLS may have to write in order to read. That is rare, so it is only tried again after this time."""


def unverified_relay(target: str, timeout: float) -> TunnelSocket:
    """Return a socket for gRPC without TLS, whose connections continue with TLS that accepts any certificate.

    Args:
        target: `ADDRESS:PORT`, or `unix:PATH`.
        timeout: seconds for a connection, and again for its handshake.

    Raises:
        RemoteError: the socket cannot be created.
    """
    return TunnelSocket(target.rpartition("/")[2], partial(_forward, target, timeout))


def _forward(target: str, timeout: float, near: socket.socket) -> None:
    context = tls.unverified()
    context.set_alpn_protocols(["h2"])
    try:
        with _connect(target, timeout) as connection:  # the TLS socket takes it over
            far = context.wrap_socket(connection)
    except OSError as error:
        raise EtcdTlsError(f"etcd at {target}", found=str(error), remedy=errors.RUNNING) from error
    threading.Thread(target=_carry, args=(near, far), daemon=True, name="relay").start()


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


def _carry(near: socket.socket, far: socket.socket) -> None:
    """Transfer data in both directions until one end closes. OpenSSL does not allow a thread for each direction."""
    near.setblocking(False)
    far.setblocking(False)
    directions = ((near, far), (far, near))
    unsent = {near: b"", far: b""}
    with near, far, suppress(OSError):
        while True:
            has_moved = False
            for source, target in directions:
                with suppress(*_WOULD_BLOCK):
                    unsent[target] = unsent[target] or source.recv(_CHUNK)
                    if not unsent[target]:
                        return
                    unsent[target] = unsent[target][target.send(unsent[target]) :]
                    has_moved = True
            if not has_moved:
                poller = select.poll()
                for source, target in directions:
                    reads = 0 if unsent[target] else select.POLLIN
                    writes = select.POLLOUT if unsent[source] else 0
                    if reads or writes:
                        poller.register(source, reads | writes)
                poller.poll(_POLL_MS)
