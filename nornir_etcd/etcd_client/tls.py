"""Opens TCP connections, builds TLS contexts, and checks whether a port is open and which certificate it serves."""

import os
import select
import socket
import ssl
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import cache
from tempfile import TemporaryFile

from OpenSSL import SSL, crypto

from nornir_etcd.etcd.urls import url_host
from nornir_etcd.exceptions import EtcdTlsError, EtcdUnreachable
from nornir_etcd.pki.keys import load_key

Dial = Callable[[str, int, float], socket.socket]
"""A function that takes an address, a port and a time limit in seconds, and returns a connected socket.

`dial` connects from the controller, and `Tunnel.dial` connects from a host.
"""


def dial(address: str, port: int, timeout: float) -> socket.socket:
    """Open a TCP connection directly from the controller.

    Args:
        address: IP address or name.
        port: TCP port.
        timeout: the time limit in seconds for the connection, and for each read from the socket.

    Raises:
        ConnectionRefusedError: nothing listens there.
        EtcdUnreachable: no answer in time, no route, or the name cannot be resolved.
    """
    try:
        connection = socket.create_connection((address, port), timeout)
    except ConnectionRefusedError:
        raise
    except TimeoutError as error:
        raise _unreachable_error(address, port, f"no answer within {timeout:g} s") from error
    except OSError as error:
        raise _unreachable_error(address, port, error.strerror or str(error)) from error
    # With Nagle's algorithm (RFC 896), the first request would wait until the end of the handshake is acknowledged.
    connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    return connection


def is_port_open(address: str, port: int, *, timeout: float, dial: Dial = dial) -> bool:
    """Return whether a TCP connection succeeds; False if it is refused.

    Args:
        address: IP address or name.
        port: TCP port.
        timeout: the time limit in seconds.
        dial: the function that opens the TCP connection.

    Raises:
        EtcdUnreachable: the port's state is unknown: no answer in time, no route, or an unresolvable name.
        NornirEtcdError: any other error of `dial`.
    """
    try:
        dial(address, port, timeout).close()
    except ConnectionRefusedError:
        return False
    return True


def fetch_certificate(address: str, port: int, *, timeout: float, dial: Dial = dial) -> bytes:
    """Return the certificate that a port serves, regardless of its issuer and names.

    It sends no client certificate, so this also works if ours has expired. A server that requires one ends the
    handshake (TLS 1.2) or the connection (TLS 1.3), but only after it has sent its own certificate.

    Args:
        address: IP address or name.
        port: TCP port.
        timeout: the time limit in seconds for the connection, and again for the handshake.
        dial: the function that opens the TCP connection.

    Returns:
        The leaf certificate as PEM.

    Raises:
        EtcdUnreachable: nothing listens on the port, or there is no answer in time.
        EtcdTlsError: the server does not send a certificate.
        NornirEtcdError: any other error of `dial`.
    """
    try:
        plain = dial(address, port, timeout)
    except ConnectionRefusedError as error:
        raise _unreachable_error(address, port, "connection refused") from error
    return read_server_certificate(plain, address, port, timeout=timeout)


def read_server_certificate(plain: socket.socket, address: str, port: int, *, timeout: float) -> bytes:
    """Do a TLS handshake on a newly connected socket, close it, and return the server's certificate as PEM."""
    tls = SSL.Connection(anonymous_context(), plain)
    failure = ""
    with plain:
        try:
            _shake_hands(tls, plain, time.monotonic() + timeout)
        except TimeoutError as error:
            raise _unreachable_error(address, port, f"no TLS handshake within {timeout:g} s") from error
        except SSL.SysCallError as error:
            failure = os.strerror(error.args[0]) if error.args[0] > 0 else "the connection was closed"
        except SSL.Error as error:  # The argument lists OpenSSL's errors, each as (library, function, reason).
            failure = error.args[0][0][-1] if error.args and error.args[0] else "the connection was closed"
    if not (chain := tls.get_peer_cert_chain()):
        name = f"port {url_host(address)}:{port}"
        remedy = "check that etcd serves TLS there"
        raise EtcdTlsError(name, found=f"the TLS handshake failed: {failure}", remedy=remedy)
    return crypto.dump_certificate(crypto.FILETYPE_PEM, chain[0])


