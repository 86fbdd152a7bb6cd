"""Finds API servers on the members' hosts whose etcd endpoints must change with the membership. Pure: no I/O.

Rules for an API server's --etcd-servers, and the reasons:

- If it has a single endpoint and that member is expected, it stays unchanged. The endpoint may be the member on the
  same host (as in kubeadm's stacked topology, by a loopback address or the member's own) or another one. This was a
  deliberate choice.
- If it has several endpoints, and one member is missing or another endpoint is listed, it gets the client URLs of the
  members in the inventory, in inventory order. A different order alone is no reason for a restart, because the client
  uses all endpoints in turn (round_robin in client/v3/internal/resolver/resolver.go of etcd).
- An endpoint that is not a member's may be a load balancer if it has a name, another port or no TLS. It stays, after
  the members, and is reported. An IP address with etcd's port beside members counts as a former member's. If it stayed,
  the API server would write to any etcd with the same CA that is started there later. If it is a load balancer, the
  plan shows it before it is removed, and the members behind it are in the list.
- A list without any member belongs to another etcd, or has only a load balancer. It stays unchanged, unless it has the
  address of a known former member: a member's manifest lists those in --initial-cluster.

A learner cannot be an endpoint, because it refuses most requests (https://etcd.io/docs/v3.5/learning/design-learner/).
Nor can a member that has yet to join. So the step comes after all membership changes, and its task refuses to run
earlier.
"""

from __future__ import annotations

import ipaddress
from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from typing import NamedTuple
from urllib.parse import urlsplit

from nornir_etcd.etcd.answers import MemberList
from nornir_etcd.model.apiserver import ApiServer
from nornir_etcd.model.cluster import Cluster, Member
from nornir_etcd.model.manifest import manifest_diff
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.observation import FileState, HostObservation
from nornir_etcd.model.pod_edit import edited_manifest
from nornir_etcd.model.state import ClusterState
from nornir_etcd.plan.actions import Action
from nornir_etcd.plan.step import Step, Waves
from nornir_etcd.settings.addresses import initial_cluster_entries, ip, is_loopback
from nornir_etcd.unknown import Maybe, Unknown

FLAG = "etcd-servers"
KUBEADM = (
    "change etcd.external.endpoints in the ConfigMap kubeadm-config too: `kubeadm upgrade` writes the list from it"
)


class StaleClient(NamedTuple):
    """An API server whose endpoints differ from the members.

    Attributes:
        host: the API server's host.
        gone: its endpoints that belong to no live and no expected member.
        leaving: its endpoints for members that leave.
        missing: client URLs of expected members that it lacks.
        expected: the endpoints that it should have.
    """

    host: str
    gone: tuple[str, ...]
    leaving: tuple[str, ...]
    missing: tuple[str, ...]
    expected: tuple[str, ...]

    @property
    def reason(self) -> str:
        """The problem with its endpoints, in one line."""
        faults = (
            (self.gone, "is no member's", "are no member's"),
            (self.leaving, "is that of a member which leaves", "are those of members which leave"),
            (self.missing, "is missing", "are missing"),
        )
        texts = ((urls, singular if len(urls) == 1 else plural) for urls, singular, plural in faults if urls)
        return "; ".join(f"{', '.join(urls)} {text}" for urls, text in texts)


def asks(member: Member, apiserver: ApiServer, state: ClusterState) -> bool:
    """Whether the API server on a member's host uses this etcd, and not another one."""
    ownership = endpoint_owners(state.cluster, (), {})
    return not apiserver.etcd_servers or bool(by_owner(member, apiserver.etcd_servers, ownership).named)


def stale_client(member: Member, servers: Sequence[str], ownership: Owners) -> StaleClient | None:
    """Return how the endpoints of the API server on a member's host differ from the members.

    None if it stays unchanged.
    """
    endpoints = by_owner(member, servers, ownership)
    present = set(endpoints.named.values())
    client_urls = {expected.name: expected.client_url for expected in ownership.cluster.members}
    missing = tuple(url for name, url in client_urls.items() if name not in present)
    if not endpoints.gone and not endpoints.leaving and (len(present) <= 1 or not missing):
        return None
    expected = (*client_urls.values(), *endpoints.unknown)
    return StaleClient(member.name, endpoints.gone, endpoints.leaving, missing, expected)


def pointed_at(text: str, servers: Iterable[str]) -> str:
    """Return an API server's manifest with new endpoints. Every other byte stays the same.

    Raises:
        ValueError: it has a form that cannot be edited; the message has one line.
    """
    return edited_manifest(text, flags={FLAG: ",".join(servers)}, annotations={})


def stale_clients(state: ClusterState) -> tuple[StaleClient, ...]:
    """Return the API servers whose endpoints differ from the members, in inventory order.

    None if there is no member list from a quorum, because an uncertain list proves nothing.
    """
    if state.live is None:
        return ()
    ownership = endpoint_owners(state.cluster, (state.live,), state.observation.hosts)
    apiservers = [(member, apiserver_on(member)) for member in state.members]
    stale = (
        stale_client(member, apiserver.etcd_servers, ownership)
        for member, apiserver in apiservers
        if isinstance(apiserver, ApiServer)
    )
    return tuple(filter(None, stale))


