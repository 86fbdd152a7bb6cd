"""Which API servers stop working if a member stops.

kubeadm gives each API server only the member on its own host. Before a kubelet starts a changed static Pod, it deletes
the Pod's mirror through the API server on its host (kubeadm 1.33 and later). Without etcd, this call hangs for 34 s
(kubernetes#139502), and etcd starts only after that.
"""

from collections.abc import Collection, Mapping

from nornir_etcd.model.apiserver import EVERYWHERE, ApiServer
from nornir_etcd.model.member_state import KUBELET_DELAY, MemberState
from nornir_etcd.model.observation import ApiServerState, ClusterObservation
from nornir_etcd.model.state import ClusterState
from nornir_etcd.plan.apiserver.owners import EndpointsByOwner, by_owner, endpoint_owners, place_of
from nornir_etcd.settings.addresses import is_loopback
from nornir_etcd.unknown import Maybe, Unknown

ENDED_FIRST = 20
LEFT_RUNNING = 70
"""Seconds without an answer from such an API server when its member restarts: if it is ended first, and as with
`kubeadm upgrade`. docs/project/performance.md has the measurements, and `apply.apiserver.end` the reasons for the
order."""


_NOT_KNOWN = "it is not known whether one runs"


def unknown_for_note(member: MemberState, apiserver: Unknown) -> str:
    """Return why a host's API server is unknown, for a note. A finding shows why a host was not reached."""
    return f"{_NOT_KNOWN}: {member.name} was not reached" if member.host.error else apiserver.reason


def apiserver_on(member: MemberState) -> Maybe[ApiServer | None]:
    """Return the content of the manifest of the API server on a member's host; None if the host runs none."""
    apiserver = member.host.error or member.host.apiserver
    if isinstance(apiserver, Unknown):
        return Unknown(f"{_NOT_KNOWN}: {apiserver.reason}")
    if apiserver is None:
        return None
    return apiserver.manifest or Unknown(f"it runs, and its manifest is not at {member.paths.apiserver_manifest}")


def endpoints_by_host(state: ClusterState) -> dict[str, EndpointsByOwner]:
    """Return the endpoints of each API server whose manifest is known, by its host."""
    ownership = endpoint_owners(state.cluster, (state.live,) if state.live else (), state.observation.hosts)
    return {
        member.name: by_owner(member, apiserver.etcd_servers, ownership)
        for member in state.members
        if isinstance(apiserver := apiserver_on(member), ApiServer)
    }


def endpoint_lists(state: ClusterState) -> dict[str, list[EndpointsByOwner]]:
    """Return all lists of endpoints of each API server whose manifest is known, by its host.

    It needs each of them: with the etcd of --etcd-servers-overrides paused, kube-apiserver 1.34 fails /livez.
    """
    ownership = endpoint_owners(state.cluster, (state.live,) if state.live else (), state.observation.hosts)
    return {
        member.name: [
            _of_this_cluster(member, by_owner(member, servers, ownership)) for servers in apiserver.etcd_lists
        ]
        for member in state.members
        if isinstance(apiserver := apiserver_on(member), ApiServer)
    }


def _of_this_cluster(member: MemberState, endpoints: EndpointsByOwner) -> EndpointsByOwner:
    """Count a loopback endpoint as unknown if the host's member does not listen there: another cluster may."""
    listening = [place.host for place in map(place_of, member.flag("listen-client-urls").split(",")) if place]
    if not listening or any(is_loopback(host) or host in EVERYWHERE for host in listening):
        return endpoints
    local = [url for url in endpoints.named if (place := place_of(url)) and is_loopback(place.host)]
    named = {url: name for url, name in endpoints.named.items() if url not in local}
    return endpoints._replace(named=named, unknown=(*endpoints.unknown, *local))


def is_used(state: ClusterState, host: str) -> bool:
    """Whether an API server on any member's host has this host's member among its endpoints."""
    return any(host in endpoints.named.values() for lists in endpoint_lists(state).values() for endpoints in lists)


def failing_without(state: ClusterState, hosts: Collection[str]) -> frozenset[str]:
    """Return the hosts whose API server stops working without the members on some hosts.

    A list with a load balancer is not judged.
    """
    stopping = set(hosts)
    failing = set()
    for host, lists in endpoint_lists(state).items():
        for endpoints in lists:
            usable = set(endpoints.named.values()) & (state.healthy | stopping)
            if usable and usable <= stopping and not endpoints.unknown:
                failing.add(host)
    return frozenset(failing)


def _only_member(endpoints: EndpointsByOwner) -> str:
    names = set(endpoints.named.values())
    return names.pop() if len(names) == 1 and not endpoints.unknown else ""


def improvable(state: ClusterState) -> dict[str, str]:
    """Return the only member in --etcd-servers, by the API server's host, unless the inventory keeps that list."""
    return {host: name for host, lists in _changeable(state).items() if (name := _only_member(lists[0]))}


def overridden(state: ClusterState) -> dict[str, str]:
    """Return the same for --etcd-servers-overrides, which no command changes."""
    return {
        host: name
        for host, lists in _changeable(state).items()
        for endpoints in lists[1:]
        if (name := _only_member(endpoints))
    }


def _changeable(state: ClusterState) -> dict[str, list[EndpointsByOwner]]:
    """Return the lists of the API servers that could have more members."""
    keeps = {member.name for member in state.members if member.settings.etcd_apiserver_endpoints == "keep"}
    lists = endpoint_lists(state) if len(state.members) > 1 else {}
    return {host: lists[host] for host in lists if host not in keeps}


def is_returning(member: MemberState, state: ClusterState) -> bool:
    """Whether the API server on a member's host is not ready, but may be soon: it runs, or its manifest is new."""
    host = member.host
    manifest = member.host.files.get(member.paths.apiserver_manifest)
    if not isinstance(host.apiserver, ApiServerState) or member.name in state.observation.possible_apiservers:
        return False
    container = host.apiserver.container
    is_new = manifest is not None and host.clock - manifest.mtime < KUBELET_DELAY
    return is_new or (container is not None and container.running)


def unproven_api(observation: ClusterObservation, host: str) -> str:
    """Return why it is not known whether the API stays without the API server on a host; empty if that is known."""
    if host not in observation.possible_apiservers or observation.ready_apiservers - {host}:
        return ""
    doubts = (f"{name}: {why}" for name, why in observation.unclear_apiservers.items() if name != host)
    return next((f"no other API server is known to be ready: {doubt}" for doubt in doubts), "")


def stopping(state: ClusterState, sole: Mapping[str, str]) -> str:
    """Return a sentence about API servers that stop with one member, and for how long.

    Args:
        state: the cluster's state.
        sole: a part of `improvable`.
    """
    is_own = all(host == name for host, name in sole.items())
    if len(sole) == 1:
        ((host, name),) = sole.items()
        sentence = f"the API server on {host} stops when {'its own member' if is_own else name} does"
    else:
        sentence = f"the API servers on {', '.join(sole)} stop when their {'own' if is_own else 'only'} member does"
    return sentence + pause(state, sole)


def pause(state: ClusterState, sole: Mapping[str, str]) -> str:
    """Return the end of that sentence: how long they stop. Empty if no kubelet waits for them."""
    waits = any(host == name and state.member(name).form.is_watched for host, name in sole.items())
    return f", for about {ENDED_FIRST} s in each restart ({LEFT_RUNNING} s with `kubeadm upgrade`)" if waits else ""
