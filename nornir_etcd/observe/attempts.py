"""Tests whether a member's ports reject a client that has no certificate.

The test runs while the host is read, so a port that rejects the client costs no extra round trip. Afterwards,
`observe.exposure` reads from the sockets for which the test gave no result.
"""

import time
from collections.abc import Callable
from contextlib import closing, suppress
from dataclasses import replace

from nornir.core.task import Task
from OpenSSL import SSL

from nornir_etcd.etcd.transport import ATTEMPT_NAME
from nornir_etcd.etcd_client.tls import anonymous_context
from nornir_etcd.exceptions import NornirEtcdError
from nornir_etcd.model.cluster import Member
from nornir_etcd.model.exposure import Answer
from nornir_etcd.model.observation import HostObservation
from nornir_etcd.model.targets import PORTS, with_answers
from nornir_etcd.observe.handshakes import try_tls_request
from nornir_etcd.observe.scripts.preflight import PROBE_SECONDS
from nornir_etcd.ssh.session import connect
from nornir_etcd.ssh.tunnel import CLOSED_ERRORS, Tunnel
from nornir_etcd.unknown import Maybe, Unknown
from nornir_etcd.util.threads import ThreadPool

_ALERTS = ("alert certificate required", "alert bad certificate")
"""OpenSSL's names for the TLS alerts with which a Go server rejects a client that has no certificate."""


def read_host_and_try_ports(task: Task, member: Member, read_host: Callable[[], HostObservation]) -> HostObservation:
    """Call `read_host`, and meanwhile connect without a certificate to the ports that should have mutual TLS.

    Raises:
        NornirEtcdError: there is no SSH session, or `read_host` has failed.
    """
    ports = {"client": member.client_port, "peer": member.peer_port}
    mutual_ports = [number for port in PORTS if (number := ports[port]) and member.tls(port) == "mutual"]
    connect(task.host, task.nornir.config)  # Log in before the threads start, so that a failed login is not repeated.
    with closing(Tunnel(task.host, task.nornir.config)) as tunnel, ThreadPool(max_workers=len(PORTS)) as pool:
        attempts = {
            number: pool.submit(_connect_without_certificate, tunnel, member, number) for number in mutual_ports
        }
        host = read_host()
    results = {number: attempt.result() for number, attempt in attempts.items()}
    return replace(host, targets=with_answers(host.targets, member.address, results))


def _connect_without_certificate(tunnel: Tunnel, member: Member, number: int) -> Maybe[Answer] | None:
    """Connect without a certificate. Return `closed` if the port requires one, or None if that is unclear."""
    try:
        channel = tunnel.channel(member.address, number, PROBE_SECONDS)
    except NornirEtcdError, OSError:
        return None
    seconds = member.settings.etcd_timeout
    try:
        try_tls_request(channel, anonymous_context(), time.monotonic() + seconds, ATTEMPT_NAME)
    except SSL.Error as error:
        if any(alert in str(error) for alert in _ALERTS):
            return "closed"
    except TimeoutError:  # Return a final result, because a later read would only time out again.
        return Unknown(f"no answer within {seconds:g} s")
    except CLOSED_ERRORS:
        return None
    finally:
        with suppress(*CLOSED_ERRORS):
            channel.close()
    return None
