"""Finds the API servers that stop working if a member stops.

kubeadm gives each API server only the member on its own host. Before a kubelet starts a changed static Pod, it deletes
the Pod's mirror through the API server on its host (kubeadm 1.33 and later). Without etcd, this call hangs for 34 s
(kubernetes#139502), and etcd starts only after that.
"""

from collections.abc import Collection, Mapping

from nornir_etcd.model.apiserver import WILDCARD_ADDRESSES, ApiServer
from nornir_etcd.model.member_state import KUBELET_DELAY_SECONDS, MemberState
from nornir_etcd.model.observation import ApiServerState, ClusterObservation
from nornir_etcd.model.state import ClusterState
from nornir_etcd.plan.apiserver.owners import EndpointsByOwner, endpoint_owners, group_by_owner, parse_endpoint
from nornir_etcd.settings.addresses import is_loopback
from nornir_etcd.unknown import Maybe, Unknown

DOWNTIME_SECONDS = 20
KUBEADM_DOWNTIME_SECONDS = 70
"""The downtime of such an API server when its member restarts.

The first figure applies if the API server is stopped first, the second if it keeps running, as with `kubeadm upgrade`.
docs/project/performance.md has the measurements, and `apply.apiserver.end` the reasons for the order.
"""


_NOT_KNOWN = "it is not known whether one runs"


def unknown_apiserver_reason(member: MemberState, apiserver: Unknown) -> str:
    """Return why a host's API server is unknown. A connection error is not quoted, because a finding reports it."""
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
    ownership = endpoint_owners(
        state.cluster, (state.member_list,) if state.member_list else (), state.observation.hosts
    )
    return {
        member.name: group_by_owner(member, apiserver.etcd_servers, ownership)
        for member in state.members
        if isinstance(apiserver := apiserver_on(member), ApiServer)
    }


def endpoint_lists(state: ClusterState) -> dict[str, list[EndpointsByOwner]]:
    """Return, by host, each API server's endpoint lists: --etcd-servers, then those of --etcd-servers-overrides.

    API servers whose manifest is unknown are skipped. An API server needs every list: with the etcd of an override
    paused, kube-apiserver 1.34 fails /livez.
    """
    ownership = endpoint_owners(
        state.cluster, (state.member_list,) if state.member_list else (), state.observation.hosts
    )
    return {
        member.name: [
            _disown_foreign_loopback(member, group_by_owner(member, servers, ownership))
            for servers in apiserver.etcd_lists
        ]
        for member in state.members
        if isinstance(apiserver := apiserver_on(member), ApiServer)
    }


def _disown_foreign_loopback(member: MemberState, endpoints: EndpointsByOwner) -> EndpointsByOwner:
    """Return the endpoints with loopback URLs as unknown if the member does not listen there: another etcd may."""
    listening = [
        endpoint.host for endpoint in map(parse_endpoint, member.flag("listen-client-urls").split(",")) if endpoint
    ]
    if not listening or any(is_loopback(host) or host in WILDCARD_ADDRESSES for host in listening):
        return endpoints
    loopback_urls = [
        url for url in endpoints.hosts_by_url if (endpoint := parse_endpoint(url)) and is_loopback(endpoint.host)
    ]
    named = {url: name for url, name in endpoints.hosts_by_url.items() if url not in loopback_urls}
    return endpoints._replace(hosts_by_url=named, unknown=(*endpoints.unknown, *loopback_urls))


def is_used(state: ClusterState, host: str) -> bool:
    """Whether an API server on any member's host has this host's member among its endpoints."""
    return any(
        host in endpoints.hosts_by_url.values() for lists in endpoint_lists(state).values() for endpoints in lists
    )


