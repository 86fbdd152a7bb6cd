"""Which members the etcd endpoints of an API server belong to."""

from __future__ import annotations

import ipaddress
from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping
from typing import NamedTuple
from urllib.parse import urlsplit

from nornir_etcd.etcd.answers import MemberList
from nornir_etcd.etcd.urls import urls_in
from nornir_etcd.model.cluster import Cluster, Member
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.observation import HostObservation
from nornir_etcd.model.own_urls import CLIENT_URLS, PEER_URLS, addresses_in, own_flags
from nornir_etcd.settings.addresses import initial_cluster_entries, ip, is_loopback
from nornir_etcd.unknown import Unknown


class Place(NamedTuple):
    """An endpoint in a comparable form, instead of its text."""

    scheme: str
    host: str  # an IP address in its shortest form, or a name in lower case
    port: int


class Owners(NamedTuple):
    """The known owners of endpoints.

    Attributes:
        cluster: the cluster as defined in the inventory.
        expected: hosts in the inventory, by endpoint; without a name for members that others have added.
        leaving: endpoints of members that leave, and those that members had before they got another address.
        former: addresses that once belonged to a member.
    """

    cluster: Cluster
    expected: Mapping[Place, str]
    leaving: frozenset[Place]
    former: frozenset[str]

    def is_etcd(self, place: Place) -> bool:
        """Whether an endpoint has the same form as the members' endpoints."""
        return (place.scheme, place.port) == ("https", self.cluster.members[0].client_port)


class EndpointsByOwner(NamedTuple):
    """The endpoints in a list, by owner.

    Attributes:
        named: hosts in the inventory, by endpoint.
        leaving: endpoints of members that leave.
        gone: endpoints of former members.
        unknown: all others.
    """

    named: Mapping[str, str]
    leaving: tuple[str, ...]
    gone: tuple[str, ...]
    unknown: tuple[str, ...]


def endpoint_owners(cluster: Cluster, lists: Iterable[MemberList], hosts: Mapping[str, HostObservation]) -> Owners:
    """Return the known owners of endpoints.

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
    # The members whose data is or was on a host of the inventory.
    ids = {host.data.node_id for host in hosts.values() if not isinstance(host.data, Unknown)}
    ids |= {info.id for info in infos if leaving & set(info.peer_urls)}
    expected = {place: member.name for member in cluster.members if (place := place_of(member.client_url))}
    advertised: defaultdict[Place, dict[int, str]] = defaultdict(dict)  # the host, or none, by member ID
    for info in infos:
        name = next((by_peer_url[url] for url in info.peer_urls if url in by_peer_url), "")
        for place in filter(None, map(place_of, info.client_urls)):
            if place not in expected and not is_loopback(place.host):
                # If a member gets a new peer URL, only one of the lists shows it as the inventory's.
                advertised[place][info.id] = advertised[place].get(info.id) or name
    single = {place: next(iter(names.items())) for place, names in advertised.items() if len(names) == 1}
    gone = frozenset(place for place, (number, name) in single.items() if not name and number in ids)
    expected |= {place: name for place, (_, name) in single.items() if place not in gone}
    # The list has no client URLs of a member that is being repaired, and there is none without a quorum.
    expected = {place: name for place, name in _own_places(cluster, hosts) if place not in advertised} | expected
    return Owners(cluster, expected, gone, frozenset(_first_addresses(cluster, hosts)))


def _own_places(cluster: Cluster, hosts: Mapping[str, HostObservation]) -> Iterator[tuple[Place, str]]:
    """Yield the client URLs in the members' files that are at an address of their peer URLs, each with its host."""
    for member in cluster.members:
        flags = own_flags(MemberState.of(member, hosts[member.name])) if member.name in hosts else {}
        for place in filter(None, map(place_of, urls_in(flags.get(CLIENT_URLS, "")))):
            if place.host in addresses_in(flags, [PEER_URLS]):
                yield place, member.name


def place_of(url: str) -> Place | None:
    """Return an --etcd-servers endpoint in a comparable form; None if it is invalid. Without a scheme, it uses TLS."""
    try:
        parts = urlsplit(url if "://" in url else f"https://{url}")
        host = (parts.hostname or "").rstrip(".")
        port = parts.port
    except ValueError:
        return None
    if not host or port is None or parts.path not in {"", "/"}:
        return None
    address = ip(host)
    mapped = address.ipv4_mapped if isinstance(address, ipaddress.IPv6Address) else None
    return Place(parts.scheme, str(mapped or address or host), port)


def by_owner(member: Member, servers: Iterable[str], ownership: Owners) -> EndpointsByOwner:
    """Return the endpoints of a client on a member's host, by owner. A loopback address belongs to that member."""
    places = {url: place_of(url) for url in servers}
    named = {url: name for url, place in places.items() if place and (name := _name(member, place, ownership))}
    leaving = tuple(url for url, place in places.items() if place in ownership.leaving)
    unowned = {url: place for url, place in places.items() if url not in named and url not in leaving}
    etcds = {
        url: place
        for url, place in unowned.items()
        if place and place not in ownership.expected and ownership.is_etcd(place)
    }
    former = [url for url, place in etcds.items() if place.host in ownership.former]
    if named or leaving or former:  # beside members, an address with etcd's port counts as a former member's
        former += [url for url, place in etcds.items() if ip(place.host)]
    gone = tuple(url for url in unowned if url in former)
    return EndpointsByOwner(named, leaving, gone, tuple(url for url in unowned if url not in gone))


def _name(member: Member, place: Place, ownership: Owners) -> str:
    """Return the host in the inventory that an endpoint belongs to; empty if there is none."""
    return member.name if is_loopback(place.host) and ownership.is_etcd(place) else ownership.expected.get(place, "")


def _first_addresses(cluster: Cluster, hosts: Mapping[str, HostObservation]) -> Iterator[str]:
    """Yield the members' addresses from the time when each of them first started."""
    for member in cluster.members:
        start = MemberState.of(member, hosts[member.name]).kept_first_start if member.name in hosts else None
        for _, url in initial_cluster_entries(start.initial_cluster) if start else ():
            if place := place_of(url):
                yield place.host
