"""Finds out whether a port that did not answer has the other scheme.

This only explains an error. Nothing but /version is requested, and no call is ever repeated with the other scheme.
"""

from contextlib import suppress

from nornir_etcd.etcd_client import https, tls
from nornir_etcd.exceptions import NornirEtcdError


def serves_tls(address: str, port: int, *, timeout: float, dial: tls.Dial) -> bool:
    """Whether a port answers a TLS handshake with a certificate."""
    with suppress(NornirEtcdError):
        return bool(tls.served_certificate(address, port, timeout=timeout, dial=dial))
    return False


def is_plain_etcd(address: str, port: int, *, timeout: float, dial: tls.Dial) -> bool:
    """Whether an etcd answers plain HTTP on a port."""
    with suppress(NornirEtcdError), https.plain_session(address, port, timeout=timeout, dial=dial) as session:
        return b'"etcdserver"' in session.get("/version").body
    return False
