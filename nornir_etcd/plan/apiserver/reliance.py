"""Which API servers stop working if a member stops. Pure: no I/O.

kubeadm gives each API server only the member on its own host. Before a kubelet starts a changed static Pod, it deletes
the Pod's mirror through the API server on its host (kubeadm 1.33 and later). Without etcd, this call hangs for 34 s
(kubernetes#139502), and etcd starts only after that.
"""

from collections.abc import Collection, Mapping

from nornir_etcd.model.apiserver import ApiServer
from nornir_etcd.model.member_state import KUBELET_DELAY, MemberState
from nornir_etcd.model.observation import ApiServerState
from nornir_etcd.model.state import ClusterState
from nornir_etcd.plan.apiserver.owners import Sorted, by_owner, endpoint_owners
from nornir_etcd.unknown import Maybe, Unknown

ENDED_FIRST, LEFT_RUNNING = 20, 70
"""Seconds without an answer from such an API server when its member restarts: if it is ended first, and as with
`kubeadm upgrade`. docs/restarts.md has the measurements."""


def apiserver_on(member: MemberState) -> Maybe[ApiServer | None]:
    """Return the content of the manifest of the API server on a member's host; None if the host runs none."""
    apiserver = member.host.error or member.host.apiserver
    if isinstance(apiserver, Unknown):
        return Unknown(f"whether one runs is not known: {apiserver.reason}")
    if apiserver is None:
        return None
    return apiserver.manifest or Unknown(f"it runs, and its manifest is not at {member.paths.apiserver_manifest}")


def endpoints_by_host(state: ClusterState) -> dict[str, Sorted]:
    """Return the endpoints of each API server whose manifest is known, by its host."""
    ownership = endpoint_owners(state.cluster, (state.live,) if state.live else (), state.observation.hosts)
    return {
        member.name: by_owner(member, apiserver.etcd_servers, ownership)
        for member in state.members
        if isinstance(apiserver := apiserver_on(member), ApiServer)
    }


def sole_members(state: ClusterState, among: Collection[str] | None = None) -> dict[str, str]:
    """Return the only member that an API server can use, by its host. One with a load balancer is left out.

    Args:
        state: the cluster's state.
        among: the members that count; all if None.
    """
    usable = {
        host: {name for name in endpoints.named.values() if among is None or name in among}
        for host, endpoints in endpoints_by_host(state).items()
        if not endpoints.unknown
    }
    return {host: names.pop() for host, names in usable.items() if len(names) == 1}


def improvable(state: ClusterState) -> dict[str, str]:
    """Return `sole_members` of the API servers that could have more members, unless the inventory keeps their lists."""
    keeps = {member.name for member in state.members if member.settings.etcd_apiserver_endpoints == "keep"}
    sole = sole_members(state) if len(state.members) > 1 else {}
    return {host: name for host, name in sole.items() if host not in keeps}


def serving_without(state: ClusterState, host: str) -> list[str]:
    """Return the other hosts whose API server is ready, and stays so if the member on a host stops."""
    sole = sole_members(state, among=state.healthy | {host})
    ready = state.on(state.observation.ready_apiservers - {host})
    return [member.name for member in ready if sole.get(member.name) != host]


def is_returning(member: MemberState, state: ClusterState) -> bool:
    """Whether the API server on a member's host is not ready, but may be soon: it runs, or its manifest is new."""
    host, manifest = member.host, member.host.files.get(member.paths.apiserver_manifest)
    if not isinstance(host.apiserver, ApiServerState) or member.name in state.observation.ready_apiservers:
        return False
    container, is_new = host.apiserver.container, manifest is not None and host.clock - manifest.mtime < KUBELET_DELAY
    return is_new or (container is not None and container.running)


def stopping(state: ClusterState, sole: Mapping[str, str]) -> str:
    """Return a sentence about API servers that stop with one member, and for how long.

    Args:
        state: the cluster's state.
        sole: a part of `sole_members`.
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
    waits = any(host == name and not state.member(name).paths.is_service for host, name in sole.items())
    return f", for about {ENDED_FIRST} s in each restart ({LEFT_RUNNING} s with `kubeadm upgrade`)" if waits else ""
