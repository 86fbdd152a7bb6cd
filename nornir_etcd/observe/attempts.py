"""Tries a member's ports without a certificate while its host is read, so that a closed port costs no round trip.

`observe.exposure` reads afterwards from the sockets that this has not settled.
"""

import time
from collections.abc import Callable
from contextlib import closing, suppress
from dataclasses import replace

from nornir.core.task import Task
from OpenSSL import SSL

from nornir_etcd.etcd.transport import ATTEMPT_NAME
from nornir_etcd.etcd_client.tls import without_certificate
from nornir_etcd.exceptions import NornirEtcdError
from nornir_etcd.model.cluster import Member
from nornir_etcd.model.exposure import Answer
from nornir_etcd.model.observation import HostObservation
from nornir_etcd.model.targets import PORTS, with_answers
from nornir_etcd.observe.handshakes import answers
from nornir_etcd.observe.scripts.preflight import PROBE_SECONDS
from nornir_etcd.ssh.session import connect
from nornir_etcd.ssh.tunnel import GONE, Tunnel
from nornir_etcd.unknown import Maybe, Unknown
from nornir_etcd.util.threads import ThreadPool

_ALERTS = ("alert certificate required", "alert bad certificate")
"""How OpenSSL names the alerts with which Go refuses a client without a certificate."""


def with_attempts(task: Task, member: Member, read_host: Callable[[], HostObservation]) -> HostObservation:
    """Read a host with its member's sockets, and meanwhile connect from it to the ports that should have mutual TLS.

    Raises:
        NornirEtcdError: there is no SSH session, or an error of `read_host`.
    """
    ports = {"client": member.client_port, "peer": member.peer_port}
    numbers = [number for port in PORTS if (number := ports[port]) and member.tls(port) == "mutual"]
    connect(task.host, task.nornir.config)  # a login that fails is tried only once
    with closing(Tunnel(task.host, task.nornir.config)) as tunnel, ThreadPool(max_workers=len(PORTS)) as pool:
        attempts = {number: pool.submit(_attempt, tunnel, member, number) for number in numbers}
        host = read_host()
    results = {number: attempt.result() for number, attempt in attempts.items()}
    return replace(host, targets=with_answers(host.targets, member.address, results))


def _attempt(tunnel: Tunnel, member: Member, number: int) -> Maybe[Answer] | None:
    """Return `closed` if a port requires a certificate; None if only a read can show what it serves."""
    try:
        channel = tunnel.channel(member.address, number, PROBE_SECONDS)
    except (NornirEtcdError, OSError):
        return None
    seconds = member.settings.etcd_timeout
    try:
        answers(channel, without_certificate(), time.monotonic() + seconds, ATTEMPT_NAME)
    except SSL.Error as error:
        if any(alert in str(error) for alert in _ALERTS):
            return "closed"
    except TimeoutError:  # a read would wait as long again
        return Unknown(f"no answer within {seconds:g} s")
    except GONE:
        return None
    finally:
        with suppress(*GONE):
            channel.close()
    return None