@cache
def anonymous_context() -> SSL.Context:
    """Return a pyOpenSSL context that sends no client certificate, and accepts any server certificate.

    Unlike the module ssl, pyOpenSSL exposes the server's certificates after a failed handshake. Its bundled OpenSSL
    also takes half the time of OpenSSL 3.0.
    """
    context = SSL.Context(SSL.TLS_CLIENT_METHOD)
    context.set_min_proto_version(SSL.TLS1_2_VERSION)
    return context


def _shake_hands(tls: SSL.Connection, plain: socket.socket, deadline: float) -> None:
    plain.setblocking(False)
    tls.set_connect_state()
    poller = select.poll()
    while True:
        try:
            return tls.do_handshake()
        except (SSL.WantReadError, SSL.WantWriteError) as wait:
            poller.register(plain, select.POLLIN if isinstance(wait, SSL.WantReadError) else select.POLLOUT)
            if (seconds := deadline - time.monotonic()) <= 0 or not poller.poll(1000 * seconds):
                raise TimeoutError from None


def client_context() -> ssl.SSLContext:
    """Return a TLS context that trusts no CA yet, and that also works through an SSH tunnel."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.minimum_version = ssl.TLSVersion.TLSv1_2
    # OpenSSL would send an alert to a server that has hung up, which fails on a tunnel's socket with "Broken pipe".
    context.options |= ssl.OP_IGNORE_UNEXPECTED_EOF
    return context


def unverified_context() -> ssl.SSLContext:
    """Return a TLS context that accepts any certificate, for servers that are not trusted, or not yet."""
    context = client_context()
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    return context


def use_certificate(context: ssl.SSLContext, certificate: bytes, key: bytes) -> None:
    """Load a client certificate and its key into a TLS context.

    Args:
        context: the TLS context.
        certificate: PEM of the certificate and of the CAs that are sent with it.
        key: PEM of its private key.

    Raises:
        OSError: the certificate and the key are unreadable or do not match, or the key has a passphrase.
    """
    with _temporary_path(certificate) as path, _piped_path(key) as key_path:
        # An encrypted key must not prompt for its password on the terminal.
        context.load_cert_chain(path, key_path, password=lambda: "")


def context_with_certificate(certificate: bytes, key: bytes) -> SSL.Context:
    """Return a pyOpenSSL context that sends this PEM client certificate, and accepts any server certificate.

    Raises:
        SSL.Error: the certificate is unreadable, or does not match the key.
        PkiError: the key is unreadable, or has a passphrase.
        OSError: there is no folder for temporary files.
    """
    context = SSL.Context(SSL.TLS_CLIENT_METHOD)
    context.set_min_proto_version(SSL.TLS1_2_VERSION)
    with _temporary_path(certificate) as path:
        context.use_certificate_chain_file(path)
    context.use_privatekey(load_key(key, test_primes=False))
    context.check_privatekey()
    return context


@contextmanager
def _temporary_path(content: bytes) -> Iterator[str]:
    """Yield a path to an unnamed temporary file with this content, because OpenSSL reads chains from files.

    os.memfd_create is missing in Pythons that were built for old releases of Linux, such as those of uv.
    """
    with TemporaryFile() as file:
        file.write(content)
        file.flush()
        yield f"/proc/self/fd/{file.fileno()}"


@contextmanager
def _piped_path(key: bytes) -> Iterator[str]:
    """Yield a path from which a private key can be read once. Unlike a temporary file, a pipe never reaches a disk."""
    reading, writing = os.pipe()
    with open(reading, "rb"):  # noqa: PTH123 - a descriptor
        with open(writing, "wb") as pipe:  # noqa: PTH123 - a descriptor
            pipe.write(key)
        yield f"/proc/self/fd/{reading}"


def _unreachable_error(address: str, port: int, reason: str) -> EtcdUnreachable:
    return EtcdUnreachable(f"port {url_host(address)}:{port}", found=reason, remedy="check address and firewall")
