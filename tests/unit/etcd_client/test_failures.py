"""What the texts of gRPC and etcd mean: those that no etcd at hand can be made to produce, as they were recorded."""

from __future__ import annotations

import pytest

from nornir_etcd.etcd_client.errors import explain_rpc_error
from nornir_etcd.exceptions import EtcdError, EtcdRefused, EtcdTimeout, EtcdTlsError, EtcdUnreachable

UNCONNECTED = "failed to connect to all addresses; last error: "


@pytest.mark.parametrize(
    ("code", "details", "kind", "expected"),
    [
        (
            "UNAVAILABLE",
            UNCONNECTED + "UNAVAILABLE: ipv4:192.0.2.1:2379: Unwrap failed (TSI_DATA_CORRUPTED)",
            EtcdTlsError,
            (
                "the client certificate was refused, or none was sent; "
                "use a client certificate that is valid now and issued by a CA that etcd trusts, "
                "with the name in --client-cert-allowed-hostname if that is set"
            ),
        ),
        (
            "UNAVAILABLE",
            UNCONNECTED + "UNKNOWN: ipv4:192.0.2.1:2379: Tls handshake failed (TSI_PROTOCOL_FAILURE): SSL_ERROR_SSL: "
            "error:10000412:SSL routines:OPENSSL_internal:SSLV3_ALERT_BAD_CERTIFICATE: OK",
            EtcdTlsError,
            (
                "the client certificate was refused, or none was sent; "
                "use a client certificate that is valid now and issued by a CA that etcd trusts, "
                "with the name in --client-cert-allowed-hostname if that is set"
            ),
        ),
        (
            "UNAVAILABLE",
            UNCONNECTED
            + "UNKNOWN: ipv6:%5B::1%5D:2379: Tls handshake failed (TSI_PROTOCOL_FAILURE): something new: OK",
            EtcdTlsError,
            (
                "Tls handshake failed (TSI_PROTOCOL_FAILURE): something new; "
                "check that address and port are those of etcd's client URL"
            ),
        ),
        (
            "UNAVAILABLE",
            UNCONNECTED + "UNKNOWN: ipv4:192.0.2.1:2379: tcp handshaker shutdown",
            EtcdUnreachable,
            "no answer to the TCP connection; check address, routes and firewall",
        ),
        (
            "UNAVAILABLE",
            UNCONNECTED + "UNKNOWN: ipv4:192.0.2.1:2379: Failed to connect to remote host: connect() timed out",
            EtcdUnreachable,
            "no answer to the TCP connection; check address, routes and firewall",
        ),
        (
            "UNAVAILABLE",
            UNCONNECTED + "UNKNOWN: ipv4:192.0.2.1:2379: Failed to connect to remote host: No route to host",
            EtcdUnreachable,
            "Failed to connect to remote host: No route to host; check address, routes and firewall",
        ),
        (
            "UNAVAILABLE",
            "Stream removed (recvmsg:Connection reset by peer (104))",
            EtcdUnreachable,
            (
                "Stream removed (recvmsg:Connection reset by peer (104)); "
                "see etcd's log: it is stopping, or refuses the client certificate"
            ),
        ),
        (
            "UNAVAILABLE",
            "etcdserver: request timed out, possibly due to previous leader failure",
            EtcdTimeout,
            (
                "no answer in time (etcdserver: request timed out, possibly due to previous leader "
                "failure); check that a majority of the members is running, and check their load and disks"
            ),
        ),
        (
            "UNKNOWN",
            "context deadline exceeded",
            EtcdTimeout,
            (
                "no answer within 2 s (context deadline exceeded); "
                "check that a majority of the members is running, and check their load and disks"
            ),
        ),
        (
            "DEADLINE_EXCEEDED",
            "Deadline Exceeded",
            EtcdTimeout,
            "no answer within 2 s; check that a majority of the members is running, and check their load and disks",
        ),
        (
            "UNAVAILABLE",
            "etcdserver: no leader",
            EtcdRefused,
            (
                "UNAVAILABLE etcdserver: no leader; "
                "check that a majority of the members is running, and check their load and disks"
            ),
        ),
        (
            "FAILED_PRECONDITION",
            "etcdserver: can only promote a learner member which is in sync with leader",
            EtcdRefused,
            (
                "FAILED_PRECONDITION etcdserver: can only promote a learner member which is in sync with leader; "
                "see the learner's log: it must run, and leader and learner must reach each other's peer port"
            ),
        ),
        ("UNIMPLEMENTED", "unknown service", EtcdRefused, "UNIMPLEMENTED unknown service"),
    ],
)
def test_an_error_text_is_translated_to_its_meaning(
    code: str, details: str, kind: type[EtcdError], expected: str
) -> None:
    error = explain_rpc_error(code, details, endpoint="192.0.2.1:2379", timeout=2)
    assert type(error) is kind
    assert str(error) == f"etcd at 192.0.2.1:2379: {expected}"
