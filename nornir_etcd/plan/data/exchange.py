"""The steps that a restore and a recovery share: stopping a whole cluster, and returning to its old data.

Both are the last resort, so they must work whatever another command has left unfinished. They stop every etcd that may
have the cluster's data, even on a host that is being removed, and each member keeps the deploy mode that it has.
"""

from collections.abc import Collection, Iterator, Sequence
from dataclasses import replace
from typing import NamedTuple

from nornir_etcd.deployment.files.service import docker_options
from nornir_etcd.deployment.modes.systemd import DockerService
from nornir_etcd.model.cluster import Cluster, Member
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.paths import REMOVED_INFIX
from nornir_etcd.model.refusal import Refusal
from nornir_etcd.model.state import ClusterState
from nornir_etcd.plan.actions import Action
from nornir_etcd.plan.apiserver.reliance import apiservers_failing_without, serving_hosts
from nornir_etcd.plan.data import progress
from nornir_etcd.plan.step import Step, Waves, steps
from nornir_etcd.unknown import Unknown

ACTIONS_WITH_ROLLBACK = (
    Action.REBUILD_DATA,
    Action.STOP_APISERVER,
    Action.STOP_MEMBER,
    Action.REPLACE_DATA,
    Action.START_RESTORED_MEMBER,
    Action.COMPARE_DATA,
    Action.SAVE_LAST_BACKUP,
)
"""The actions whose failure rolls a restore, a recovery or a retirement back to the previous state."""


class UnmovedHosts(NamedTuple):
    """The hosts whose member keeps another deploy mode than the inventory's during a run."""

    names: tuple[str, ...]


def in_present_modes(state: ClusterState) -> tuple[Cluster, UnmovedHosts]:
    """Return the expected cluster with the deploy modes that its members have, and the hosts where these differ."""
    modes = {host.name: _other_mode(host) for host in state.hosts if _has_only_other_mode(host)}
    empty = [host for host in state.members if host.name not in modes and _lacks_own_definition(host)]
    if modes and all(host.name in modes or host in empty for host in state.members):
        # An empty host of an adopted cluster gets a copy of another member's definition.
        modes |= {host.name: next(iter(modes.values())) for host in empty if host.paths.foreign}

    def as_found(member: Member) -> Member:
        if member.name not in modes:
            return member
        settings = member.settings.model_copy(update={"etcd_deploy_mode": modes[member.name]})
        return replace(member, settings=settings, inventory_mode=member.settings.etcd_deploy_mode)

    members = tuple(map(as_found, state.cluster.members))
    leaving = tuple(map(as_found, state.cluster.leaving))
    return replace(state.cluster, members=members, leaving=leaving), UnmovedHosts(tuple(modes))


def _lacks_own_definition(member: MemberState) -> bool:
    return member.deploy_mode.can_start and member.lacks_definition and not member.host.has(member.paths.stopped)


def _has_only_other_mode(member: MemberState) -> bool:
    return _lacks_own_definition(member) and (member.has_other_definition or member.is_stopped)


def _other_mode(member: MemberState) -> str:
    return DockerService.mode if docker_options(member.last_definition or "") else member.deploy_mode.other_mode


def former_members(state: ClusterState) -> tuple[MemberState, ...]:
    """Return the hosts with `etcd_member: absent` that may still run a member of this cluster."""
    directories = [member.data for member in state.members if not isinstance(member.data, Unknown)]
    cluster_ids = {state.cluster_id, *(data.cluster_id for data in directories)} - {0}
    listed = {url for info in state.listed for url in info.peer_urls}
    return tuple(
        host
        for host in state.leaving
        if not isinstance(host.data, Unknown)
        and (host.data.cluster_id in cluster_ids or host.replaced_cluster or host.peer_url in listed or host.is_stopped)
    )


def readable_hosts(state: ClusterState) -> list[MemberState]:
    """Return the hosts on which a restore or recovery stops etcd."""
    return [host for host in (*state.members, *former_members(state)) if host.host.error is None]


def stop_cluster_waves(state: ClusterState, change: str, reason: str) -> Waves:
    """Return the waves that stop the API servers on the members' hosts, and then every etcd."""
    hosts = readable_hosts(state)
    clients = [member for member in state.members if member in hosts and member.host.apiserver is not None]
    return (
        steps(clients, Action.STOP_APISERVER, f"to prevent writes during {change}"),
        steps([host for host in hosts if progress.may_run(host)], Action.STOP_MEMBER, reason),
    )


def has_serving_member(state: ClusterState, host: str) -> bool:
    """Whether the API server on a host may have an endpoint whose member serves."""
    serving = serving_hosts(state)
    others = {member.name for member in state.hosts} - serving
    return bool(serving) and host not in apiservers_failing_without(state, others)


