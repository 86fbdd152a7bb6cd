"""Finds out whether a port that did not answer has the other scheme.

This only explains an error. Nothing but /version is requested, and no call is ever repeated with the other scheme.
"""

from contextlib import suppress

from nornir_etcd.etcd_client import https, tls
from nornir_etcd.exceptions import NornirEtcdError

_PREFACE = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
_SETTINGS = b"\x04\0\0\0\0\0"
"""Type, flags and stream of the frame with which a server answers that, after its length (RFC 9113, 3.4 and 4.1)."""


def serves_tls(address: str, port: int, *, timeout: float, dial: tls.Dial) -> bool:
    """Whether a port answers a TLS handshake with a certificate."""
    with suppress(NornirEtcdError):
        return bool(tls.served_certificate(address, port, timeout=timeout, dial=dial))
    return False


def is_plain_etcd(address: str, port: int, *, timeout: float, dial: tls.Dial) -> bool:
    """Whether an etcd answers without TLS on a port: with HTTP, or as a port that has only gRPC."""
    try:
        with https.plain_session(address, port, timeout=timeout, dial=dial) as session:
            return b'"etcdserver"' in session.get("/version").body
    except NornirEtcdError as error:
        if not https.is_not_http(error):
            return https.is_not_whitelisted(error)
    with suppress(NornirEtcdError, OSError), dial(address, port, timeout) as connection:
        connection.sendall(_PREFACE)
        return connection.recv(9)[3:] == _SETTINGS
    return False