def apiservers_failing_without(state: ClusterState, hosts: Collection[str]) -> frozenset[str]:
    """Return the hosts whose API server stops working if the members on `hosts` stop.

    An API server fails if one of its endpoint lists has a stopping member and no other healthy member. One such list is
    enough, even a list of --etcd-servers-overrides. A list with an unknown endpoint is skipped, because that may be a
    load balancer.
    """
    stopping = set(hosts)
    failing = set()
    for host, lists in endpoint_lists(state).items():
        for endpoints in lists:
            usable = set(endpoints.hosts_by_url.values()) & (state.healthy | stopping)
            if usable and usable <= stopping and not endpoints.unknown:
                failing.add(host)
    return frozenset(failing)


def _only_member(endpoints: EndpointsByOwner) -> str:
    names = set(endpoints.hosts_by_url.values())
    return names.pop() if len(names) == 1 and not endpoints.unknown else ""


def single_member_apiservers(state: ClusterState) -> dict[str, str]:
    """Return, by host, the member of each API server that has only one in --etcd-servers.

    Hosts with etcd_apiserver_endpoints: keep are skipped, and so are clusters of one member.
    """
    return {host: name for host, lists in _extendable_lists(state).items() if (name := _only_member(lists[0]))}


def single_member_overrides(state: ClusterState) -> dict[str, str]:
    """Return, by host, the member that is alone in a list of --etcd-servers-overrides, which no command changes."""
    return {
        host: name
        for host, lists in _extendable_lists(state).items()
        for endpoints in lists[1:]
        if (name := _only_member(endpoints))
    }


def _extendable_lists(state: ClusterState) -> dict[str, list[EndpointsByOwner]]:
    """Return the endpoint lists by host, except with etcd_apiserver_endpoints: keep, or in a one-member cluster."""
    keeps = {member.name for member in state.members if member.settings.etcd_apiserver_endpoints == "keep"}
    lists = endpoint_lists(state) if len(state.members) > 1 else {}
    return {host: lists[host] for host in lists if host not in keeps}


def is_apiserver_starting(member: MemberState, state: ClusterState) -> bool:
    """Whether the API server on a member's host is not ready, but may be soon: it runs, or its manifest is new."""
    host = member.host
    manifest = member.host.files.get(member.paths.apiserver_manifest)
    if not isinstance(host.apiserver, ApiServerState) or member.name in state.observation.possible_apiservers:
        return False
    container = host.apiserver.container
    is_new = manifest is not None and host.clock - manifest.mtime < KUBELET_DELAY_SECONDS
    return is_new or (container is not None and container.running)


def api_availability_doubt(observation: ClusterObservation, host: str) -> str:
    """Return why it is unclear whether another API server is ready besides that on `host`; empty if it is clear."""
    if host not in observation.possible_apiservers or observation.ready_apiservers - {host}:
        return ""
    doubts = (f"{name}: {why}" for name, why in observation.unclear_apiservers.items() if name != host)
    return next((f"no other API server is known to be ready: {doubt}" for doubt in doubts), "")


def downtime_sentence(state: ClusterState, sole_members: Mapping[str, str]) -> str:
    """Return a sentence that says which API servers stop together with their only member, and for how long.

    Args:
        state: the cluster's state.
        sole_members: the only member of each API server, by the API server's host.
    """
    is_local = all(host == name for host, name in sole_members.items())
    if len(sole_members) == 1:
        ((host, name),) = sole_members.items()
        sentence = f"the API server on {host} stops when {'its own member' if is_local else name} does"
    else:
        sentence = (
            f"the API servers on {', '.join(sole_members)} stop when their {'own' if is_local else 'only'} member does"
        )
    return sentence + downtime_clause(state, sole_members)


def downtime_clause(state: ClusterState, sole_members: Mapping[str, str]) -> str:
    """Return a clause that says how long API servers stop with their only member.

    It is empty unless such a member is a static Pod on its API server's host, because only then does a kubelet wait.
    """
    kubelet_waits = any(
        host == name and state.member(name).deploy_mode.is_run_by_kubelet for host, name in sole_members.items()
    )
    return (
        f", for about {DOWNTIME_SECONDS} s in each restart ({KUBEADM_DOWNTIME_SECONDS} s with `kubeadm upgrade`)"
        if kubelet_waits
        else ""
    )
