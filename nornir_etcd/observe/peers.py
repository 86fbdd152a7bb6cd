"""Checks whether members accept each other, and queries live members that are not in the inventory.

For the first, each host makes a TLS handshake with its peers, with its member's certificate. An open port proves
little: etcd rejects a peer whose certificate does not contain the address that it connects from, for example with a
second address, a VIP or NAT between the members (https://etcd.io/docs/v3.5/op-guide/security/).
"""

import ssl
from contextlib import closing
from dataclasses import replace

from nornir.core import Nornir
from nornir.core.inventory import ConnectionOptions, Host
from nornir.core.task import Task

from nornir_etcd.connect.route import Route
from nornir_etcd.context.threads import ThreadPool
from nornir_etcd.etcd.answers import MemberInfo
from nornir_etcd.etcd.transport import is_plain
from nornir_etcd.etcd.urls import CLIENT_PORT
from nornir_etcd.etcd_client.connection import CONNECTION_NAME
from nornir_etcd.etcd_client.tls import unverified, use_certificate
from nornir_etcd.exceptions import NornirEtcdError, PkiError
from nornir_etcd.model.cluster import Cluster, Member
from nornir_etcd.model.ids import hexadecimal
from nornir_etcd.model.observation import ClusterObservation, EndpointObservation
from nornir_etcd.model.paths import layout
from nornir_etcd.model.state import live_list
from nornir_etcd.observe.cluster import run_on_hosts
from nornir_etcd.observe.member import query_member
from nornir_etcd.settings.addresses import endpoint
from nornir_etcd.settings.problems import Unwanted
from nornir_etcd.signers.store import CertificateStore
from nornir_etcd.ssh.tunnel import Tunnel
from nornir_etcd.unknown import Unknown

AT_ONCE = 20
"""Maximum number of unlisted members to query at the same time."""
MOST_URLS = 4
"""Maximum number of client URLs to try for each."""
_REQUEST = b"GET /version HTTP/1.1\r\nHost: etcd\r\nConnection: close\r\n\r\n"
"""The peer port also answers this path (NewPeerHandler in server/etcdserver/api/etcdhttp/peer.go)."""


def observe_handshakes(
    nr: Nornir, cluster: Cluster, store: CertificateStore, observation: ClusterObservation
) -> ClusterObservation:
    """Return the observation with the reasons why members reject each other, if the controller has their certificates.

    Args:
        nr: Nornir with exactly the hosts of the cluster.
        cluster: the cluster.
        store: the controller's folder, with the members' certificates.
        observation: an observation with host details.
    """
    arguments = {"cluster": cluster, "store": store, "observation": observation}
    reachable = [member.name for member in cluster.members if _reachable_peers(cluster, member, observation)]
    rejections = run_on_hosts(nr, shake_hands, lambda *_: {}, reachable, **arguments)
    hosts = {name: replace(host, handshakes=rejections.get(name, {})) for name, host in observation.hosts.items()}
    return replace(observation, hosts=hosts)


def _reachable_peers(cluster: Cluster, member: Member, observation: ClusterObservation) -> list[Member]:
    """Return the other members whose peer port the host can reach, and requires a certificate."""
    details = observation.hosts[member.name].host_details
    ports = {} if isinstance(details, Unknown) else details.peers
    peers = (peer for peer in cluster.members if peer.name != member.name and peer.tls("peer") == "mutual")
    return [peer for peer in peers if ports.get(peer.address) == "open"]


def shake_hands(
    task: Task, cluster: Cluster, store: CertificateStore, observation: ClusterObservation
) -> dict[str, str]:
    """Connect from the host to its peers, like its member does.

    Args:
        task: the Nornir task.
        cluster: the host's cluster.
        store: the controller's folder.
        observation: shows which peers the host can reach.

    Returns:
        Why the connection failed, by the peer's address. Successful connections are omitted.
    """
    member = cluster.member(task.host.name)
    context = _identity(member, store, observation)
    if context is None:
        return {}
    peers = _reachable_peers(cluster, member, observation)
    with closing(Tunnel(task.host, task.nornir.config)) as tunnel:
        return {peer.address: reason for peer in peers if (reason := _rejection(tunnel, context, peer))}


