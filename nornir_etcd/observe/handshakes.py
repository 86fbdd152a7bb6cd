"""Checks whether members accept each other, by a TLS handshake from each host with its member's certificate.

An open port proves little: etcd rejects a peer whose certificate does not contain the address that it connects from,
for example with a second address, a VIP or NAT between the members (https://etcd.io/docs/v3.5/op-guide/security/).
"""

from __future__ import annotations

import time
from collections.abc import Callable, Sequence
from contextlib import closing, suppress
from dataclasses import replace
from typing import TYPE_CHECKING, NamedTuple

from nornir.core.task import Task
from OpenSSL import SSL

from nornir_etcd.etcd_client.tls import context_with_certificate
from nornir_etcd.exceptions import NornirEtcdError, PkiError
from nornir_etcd.model.cluster import Cluster, Member
from nornir_etcd.model.observation import HostObservation
from nornir_etcd.model.paths import layout
from nornir_etcd.observe.scripts.preflight import PROBE_SECONDS
from nornir_etcd.signers.store import store_of
from nornir_etcd.ssh.session import connect
from nornir_etcd.ssh.tunnel import CLOSED_ERRORS, Tunnel
from nornir_etcd.unknown import Unknown
from nornir_etcd.util.threads import ThreadPool

if TYPE_CHECKING:
    import paramiko

_REQUEST = b"GET /version HTTP/1.1\r\nHost: etcd\r\nConnection: close\r\n\r\n"
"""The peer port also answers this path (NewPeerHandler in server/etcdserver/api/etcdhttp/peer.go)."""
_CHUNK_BYTES = 2**16


class _Identity(NamedTuple):
    """The controller's copy of a member's certificate, and a TLS context that presents it."""

    certificate: bytes
    context: SSL.Context


def read_host_and_try_peers(task: Task, cluster: Cluster, read_host: Callable[[], HostObservation]) -> HostObservation:
    """Call `read_host`, and meanwhile make a TLS handshake from the host with each peer, as its member does.

    The handshakes use the controller's copy of the member's certificate, so their results are dropped if the host turns
    out to have a different one. Unreachable peers are skipped, because the port probe reports them.

    Raises:
        NornirEtcdError: there is no SSH session, or `read_host` has failed.
    """
    member = cluster.member(task.host.name)
    peers = [peer for peer in cluster.members if peer.name != member.name and peer.tls("peer") == "mutual"]
    identity = _load_identity(cluster, member) if peers else None
    if identity is None:
        return read_host()
    connect(task.host, task.nornir.config)  # Log in before the threads start, so that a failed login is not repeated.
    with closing(Tunnel(task.host, task.nornir.config)) as tunnel, ThreadPool(max_workers=len(peers)) as pool:
        attempts = [pool.submit(_try_handshake, tunnel, identity.context, peer, PROBE_SECONDS) for peer in peers]
        host = read_host()
        reasons = {peer.address: attempt.result() for peer, attempt in zip(peers, attempts, strict=True)}
        if host.texts.get(layout(member.settings).certificate, "").encode() != identity.certificate:
            return host
        reachable = _reachable_peers(peers, host)
        for peer in reachable:
            if reasons[peer.address] is None:  # The peer has just started, or is slow to accept connections.
                reasons[peer.address] = _try_handshake(tunnel, identity.context, peer, peer.settings.etcd_timeout)
    return replace(host, handshakes={peer.address: why for peer in reachable if (why := reasons[peer.address])})


def _reachable_peers(peers: Sequence[Member], host: HostObservation) -> list[Member]:
    ports = {} if isinstance(host.host_details, Unknown) else host.host_details.peers
    return [peer for peer in peers if ports.get(peer.address) == "open"]


def _load_identity(cluster: Cluster, member: Member) -> _Identity | None:
    """Load a member's certificate and key from the controller's store. Return None if they are not available."""
    try:
        pair = store_of(cluster).member(member.name)
        if pair.certificate is None or pair.key is None:
            return None
        context = context_with_certificate(
            pair.certificate, pair.key
        )  # Other checks verify the certificates that members serve.
    except OSError, PkiError, SSL.Error:  # A controller that is only used for verification has no keys.
        return None
    return _Identity(pair.certificate, context)


def _try_handshake(tunnel: Tunnel, context: SSL.Context, peer: Member, dial_seconds: float) -> str | None:
    """Return why a peer rejects the certificate: empty if it does not, and None if it cannot be reached."""
    try:
        channel = tunnel.channel(peer.address, peer.peer_port or 0, dial_seconds)
    except NornirEtcdError, OSError:
        return None
    rejection = f"{peer.name} does not accept its certificate"
    try:
        is_answered = try_tls_request(channel, context, time.monotonic() + peer.settings.etcd_timeout)
    except SSL.ZeroReturnError:
        is_answered = False
    except SSL.Error as error:  # Its argument lists OpenSSL's errors, each as (library, function, reason).
        return f"{rejection}: {error.args[0][0][-1] if error.args and error.args[0] else 'TLS has failed'}"
    except CLOSED_ERRORS:
        return ""  # Other parts of the observation report a timeout or a lost SSH session.
    finally:
        with suppress(*CLOSED_ERRORS):
            channel.close()
    return "" if is_answered or not channel.get_transport().is_active() else f"{rejection} from this host's address"


def try_tls_request(channel: paramiko.Channel, context: SSL.Context, deadline: float, server_name: str = "") -> bool:
    """Make a TLS handshake and send a request. Return whether an answer comes before the connection ends.

    Raises:
        SSL.Error: the peer has sent an alert, or no TLS.
        TimeoutError: the deadline has passed.
    """
    tls = SSL.Connection(context, None)  # An SSH channel is not a socket, so TLS runs on memory buffers.
    tls.set_connect_state()
    if server_name:
        tls.set_tlsext_host_name(server_name.encode())
    is_sent = False
    while (seconds := deadline - time.monotonic()) > 0:
        with suppress(SSL.WantReadError):
            if not is_sent:
                tls.do_handshake()
                is_sent = bool(tls.send(_REQUEST))
            return bool(tls.recv(1))
        channel.settimeout(seconds)
        with suppress(SSL.WantReadError):  # This error means that there is nothing to send.
            channel.sendall(tls.bio_read(_CHUNK_BYTES))
        if not (received := channel.recv(_CHUNK_BYTES)):
            return False
        tls.bio_write(received)
    raise TimeoutError
