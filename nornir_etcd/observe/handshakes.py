"""Checks whether members accept each other: each host shakes hands with its peers, with its member's certificate.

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

from nornir_etcd.etcd_client.tls import presenting
from nornir_etcd.exceptions import NornirEtcdError, PkiError
from nornir_etcd.model.cluster import Cluster, Member
from nornir_etcd.model.observation import HostObservation
from nornir_etcd.model.paths import layout
from nornir_etcd.observe.scripts.preflight import PROBE_SECONDS
from nornir_etcd.signers.store import store_of
from nornir_etcd.ssh.session import connect
from nornir_etcd.ssh.tunnel import GONE, Tunnel
from nornir_etcd.unknown import Unknown
from nornir_etcd.util.threads import ThreadPool

if TYPE_CHECKING:
    import paramiko

_REQUEST = b"GET /version HTTP/1.1\r\nHost: etcd\r\nConnection: close\r\n\r\n"
"""The peer port also answers this path (NewPeerHandler in server/etcdserver/api/etcdhttp/peer.go)."""
_CHUNK = 2**16


class _Identity(NamedTuple):
    """A member's certificate as the controller has it."""

    certificate: bytes
    context: SSL.Context


def with_handshakes(task: Task, cluster: Cluster, read_host: Callable[[], HostObservation]) -> HostObservation:
    """Read a host, and meanwhile connect from it to its peers, like its member does.

    Only afterwards is it known which results count. With another certificate than the host's, they prove nothing about
    the member's own. A port that the host cannot reach is reported by its probe.

    Raises:
        NornirEtcdError: there is no SSH session, or an error of `read_host`.
    """
    member = cluster.member(task.host.name)
    peers = [peer for peer in cluster.members if peer.name != member.name and peer.tls("peer") == "mutual"]
    identity = _identity(cluster, member) if peers else None
    if identity is None:
        return read_host()
    connect(task.host, task.nornir.config)  # a login that fails is tried only once
    with closing(Tunnel(task.host, task.nornir.config)) as tunnel, ThreadPool(max_workers=len(peers)) as pool:
        early = [pool.submit(_rejection, tunnel, identity.context, peer, PROBE_SECONDS) for peer in peers]
        host = read_host()
        reasons = {peer.address: attempt.result() for peer, attempt in zip(peers, early, strict=True)}
        if host.texts.get(layout(member.settings).certificate, "").encode() != identity.certificate:
            return host
        reachable = _reachable(peers, host)
        for peer in reachable:
            if reasons[peer.address] is None:  # it has just started, or is slow to accept
                reasons[peer.address] = _rejection(tunnel, identity.context, peer, peer.settings.etcd_timeout)
    return replace(host, handshakes={peer.address: why for peer in reachable if (why := reasons[peer.address])})


def _reachable(peers: Sequence[Member], host: HostObservation) -> list[Member]:
    ports = {} if isinstance(host.host_details, Unknown) else host.host_details.peers
    return [peer for peer in peers if ports.get(peer.address) == "open"]


def _identity(cluster: Cluster, member: Member) -> _Identity | None:
    """Return a member's own certificate; None if the controller does not have it."""
    try:
        pair = store_of(cluster).member(member.name)
        if pair.certificate is None or pair.key is None:
            return None
        context = presenting(pair.certificate, pair.key)  # other checks judge the certificates that members serve
    except (OSError, PkiError, SSL.Error):  # a controller that is only used for verification has no keys
        return None
    return _Identity(pair.certificate, context)


def _rejection(tunnel: Tunnel, context: SSL.Context, peer: Member, dial_seconds: float) -> str | None:
    """Return why a member rejects the certificate; empty if it does not, and None without a connection."""
    try:
        channel = tunnel.channel(peer.address, peer.peer_port or 0, dial_seconds)
    except (NornirEtcdError, OSError):
        return None
    rejection = f"{peer.name} does not accept its certificate"
    try:
        is_answered = answers(channel, context, time.monotonic() + peer.settings.etcd_timeout)
    except SSL.ZeroReturnError:
        is_answered = False
    except SSL.Error as error:  # with OpenSSL's errors, each as library, function and reason
        return f"{rejection}: {error.args[0][0][-1] if error.args and error.args[0] else 'TLS has failed'}"
    except GONE:
        return ""  # no answer in time, or no session: the other observations show that
    finally:
        with suppress(*GONE):
            channel.close()
    return "" if is_answered or not channel.get_transport().is_active() else f"{rejection} from this host's address"


def answers(channel: paramiko.Channel, context: SSL.Context, deadline: float, server_name: str = "") -> bool:
    """Shake hands and send a request. Return whether an answer comes before the connection ends.

    Raises:
        SSL.Error: the peer has sent an alert, or no TLS.
        TimeoutError: the deadline has passed.
    """
    tls = SSL.Connection(context, None)  # it reads and writes buffers, since a channel is no socket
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
        with suppress(SSL.WantReadError):  # there is nothing to send
            channel.sendall(tls.bio_read(_CHUNK))
        if not (received := channel.recv(_CHUNK)):
            return False
        tls.bio_write(received)
    raise TimeoutError
