"""Queries the unlisted members, which are in etcd's member list but not in the inventory."""

from collections.abc import Sequence

from nornir.core import Nornir
from nornir.core.inventory import ConnectionOptions, Host

from nornir_etcd.etcd.answers import MemberInfo
from nornir_etcd.etcd.transport import is_plain
from nornir_etcd.etcd.urls import CLIENT_PORT
from nornir_etcd.etcd_client.connection import CONNECTION_NAME
from nornir_etcd.etcd_client.route import Route
from nornir_etcd.model.cluster import Cluster, Member
from nornir_etcd.model.ids import hexadecimal
from nornir_etcd.model.member_state import known_status
from nornir_etcd.model.observation import ClusterObservation, EndpointObservation
from nornir_etcd.model.state import quorum_member_list
from nornir_etcd.observe.member import query_member
from nornir_etcd.settings.addresses import parse_endpoint
from nornir_etcd.settings.problems import InvalidValue
from nornir_etcd.unknown import Unknown
from nornir_etcd.util.threads import ThreadPool

MAX_PARALLEL_QUERIES = 20
"""Maximum number of unlisted members to query at the same time."""
MAX_URLS = 4
"""Maximum number of client URLs to try for each unlisted member."""


def observe_unlisted(nr: Nornir, cluster: Cluster, observation: ClusterObservation) -> dict[int, EndpointObservation]:
    """Query every live member without a host in the inventory, in parallel, at its advertised client URL.

    Args:
        nr: Nornir with exactly the hosts of the cluster.
        cluster: the cluster.
        observation: an observation with the live member list; without the list, no member is queried.

    Returns:
        The members' answers, by member ID.
    """
    live = quorum_member_list(observation)
    expected = {host.peer_url for host in cluster.hosts}
    unlisted = [info for info in live.members if not expected & set(info.peer_urls)] if live else []
    with ThreadPool(max_workers=MAX_PARALLEL_QUERIES) as pool:
        return dict(pool.map(lambda info: (info.id, _query_unlisted(nr, cluster, info)), unlisted))


def _query_unlisted(nr: Nornir, cluster: Cluster, info: MemberInfo) -> EndpointObservation:
    if not info.client_urls:
        return _unqueried_endpoint("it has never started, so it has no client URL")
    for url in info.client_urls[:MAX_URLS]:  # The controller may reach only one of the member's networks.
        answer = _query_at(nr, cluster.members, info, url)
        if not isinstance(answer.status, Unknown):
            break
    return answer


def route_by_entry(nr: Nornir, member: Member, info: MemberInfo, cluster_id: int) -> Route | None:
    """Return the route to the first client URL in a member's entry at which it answers; None if there is none."""
    for url in info.client_urls[:MAX_URLS]:
        status = known_status(_query_at(nr, [member], info, url))
        if status is not None and (status.cluster_id, status.member_id) == (cluster_id, info.id):
            return _route_at(nr, [member], info, url)
    return None


def _query_at(nr: Nornir, members: Sequence[Member], info: MemberInfo, url: str) -> EndpointObservation:
    route = _route_at(nr, members, info, url)
    if route is None:
        return _unqueried_endpoint(f"its client URL cannot be dialled: {url[:100]!r}")
    try:
        return query_member(route)
    finally:
        route.host.close_connections()


def _route_at(nr: Nornir, members: Sequence[Member], info: MemberInfo, url: str) -> Route | None:
    """Return a direct route to a client URL, with the options of one of `members`; None if it cannot be dialled."""
    # Use the settings of an inventory member with the same scheme. So if all of them use TLS, HTTP is never tried.
    listed = next((member for member in members if is_plain(member.client_url) == is_plain(url)), None)
    if listed is None:
        return None
    try:
        address, port = parse_endpoint(url, CLIENT_PORT)
    except InvalidValue:
        return None
    settings = listed.settings.model_copy(update={"etcd_via": "direct", "etcd_address": address})
    member = Member(info.name or hexadecimal(info.id), address, settings, client_port=port, peer_port=None)
    # Use a separate host object: connections are stored by host, and must not be mixed up.
    template_host = nr.inventory.hosts[listed.name]
    extras = {**(template_host.get_connection_parameters(CONNECTION_NAME).extras or {}), "port": port}
    extras = {name: value for name, value in extras.items() if name not in {"server_name", "target"}}
    options = template_host.connection_options | {CONNECTION_NAME: ConnectionOptions(extras=extras)}
    host = Host(
        member.name, address, groups=template_host.groups, connection_options=options, defaults=template_host.defaults
    )
    return Route(host, nr.config, member, None)


def _unqueried_endpoint(reason: str) -> EndpointObservation:
    return EndpointObservation(client_port=Unknown(reason), status=Unknown(reason), read_seconds=Unknown(reason))