def settle_steps(state: ClusterState) -> tuple[Step, ...]:
    """Return the steps after which a rollback returns to the data of an irreversible restore or recovery."""
    replacement = progress.unfinished_replacement(state)
    if replacement is None or not replacement.is_irreversible:
        return ()
    hosts = [host for host in state.on(replacement.switched) if progress.replaced_tokens(host)]
    return steps(hosts, Action.SETTLE_DATA, "clients may have written to the data of an unfinished restore or recovery")


def return_waves(state: ClusterState, reason: str) -> Waves:
    """Return the waves that stop the members which have new data, put the old data back, and remove unused copies."""
    running = [host for host in state.members if host.has_replacing_data and progress.may_run(host)]
    touched = [host for host in state.members if progress.replaced_tokens(host) or progress.restored_tokens(host)]
    waves = (
        steps(running, Action.STOP_MEMBER, reason),
        steps(touched, Action.RETURN_DATA, "to return to the old data"),
    )
    return tuple(filter(None, waves))


def restart_waves(state: ClusterState, awaited: Sequence[MemberState], corrupt: Collection[str] = ()) -> Waves:
    """Return the waves that start what was stopped, once every host has its old data, and wait for `awaited`.

    A host stays stopped if an earlier recovery has replaced its cluster. `recover` lets it join.

    The `corrupt` hosts start last, if the others can have a quorum without them. Otherwise a member with the right data
    could compare itself with one of them, and fail etcd's initial corruption check.
    """
    is_forecast = any(member.has_replacing_data for member in state.members)
    current = [host for host in readable_hosts(state) if is_forecast or not host.replaced_cluster]
    stopped = list(filter(progress.has_stopped, current))
    sound = [host for host in state.members if host.has_data and host.name not in corrupt]
    last = [host for host in stopped if host.name in corrupt and len(sound) >= state.cluster.quorum]
    reason = "to start what was stopped, on the old data"
    starting = [host for host in awaited if host.is_stopped and host not in last]
    waves = (
        steps([host for host in stopped if host not in last], Action.PUT_BACK, reason),
        steps(starting, Action.AWAIT_MEMBER, "to check that the member runs again"),
        steps(last, Action.PUT_BACK, reason),
    )
    return tuple(filter(None, waves))


def unreadable_data(member: MemberState, data: Unknown) -> Refusal:
    """Return the refusal for a host whose data directory could not be read."""
    problem = f"{member.settings.etcd_data_dir} could not be read: {data.reason}"
    return Refusal("data.unreadable", member.name, problem, remedy="nothing is changed while its state is unclear")


def foreign_files_refusals(member: MemberState) -> Iterator[Refusal]:
    """Yield a refusal if a data directory has files that are not etcd's, beside which no member is started."""
    data = member.data
    if isinstance(data, Unknown) or data.state != "other":
        return
    if any(name.partition("/")[0] != "member" for name in data.content):
        problem = f"{member.settings.etcd_data_dir} holds files that are not etcd's: {', '.join(data.content[:5])}"
        yield Refusal("data.foreign", member.name, problem, remedy="empty it or set etcd_data_dir to another directory")


def apiserver_refusals(member: MemberState) -> Iterator[Refusal]:
    """Yield a refusal if the API server on a host could not be stopped and started again."""
    apiserver = member.host.apiserver
    if isinstance(apiserver, Unknown):
        yield Refusal("apiserver.unknown", member.name, f"it is unknown whether an API server runs: {apiserver.reason}")
    elif apiserver is not None and isinstance(apiserver.containers, Unknown):
        problem = f"it could not be verified that its API server stops: {apiserver.containers.reason}"
        yield Refusal("apiserver.unknown", member.name, problem)
    elif apiserver is not None and apiserver.manifest is None and member.host.has(member.paths.apiserver_stopped):
        return  # An interrupted run has moved its manifest away, and the kubelet is still stopping it.
    elif apiserver is not None and (apiserver.manifest is None or isinstance(apiserver.manifest, Unknown)):
        why = apiserver.manifest.reason if apiserver.manifest else f"it is not at {member.paths.apiserver_manifest}"
        yield Refusal(
            "apiserver.manifest",
            member.name,
            f"an API server runs, and its manifest cannot be read: {why}",
            remedy="set etcd_apiserver_manifest",
        )


def previous_data_note(member: MemberState) -> str:
    """Return a note on where a restore or recovery leaves the previous data, and when it may be deleted."""
    until = "delete it only when nobody needs it and no lost host can come back"
    return f"any old data stays in {member.paths.guard}{REMOVED_INFIX}*: {until}"
