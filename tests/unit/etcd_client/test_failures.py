"""What the texts of gRPC and etcd mean: those that no etcd at hand can be made to produce, as they were recorded."""

from __future__ import annotations

import pytest

from nornir_etcd.etcd_client.errors import explain_rpc_error
from nornir_etcd.exceptions import EtcdError, EtcdRefused, EtcdTimeout, EtcdTlsError, EtcdUnreachable
from tests.mentions import Mentions

UNCONNECTED = "failed to connect to all addresses; last error: "


@pytest.mark.parametrize(
    ("code", "details", "kind", "expected"),
    [
        (
            "UNAVAILABLE",
            UNCONNECTED + "UNAVAILABLE: ipv4:192.0.2.1:2379: Unwrap failed (TSI_DATA_CORRUPTED)",
            EtcdTlsError,
            (Mentions("client certificate", "refused", "--client-cert-allowed-hostname")),
        ),
        (
            "UNAVAILABLE",
            UNCONNECTED + "UNKNOWN: ipv4:192.0.2.1:2379: Tls handshake failed (TSI_PROTOCOL_FAILURE): SSL_ERROR_SSL: "
            "error:10000412:SSL routines:OPENSSL_internal:SSLV3_ALERT_BAD_CERTIFICATE: OK",
            EtcdTlsError,
            (Mentions("client certificate", "refused", "--client-cert-allowed-hostname")),
        ),
        (
            "UNAVAILABLE",
            UNCONNECTED
            + "UNKNOWN: ipv6:%5B::1%5D:2379: Tls handshake failed (TSI_PROTOCOL_FAILURE): something new: OK",
            EtcdTlsError,
            (Mentions("(TSI_PROTOCOL_FAILURE): something new", "client URL", without=["OK", "ipv6"])),
        ),
        (
            "UNAVAILABLE",
            UNCONNECTED + "UNKNOWN: ipv4:192.0.2.1:2379: tcp handshaker shutdown",
            EtcdUnreachable,
            Mentions("no answer", "TCP", "firewall"),
        ),
        (
            "UNAVAILABLE",
            UNCONNECTED + "UNKNOWN: ipv4:192.0.2.1:2379: Failed to connect to remote host: connect() timed out",
            EtcdUnreachable,
            Mentions("no answer", "TCP", "firewall"),
        ),
        (
            "UNAVAILABLE",
            UNCONNECTED + "UNKNOWN: ipv4:192.0.2.1:2379: Failed to connect to remote host: No route to host",
            EtcdUnreachable,
            Mentions("No route to host", "firewall", without=["ipv4"]),
        ),
        (
            "UNAVAILABLE",
            "Stream removed (recvmsg:Connection reset by peer (104))",
            EtcdUnreachable,
            (Mentions("Connection reset by peer", "log", "client certificate")),
        ),
        (
            "UNAVAILABLE",
            "etcdserver: request timed out, possibly due to previous leader failure",
            EtcdTimeout,
            (Mentions("no answer", "previous leader failure", "majority", without=["2 s"])),
        ),
        (
            "UNKNOWN",
            "context deadline exceeded",
            EtcdTimeout,
            (Mentions("2 s", "context deadline exceeded", "majority")),
        ),
        (
            "DEADLINE_EXCEEDED",
            "Deadline Exceeded",
            EtcdTimeout,
            Mentions("2 s", "majority", without=["Deadline Exceeded"]),
        ),
        (
            "UNAVAILABLE",
            "etcdserver: no leader",
            EtcdRefused,
            (Mentions("UNAVAILABLE etcdserver: no leader", "majority")),
        ),
        (
            "FAILED_PRECONDITION",
            "etcdserver: can only promote a learner member which is in sync with leader",
            EtcdRefused,
            (Mentions("FAILED_PRECONDITION", "in sync with leader", "learner's log", "peer port")),
        ),
        ("UNIMPLEMENTED", "unknown service", EtcdRefused, Mentions("UNIMPLEMENTED unknown service")),
    ],
)
def test_an_error_text_is_translated_to_its_meaning(
    code: str, details: str, kind: type[EtcdError], expected: Mentions
) -> None:
    error = explain_rpc_error(code, details, endpoint="192.0.2.1:2379", timeout=2)
    assert type(error) is kind
    assert str(error) == Mentions("192.0.2.1:2379", without=[UNCONNECTED])
    assert str(error) == expected