def _identity(member: Member, store: CertificateStore, observation: ClusterObservation) -> ssl.SSLContext | None:
    """Return a TLS context with a member's own certificate; None if the controller does not have it.

    With another certificate, the result would prove nothing about the member's own.
    """
    certificate = observation.hosts[member.name].texts.get(layout(member.settings).certificate)
    try:
        pair = store.member(member.name)
        if certificate is None or pair.certificate != certificate.encode():
            return None
        context = unverified()  # other checks find problems with the certificates that members serve
        use_certificate(context, pair.certificate, pair.key or b"")
    except (OSError, PkiError):  # a controller that is only used for verification has no keys
        return None
    return context


def _rejection(tunnel: Tunnel, context: ssl.SSLContext, peer: Member) -> str:
    """Return why a member rejects the certificate; empty if it accepts it."""
    rejection = f"{peer.name} does not accept its certificate"
    try:
        connection = tunnel.dial(peer.address, peer.peer_port or 0, float(peer.settings.etcd_timeout))
        with context.wrap_socket(connection) as tls:
            tls.sendall(_REQUEST)
            if tls.recv(1):
                return ""
    except ssl.SSLError as error:
        return f"{rejection}: {(error.reason or str(error)).lower().replace('_', ' ')}"
    except ConnectionResetError:
        pass  # as if it had closed the connection without an answer
    except (NornirEtcdError, OSError):
        return ""  # the port probe reports failed connections
    return f"{rejection} from this host's address"


def observe_unlisted(nr: Nornir, cluster: Cluster, observation: ClusterObservation) -> dict[int, EndpointObservation]:
    """Query every live member without a host in the inventory, in parallel, at its advertised client URL.

    Args:
        nr: Nornir with exactly the hosts of the cluster.
        cluster: the cluster.
        observation: an observation with the live member list; without the list, no member is queried.

    Returns:
        The members' answers, by member ID.
    """
    live = live_list(observation)
    expected = {host.peer_url for host in cluster.hosts}
    unlisted = [info for info in live.members if not expected & set(info.peer_urls)] if live else []
    with ThreadPool(max_workers=AT_ONCE) as pool:
        return dict(pool.map(lambda info: (info.id, _query_unlisted(nr, cluster, info)), unlisted))


def _query_unlisted(nr: Nornir, cluster: Cluster, info: MemberInfo) -> EndpointObservation:
    if not info.client_urls:
        return _not_queried("it has never started, so it has no client URL")
    for url in info.client_urls[:MOST_URLS]:  # the controller may reach only one of its networks
        answer = _query_at(nr, cluster, info, url)
        if not isinstance(answer.status, Unknown):
            break
    return answer


def _query_at(nr: Nornir, cluster: Cluster, info: MemberInfo, url: str) -> EndpointObservation:
    # It is asked like a member of the inventory, so never without TLS if all of these have it.
    listed = next((member for member in cluster.members if is_plain(member.client_url) == is_plain(url)), None)
    undialled = _not_queried(f"its client URL cannot be dialled: {url[:100]!r}")
    if listed is None:
        return undialled
    try:
        address, port = endpoint(url, CLIENT_PORT)
    except Unwanted:
        return undialled
    settings = listed.settings.model_copy(update={"etcd_via": "direct", "etcd_address": address})
    member = Member(info.name or hexadecimal(info.id), address, settings, client_port=port, peer_port=None)
    # Use a separate host object: connections are stored by host, and must not be mixed up.
    like = nr.inventory.hosts[listed.name]
    extras = {**(like.get_connection_parameters(CONNECTION_NAME).extras or {}), "port": port}
    extras = {name: value for name, value in extras.items() if name not in {"server_name", "target"}}
    options = like.connection_options | {CONNECTION_NAME: ConnectionOptions(extras=extras)}
    host = Host(member.name, address, groups=like.groups, connection_options=options, defaults=like.defaults)
    try:
        return query_member(Route(host, nr.config, member, None))
    finally:
        host.close_connections()


def _not_queried(reason: str) -> EndpointObservation:
    return EndpointObservation(client_port=Unknown(reason), status=Unknown(reason), read_seconds=Unknown(reason))
