"""Finds out whether a port failed because it uses TLS although plain HTTP was expected, or the reverse.

The result only explains an error. Nothing but /version is requested, and no call is repeated with the other scheme.
"""

from contextlib import suppress

from nornir_etcd.etcd_client import https, tls
from nornir_etcd.exceptions import NornirEtcdError

_PREFACE = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
_SETTINGS = b"\x04\0\0\0\0\0"
"""The type, flags and stream ID of the SETTINGS frame that answers the HTTP/2 preface (RFC 9113, 3.4 and 4.1).

They follow the three bytes of the frame's length.
"""


def serves_tls(address: str, port: int, *, timeout: float, dial: tls.Dial) -> bool:
    """Return whether a port answers a TLS handshake with a certificate."""
    with suppress(NornirEtcdError):
        return bool(tls.fetch_certificate(address, port, timeout=timeout, dial=dial))
    return False


def is_plain_etcd(address: str, port: int, *, timeout: float, dial: tls.Dial) -> bool:
    """Return whether etcd answers on a port without TLS, either over HTTP or as a gRPC-only port."""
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
