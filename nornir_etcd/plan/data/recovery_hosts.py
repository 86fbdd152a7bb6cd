"""Plans what the hosts need before a recovery stops the first member, and decides which of them it can do without.

The host with the newest disk rebuilds the data, and the others join later. All get their programs and certificates
first. Their joins are part of the plan as a forecast, so every check that would refuse a join does so before the stop.

But the data only needs the one host. So a host that the operator has named as lost is neither prepared nor checked
until the others have joined. The same holds for all of them once the members are stopped: waiting would only prolong
the outage.
"""

from collections.abc import Collection, Iterator, Sequence
from dataclasses import replace
from typing import NamedTuple

from nornir_etcd.etcd.urls import CLIENT_PORT, PEER_PORT
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.observation import HostObservation
from nornir_etcd.model.refusal import Refusal
from nornir_etcd.model.state import ClusterState, cluster_state
from nornir_etcd.pki.store_content import StoreContent
from nornir_etcd.plan.actions import Action
from nornir_etcd.plan.certificates.issue import plan_certificates
from nornir_etcd.plan.data import exchange, progress
from nornir_etcd.plan.data.disks import Recovery, SourceDisk
from nornir_etcd.plan.data.prerequisites import (
    Prerequisites,
    join_space_refusals,
    program_steps,
    rebuild_space_refusals,
    swap_refusals,
)
from nornir_etcd.plan.desired import DesiredState
from nornir_etcd.plan.step import Step, Waves, ordered_waves
from nornir_etcd.unknown import Unknown


class Preparation(NamedTuple):
    """What a recovery plans for the hosts, besides stopping them and rebuilding the data."""

    waves: Waves = ()  # the steps before the first stop
    joins: Waves = ()  # the forecast of the steps after the new cluster has started
    refusals: tuple[Refusal, ...] = ()
    notes: tuple[str, ...] = ()


def plan_preparation(
    desired: DesiredState, state: ClusterState, store: StoreContent, source: SourceDisk
) -> Preparation:
    """Plan the programs and certificates for the host of the newest disk, and for the hosts that will join it."""
    prerequisites = desired.get(Prerequisites, default=Prerequisites())
    others = joining_members(state, source)
    is_stopped = any(member.is_stopped for member in state.members) and not any(map(progress.may_run, state.members))
    early = [] if is_stopped else [member for member in others if member.name not in desired.get(Recovery).lost]
    prepared = (source.member, *early)
    scope = frozenset(member.name for member in prepared)
    certificates = plan_certificates(desired._replace(scope=scope), state, store)
    restoring = [] if source.token in progress.restored_tokens(source.member) else [source.member]
    refusals = list(certificates.refusals)
    for member in restoring:
        refusals += [
            *swap_refusals(member, prerequisites),
            *rebuild_space_refusals(member, prerequisites, source.token),
        ]
    database_bytes = prerequisites.of(source.member).database_bytes
    for member in early:
        refusals += [*exchange.foreign_files_refusals(member), *join_space_refusals(member, database_bytes)]
    for member in (source.member, *others):
        refusals += exchange.apiserver_refusals(member)
    programs = program_steps(state, prerequisites, starting=prepared, restoring=restoring, replays=True)
    late = [member for member in others if member not in early]
    return Preparation(
        waves=ordered_waves(certificates.issue, [programs, certificates.place, certificates.clients]),
        joins=tuple((step,) for member in early for step in _join_steps(member)),
        refusals=tuple(refusals),
        notes=tuple(_late_notes(state, prerequisites, late)),
    )


def joining_members(state: ClusterState, source: SourceDisk) -> list[MemberState]:
    """Return the members that can be read, and will join the cluster that is rebuilt from a disk."""
    return [member for member in state.members if member.host.error is None and member.name != source.member.name]


def _join_steps(member: MemberState) -> Iterator[Step]:
    """Yield the main steps of a join. `plan.members` plans them in full once the new cluster answers."""
    yield Step(member.name, Action.ADD_LEARNER, "to join the new cluster", peer_url=member.peer_url)
    yield Step(member.name, Action.START_LEARNER, "to receive the data")
    yield Step(member.name, Action.PROMOTE_MEMBER, "to vote once it has caught up")


def _late_notes(state: ClusterState, prerequisites: Prerequisites, late: Sequence[MemberState]) -> Iterator[str]:
    if late:
        yield f"{' and '.join(member.name for member in late)} would then join the new cluster, if possible"
    for step in program_steps(state, prerequisites, starting=late, restoring=()):
        yield f"{step.host}: before it joins, it needs the step {step.action}: {step.reason}"


def without_blank_hosts(state: ClusterState, recovery: Recovery) -> ClusterState:
    """Return the state without the lost hosts that were installed again, and still lack their container runtime."""
    return without_hosts(state, [member.name for member in state.on(recovery.lost) if _is_blank(member)])


def _is_blank(member: MemberState) -> bool:
    """Whether a host's runtime does not answer, and it is certain all the same that there is nothing to stop."""
    host = member.host
    paths = member.paths
    if host.error is not None or not isinstance(host.containers, Unknown) or isinstance(host.listeners, Unknown):
        return False
    files = (paths.pod, paths.unit, paths.taken_out, paths.guard, paths.apiserver_manifest, paths.apiserver_stopped)
    return all(map(host.lacks, files)) and not host.listens_on(CLIENT_PORT, PEER_PORT)


def without_hosts(state: ClusterState, names: Collection[str]) -> ClusterState:
    """Return the state as if these hosts were switched off."""
    if not names:
        return state
    unread = {name: HostObservation(name, Unknown(f"{name}: it is named as lost")) for name in names}
    return cluster_state(state.cluster, replace(state.observation, hosts={**state.observation.hosts, **unread}))
