"""Finds the member that each etcd endpoint of an API server belongs to."""

from __future__ import annotations

import ipaddress
from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping
from typing import NamedTuple
from urllib.parse import urlsplit

from nornir_etcd.etcd.answers import MemberList
from nornir_etcd.etcd.urls import urls_in
from nornir_etcd.model.apiserver import WILDCARD_ADDRESSES
from nornir_etcd.model.cluster import Cluster, Member
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.observation import HostObservation
from nornir_etcd.model.own_urls import CLIENT_URLS, PEER_URLS, addresses_in, own_url_flags
from nornir_etcd.settings.addresses import initial_cluster_entries, is_loopback, parse_ip
from nornir_etcd.unknown import Unknown


class ParsedEndpoint(NamedTuple):
    """An endpoint's URL in normalised parts, so that different spellings compare equal."""

    scheme: str
    host: str  # an IP address in its shortest form, or a name in lower case
    port: int


class EndpointOwners(NamedTuple):
    """The lookup tables that tell which current, leaving or previous member an endpoint belongs to.

    Attributes:
        cluster: the cluster as defined in the inventory.
        expected: the inventory's host name for each endpoint; empty for a member that is not in the inventory.
        leaving: the endpoints of leaving members, and the old endpoints of members whose address changes.
        previous_addresses: the addresses that once belonged to a member.
        without_loopback: the hosts whose member does not listen at a loopback address: another etcd may.
    """

    cluster: Cluster
    expected: Mapping[ParsedEndpoint, str]
    leaving: frozenset[ParsedEndpoint]
    previous_addresses: frozenset[str]
    without_loopback: frozenset[str]

    def looks_like_member(self, endpoint: ParsedEndpoint) -> bool:
        """Whether an endpoint uses HTTPS and the cluster's client port, as the members' endpoints do."""
        return (endpoint.scheme, endpoint.port) == ("https", self.cluster.members[0].client_port)


class EndpointsByOwner(NamedTuple):
    """The URLs in one endpoint list of an API server, grouped by whom they belong to.

    Attributes:
        hosts_by_url: the inventory's host name for each URL of a member.
        leaving: the URLs of members that leave.
        gone: the URLs of previous members.
        unknown: all other URLs, such as a load balancer's.
    """

    hosts_by_url: Mapping[str, str]
    leaving: tuple[str, ...]
    gone: tuple[str, ...]
    unknown: tuple[str, ...]


def endpoint_owners(
    cluster: Cluster, lists: Iterable[MemberList], hosts: Mapping[str, HostObservation]
) -> EndpointOwners:
    """Return the tables that map endpoints to current, leaving and previous members.

    If several members advertise the same client URL, it has no owner: it may be a load balancer. A loopback address,
    the default of --advertise-client-urls, has no owner either: it means the member on the client's own host.

    Args:
        cluster: the cluster as defined in the inventory.
        lists: live member lists, including those from before a change.
        hosts: the hosts' known state, by name.
    """
    infos = [info for members in lists for info in members.members]
    by_peer_url = {member.peer_url: member.name for member in cluster.members}
    leaving = {host.peer_url for host in cluster.leaving}
    # These are the IDs of the members whose data is or was on a host of the inventory.
    ids = {host.data.node_id for host in hosts.values() if not isinstance(host.data, Unknown)}
    ids |= {info.id for info in infos if leaving & set(info.peer_urls)}
    expected = {endpoint: member.name for member in cluster.members if (endpoint := parse_endpoint(member.client_url))}
    # For each endpoint, this maps member IDs to host names. The name is empty if the inventory lacks the member.
    advertised: defaultdict[ParsedEndpoint, dict[int, str]] = defaultdict(dict)
    for info in infos:
        name = next((by_peer_url[url] for url in info.peer_urls if url in by_peer_url), "")
        for endpoint in filter(None, map(parse_endpoint, info.client_urls)):
            if endpoint not in expected and not is_loopback(endpoint.host):
                # If a member gets a new peer URL, only one of the lists matches it to its host.
                advertised[endpoint][info.id] = advertised[endpoint].get(info.id) or name
    sole_owners = {endpoint: next(iter(names.items())) for endpoint, names in advertised.items() if len(names) == 1}
    gone = frozenset(endpoint for endpoint, (member_id, name) in sole_owners.items() if not name and member_id in ids)
    expected |= {endpoint: name for endpoint, (_, name) in sole_owners.items() if endpoint not in gone}
    # The members' files fill the gaps: the member list lacks the client URLs of a member under repair, and is not
    # available without a quorum.
    expected = {
        endpoint: name for endpoint, name in _configured_endpoints(cluster, hosts) if endpoint not in advertised
    } | expected
    observed = [MemberState.of(host, hosts[host.name]) for host in cluster.hosts if host.name in hosts]
    without_loopback = frozenset(host.name for host in observed if _avoids_loopback(host))
    previous_addresses = frozenset(_initial_cluster_addresses(cluster, hosts))
    return EndpointOwners(cluster, expected, gone, previous_addresses, without_loopback)


