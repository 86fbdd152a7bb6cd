"""Checks whether anyone can read from a member without a certificate or password. No stored value is read."""

import base64
import json
import ssl
from collections.abc import Callable
from contextlib import AbstractContextManager, closing, suppress
from http import HTTPStatus
from typing import NamedTuple

from nornir_etcd.etcd.transport import ATTEMPT_NAME
from nornir_etcd.etcd.urls import url_host
from nornir_etcd.etcd_client import https, rpc, tls
from nornir_etcd.etcd_client.connection import Etcd
from nornir_etcd.etcd_client.errors import refusal_cause
from nornir_etcd.exceptions import EtcdError, EtcdRefused, EtcdTimeout, EtcdTlsError, NornirEtcdError
from nornir_etcd.model.exposure import Answer, Scheme
from nornir_etcd.settings.addresses import parse_ip

HEALTH_KEY = b"health"
"""The key that `etcdctl endpoint health` reads. A serializable request only counts it, so no quorum is needed."""
_RANGE_REQUEST = json.dumps({"key": base64.b64encode(HEALTH_KEY).decode(), "count_only": True, "serializable": True})
_NO_USER = b"user name is empty"


class AnonymousClient(NamedTuple):
    """Sends requests without credentials to one port of a member.

    The `probe_` methods return None if the port does not use this scheme, or closes the connection. They raise a
    NornirEtcdError if they cannot connect, or if there is no answer in time.

    Attributes:
        scheme: http or https. With https, any certificate is accepted, because nothing secret is sent.
        address: an IP address or a host name.
        number: the TCP port.
        timeout: the time limit in seconds for each request.
        dial: the function that opens the TCP connection.
        listen: a function that returns a gRPC target for an address and a port; None to connect directly.
        host: the Host header for requests without TLS; empty to use the address.
    """

    scheme: Scheme
    address: str
    number: int
    timeout: float
    dial: tls.Dial = tls.dial
    listen: Callable[[str, int], str] | None = None
    host: str = ""

    def probe_as_peer(self) -> Answer | None:
        """Request /members, and return whether the port is open to anyone as a peer port.

        Only a peer port serves this path (etcdhttp/peer.go), and etcd's users and roles do not apply there.
        """
        try:
            with self._session() as session:
                response = session.get("/members")
        except (EtcdRefused, EtcdTlsError) as error:
            return "closed" if _is_certificate_alert(error) else None
        return "open" if response.status == HTTPStatus.OK and b'"peerURLs"' in response.body else "closed"

    def probe_as_client(self) -> Answer | None:
        """Count one key, and return whether the port is open to anyone as a client port.

        HTTP is tried first and then gRPC, because a port may serve only the JSON gateway (--listen-client-http-urls) or
        only gRPC.
        """
        try:
            with self._session() as session:
                response = session.post("/v3/kv/range", _RANGE_REQUEST)
        except (EtcdRefused, EtcdTlsError) as error:
            return "closed" if _is_certificate_alert(error) else self._probe_with_grpc()
        if response.status == HTTPStatus.OK and b'"header"' in response.body:
            return "open"
        if _NO_USER in response.body:
            return "authenticates"
        return self._probe_with_grpc() or "closed"

    def read_release(self) -> str:
        """Read etcd's release from /version, which unlike Status never needs a user; empty after any error."""
        with suppress(NornirEtcdError, ValueError, RecursionError, TypeError, KeyError), self._session() as session:
            return str(json.loads(session.get("/version").body)["etcdserver"])
        return ""

    def _session(self) -> AbstractContextManager[https.HttpSession]:
        if self.scheme == "http":
            return https.plain_session(self.address, self.number, timeout=self.timeout, dial=self.dial, host=self.host)
        # A proxy may need the real host name to find the member.
        name = ATTEMPT_NAME if parse_ip(self.address) else self.address
        return https.session(
            self.address, self.number, {}, timeout=self.timeout, server_name=name, verify=False, dial=self.dial
        )

    def _probe_with_grpc(self) -> Answer | None:
        target = self.listen(self.address, self.number) if self.listen else f"{url_host(self.address)}:{self.number}"
        mode = "none" if self.scheme == "http" else "auto"
        plugin = Etcd()
        plugin.open(self.address, extras={"tls": mode, "target": target, "connect_timeout": self.timeout})
        with closing(plugin):
            try:
                rpc.call_etcd(
                    plugin.connection, "KV/Range", self.timeout, key=HEALTH_KEY, count_only=True, serializable=True
                )
            except EtcdError as error:
                if refusal_cause(error) not in {None, "busy"}:
                    return "authenticates"
                if isinstance(error, EtcdTimeout) or "etcdserver: " in error.found:
                    raise
                return None
        return "open"


def _is_certificate_alert(error: EtcdError) -> bool:
    """Return whether the server ended TLS with an alert about the missing client certificate."""
    reason = getattr(error.__cause__, "reason", None) or ""
    return isinstance(error.__cause__, ssl.SSLError) and "_ALERT_" in reason and "CERTIFICATE" in reason