def plan_clients(state: ClusterState, scope: Collection[str]) -> Waves:
    """Return the steps that update the API servers' endpoints, one per wave, so that the others keep serving.

    They must come after all membership changes. If a manifest cannot be edited, there is no step, but `apiserver_lines`
    shows it.
    """
    return tuple(
        (Step(stale.host, Action.REPLACE_ETCD_SERVERS, f"the API server's --{FLAG}: {stale.reason}", diff=diff),)
        for stale in stale_clients(state)
        if stale.host in scope and not isinstance(diff := _diff(state, stale), Unknown)
    )


def apiserver_lines(state: ClusterState) -> Iterator[str]:
    """Yield a line for every API server on the hosts: its endpoints, their owners and the expected endpoints."""
    ownership = endpoint_owners(state.cluster, (state.live,) if state.live else (), state.observation.hosts)
    for member in state.members:
        apiserver, client = apiserver_on(member), f"client: {member.name}: kube-apiserver"
        if isinstance(apiserver, Unknown):
            yield f"{client}: {apiserver.reason}"
        if not isinstance(apiserver, ApiServer):
            continue
        endpoints = by_owner(member, apiserver.etcd_servers, ownership)
        asks_for = f"{client} asks {', '.join(apiserver.etcd_servers) or f'(no --{FLAG})'}"
        if state.live is None:
            yield f"{asks_for}: no quorum confirms the member list, so whose these are is not known"
            continue
        if stale := stale_client(member, apiserver.etcd_servers, ownership):
            diff, remedy = _diff(state, stale), "run `nornir-etcd members apply --update-apiserver`"
            if isinstance(diff, Unknown):
                remedy = f"set it by hand, since {diff.reason}"
            expected = f"expected --{FLAG}={','.join(stale.expected)}"
            yield f"{asks_for}: {stale.reason}; {expected}; {remedy}, and {KUBEADM}"
        else:
            yield f"{asks_for}: {_unchanged(member, endpoints, state)}"
        if endpoints.unknown and endpoints.named:
            yield f"{client}: {', '.join(endpoints.unknown)}: owner not known; left alone"
        for resource, servers in apiserver.etcd_servers_overrides:
            overrides = by_owner(member, servers, ownership)
            if wrong := (*overrides.gone, *overrides.leaving):
                fault = f"expected members of the inventory, found {', '.join(wrong)}"
                yield f"{client}: --{FLAG}-overrides for {resource}: {fault}; set it by hand"


def _unchanged(member: MemberState, endpoints: Sorted, state: ClusterState) -> str:
    """Return why an API server's endpoints stay unchanged."""
    present = set(endpoints.named.values())
    if not present:
        return "no member of this cluster; another etcd or a load balancer, left alone"
    if len(present) > 1 or len(state.members) == 1:
        return "all members"
    if present != {member.name}:
        return f"{present.pop()} alone; left alone"
    return f"its own host's etcd alone{'' if member.entry else ', which is no member yet'}; left alone"


def apiserver_on(member: MemberState) -> Maybe[ApiServer | None]:
    """Return the content of the manifest of the API server on a member's host; None if the host runs none."""
    apiserver = member.host.error or member.host.apiserver
    if isinstance(apiserver, Unknown):
        return Unknown(f"whether one runs is not known: {apiserver.reason}")
    if apiserver is None:
        return None
    return apiserver.manifest or Unknown(f"it runs, and its manifest is not at {member.paths.apiserver_manifest}")


def _diff(state: ClusterState, stale: StaleClient) -> Maybe[str]:
    """Return the diff of an API server's manifest, or why it cannot be changed."""
    member = state.member(stale.host)
    path = member.paths.apiserver_manifest
    kind, text = member.host.files.get(path, FileState("absent")).kind, member.host.texts.get(path, "")
    if kind != "file":
        return Unknown(f"{path}: expected a file, found {kind}")
    try:
        return manifest_diff(text, pointed_at(text, stale.expected), path)
    except ValueError as error:
        return Unknown(f"{path}: {error}")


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


class Sorted(NamedTuple):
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
    return Owners(cluster, expected, gone, frozenset(_first_addresses(cluster, hosts)))


def place_of(url: str) -> Place | None:
    """Return an --etcd-servers endpoint in a comparable form; None if it is invalid. Without a scheme, it uses TLS."""
    try:
        parts = urlsplit(url if "://" in url else f"https://{url}")
        host, port = (parts.hostname or "").rstrip("."), parts.port
    except ValueError:
        return None
    if not host or port is None or parts.path not in {"", "/"}:
        return None
    address = ip(host)
    mapped = address.ipv4_mapped if isinstance(address, ipaddress.IPv6Address) else None
    return Place(parts.scheme, str(mapped or address or host), port)


def by_owner(member: Member, servers: Iterable[str], ownership: Owners) -> Sorted:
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
    return Sorted(named, leaving, gone, tuple(url for url in unowned if url not in gone))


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