def _avoids_loopback(member: MemberState) -> bool:
    endpoints = filter(None, map(parse_endpoint, member.flag("listen-client-urls").split(",")))
    listening = [endpoint.host for endpoint in endpoints]
    return bool(listening) and not any(is_loopback(host) or host in WILDCARD_ADDRESSES for host in listening)


def _configured_endpoints(
    cluster: Cluster, hosts: Mapping[str, HostObservation]
) -> Iterator[tuple[ParsedEndpoint, str]]:
    """Yield each client URL in a member's files with the host's name, if a peer URL has the same address."""
    for member in cluster.members:
        flags = own_url_flags(MemberState.of(member, hosts[member.name])) if member.name in hosts else {}
        for endpoint in filter(None, map(parse_endpoint, urls_in(flags.get(CLIENT_URLS, "")))):
            if endpoint.host in addresses_in(flags, [PEER_URLS]):
                yield endpoint, member.name


def parse_endpoint(url: str) -> ParsedEndpoint | None:
    """Parse and normalise a URL of --etcd-servers; return None if it is invalid. The default scheme is https."""
    try:
        parts = urlsplit(url if "://" in url else f"https://{url}")
        host = (parts.hostname or "").rstrip(".")
        port = parts.port
    except ValueError:
        return None
    if not host or port is None or parts.path not in {"", "/"}:
        return None
    address = parse_ip(host)
    mapped = address.ipv4_mapped if isinstance(address, ipaddress.IPv6Address) else None
    return ParsedEndpoint(parts.scheme, str(mapped or address or host), port)


def group_by_owner(member: Member, servers: Iterable[str], ownership: EndpointOwners) -> EndpointsByOwner:
    """Group a client's endpoints by owner. The client runs on the host of `member`, which owns loopback URLs."""
    parsed = {url: parse_endpoint(url) for url in servers}
    hosts_by_url = {
        url: name for url, endpoint in parsed.items() if endpoint and (name := _owner_name(member, endpoint, ownership))
    }
    leaving = tuple(url for url, endpoint in parsed.items() if endpoint in ownership.leaving)
    if member.settings.etcd_member == "absent":
        leaving += tuple(url for url, name in hosts_by_url.items() if name == member.name)
        hosts_by_url = {url: name for url, name in hosts_by_url.items() if url not in leaving}
    unowned = {url: endpoint for url, endpoint in parsed.items() if url not in hosts_by_url and url not in leaving}
    possible_members = {
        url: endpoint
        for url, endpoint in unowned.items()
        if endpoint
        and endpoint not in ownership.expected
        and ownership.looks_like_member(endpoint)
        and not is_loopback(endpoint.host)
    }
    previous_urls = [url for url, endpoint in possible_members.items() if endpoint.host in ownership.previous_addresses]
    # In a list with members, an IP address with etcd's port counts as a previous member's.
    if hosts_by_url or leaving or previous_urls:
        previous_urls += [url for url, endpoint in possible_members.items() if parse_ip(endpoint.host)]
    gone = tuple(url for url in unowned if url in previous_urls)
    return EndpointsByOwner(hosts_by_url, leaving, gone, tuple(url for url in unowned if url not in gone))


def _owner_name(member: Member, endpoint: ParsedEndpoint, ownership: EndpointOwners) -> str:
    """Return the host in the inventory that an endpoint belongs to; empty if there is none."""
    is_local = is_loopback(endpoint.host) and member.name not in ownership.without_loopback
    return member.name if is_local and ownership.looks_like_member(endpoint) else ownership.expected.get(endpoint, "")


def _initial_cluster_addresses(cluster: Cluster, hosts: Mapping[str, HostObservation]) -> Iterator[str]:
    """Yield the addresses in each member's --initial-cluster, which dates from that member's first start."""
    for member in cluster.members:
        start = MemberState.of(member, hosts[member.name]).kept_first_start if member.name in hosts else None
        for _, url in initial_cluster_entries(start.initial_cluster) if start else ():
            if endpoint := parse_endpoint(url):
                yield endpoint.host
