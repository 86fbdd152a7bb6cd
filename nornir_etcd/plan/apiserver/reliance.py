"""Finds the API servers that stop working if a member stops.

kubeadm gives each API server only the member on its own host. Before a kubelet starts a changed static Pod, it deletes
the Pod's mirror through the API server on its host (kubeadm 1.33 and later). Without etcd, this call hangs for 34 s
(kubernetes#139502), and etcd starts only after that.
"""

from collections.abc import Collection, Mapping
from posixpath import basename

from nornir_etcd.model.apiserver import ApiServer
from nornir_etcd.model.member_state import KUBELET_DELAY_SECONDS, MemberState
from nornir_etcd.model.observation import ApiServerState
from nornir_etcd.model.state import ClusterState, is_healthy
from nornir_etcd.plan.apiserver.owners import EndpointsByOwner, endpoint_owners, group_by_owner, parse_endpoint
from nornir_etcd.settings.addresses import is_loopback
from nornir_etcd.unknown import Maybe, Unknown

DOWNTIME_SECONDS = 20
KUBEADM_DOWNTIME_SECONDS = 70
"""The downtime of such an API server when its member restarts.

The first figure applies if the API server is stopped first, the second if it keeps running, as with `kubeadm upgrade`.
docs/project/performance.md has the measurements, and `apply.apiserver.end` the reasons for the order.
"""

MemberSets = tuple[frozenset[str] | None, ...]
"""The hosts of the members in each endpoint list of an API server; None if the list may have a load balancer."""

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


def etcd_files_in_use(member: MemberState) -> frozenset[str]:
    """Return the names of the files in etcd's certificate folder that the API server on the host is known to use."""
    apiserver = apiserver_on(member)
    paths = member.paths
    files = apiserver.files.values() if isinstance(apiserver, ApiServer) else ()
    return frozenset(basename(path) for path in files if path in paths.links or path.startswith(f"{paths.etcd}/"))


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
        member.name: [group_by_owner(member, servers, ownership) for servers in apiserver.etcd_lists]
        for member in state.apiserver_hosts
        if isinstance(apiserver := apiserver_on(member), ApiServer)
    }


def is_used(state: ClusterState, host: str) -> bool:
    """Whether an API server on any member's host has this host's member among its endpoints."""
    return any(
        host in endpoints.hosts_by_url.values() for lists in endpoint_lists(state).values() for endpoints in lists
    )


def member_sets(state: ClusterState) -> dict[str, MemberSets]:
    """Return, by host, the members in each endpoint list of its API server, including those that leave or move."""
    entries = {host.name: state.owner_of_data(host) or host.entry for host in state.hosts}
    advertised = {parse_endpoint(url): name for name, entry in entries.items() if entry for url in entry.client_urls}

    def names(host: str, endpoints: EndpointsByOwner) -> frozenset[str] | None:
        places = filter(None, map(parse_endpoint, endpoints.leaving))
        leaving = {host if is_loopback(place.host) else advertised.get(place, "") for place in places}
        return None if endpoints.unknown else frozenset({*endpoints.hosts_by_url.values(), *leaving} - {""})

    return {host: tuple(names(host, part) for part in lists) for host, lists in endpoint_lists(state).items()}


def serving_hosts(state: ClusterState) -> frozenset[str]:
    """Return the hosts whose member serves, even if it is about to leave or to move."""
    changing = [host for host in state.hosts if host.entry is None or host in state.leaving]
    return state.healthy.union(host.name for host in changing if is_healthy(host.endpoint))


def failing_without(lists: Mapping[str, MemberSets], serving: frozenset[str], hosts: Collection[str]) -> frozenset[str]:
    """Return the API servers with a list that has a member on `hosts`, and no other member that is `serving`.

    One such list is enough, even a list of --etcd-servers-overrides.
    """
    stopping = frozenset(hosts)
    return frozenset(
        name
        for name, sets in lists.items()
        if any(members and members & stopping and not members & (serving - stopping) for members in sets)
    )


def apiservers_failing_without(state: ClusterState, hosts: Collection[str]) -> frozenset[str]:
    """Return the hosts whose API server stops working if the members on `hosts` stop."""
    return failing_without(member_sets(state), serving_hosts(state), hosts)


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


def apiservers_starting_beside(host: str, state: ClusterState) -> list[str]:
    """Return the other hosts whose API server is starting; none if the API server of `host` is down anyway."""
    others = [member for member in state.members if member.name != host]
    is_up = host in state.observation.possible_apiservers
    return [member.name for member in others if is_up and is_apiserver_starting(member, state)]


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
