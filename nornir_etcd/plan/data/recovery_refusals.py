"""Decides whether a cluster may be rebuilt from one disk: no quorum may be left, and no newer disk be missed."""

from collections.abc import Iterator

from nornir_etcd.exceptions import argument
from nornir_etcd.model import commands
from nornir_etcd.model.ids import hexadecimal
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.observation import Disk
from nornir_etcd.model.refusal import Refusal
from nornir_etcd.model.state import ClusterState
from nornir_etcd.plan.data import exchange, progress
from nornir_etcd.plan.data.disks import (
    Recovery,
    SourceDisk,
    members_with_data,
    newest_disk,
    source_disks,
    startable_members,
)
from nornir_etcd.plan.desired import DesiredState
from nornir_etcd.plan.gate.question import SEE_VERIFY
from nornir_etcd.plan.member_data import difference, judge_data
from nornir_etcd.plan.mounts import unmounted_data
from nornir_etcd.plan.quorum import login_refusal, runtime_refusal
from nornir_etcd.plan.remedies import RESTORE_REMEDY, quorum_remedy, start_remedy
from nornir_etcd.unknown import Unknown


def recovery_refusals(desired: DesiredState, state: ClusterState) -> Iterator[Refusal]:
    """Yield why the cluster must not be rebuilt, one line each."""
    lost = desired.get(Recovery).lost
    name = state.name
    source = newest_disk(state, desired.get(Recovery))
    # A voter may look like a learner that never started: the database of a killed member is older than its log.
    voters = source.disk.members if source else ()
    yield from _voter_refusals(state, lost, source)
    quorum = (len(voters) or len(state.members)) // 2 + 1
    with_data = members_with_data(state, desired.get(Recovery))
    if len(startable := startable_members(state, desired.get(Recovery))) >= quorum:
        names = ", ".join(member.name for member in startable)
        fault = f"a quorum still has its data ({names})"
        start = start_remedy(state, *(member.name for member in startable if member.is_surely_down))
        if progress.interrupted_hosts(state):
            start = "run `nornir-etcd restore`"
        yield Refusal("recover.needless", name, fault, remedy=f"start it, and nothing is lost: {start}")
    elif not with_data and all(member.name in lost or not isinstance(member.data, Unknown) for member in state.members):
        yield Refusal("recover.no_data", name, "no host has data of this cluster", remedy=RESTORE_REMEDY)
    else:
        yield from _source_refusals(state, desired.get(Recovery), source)
    for member in state.members:
        yield from member_refusals(member, lost)
    verdicts = judge_data(state)
    for member in with_data:
        disk = state.observation.disks.get(member.name)
        if isinstance(disk, Unknown) and verdicts[member.name].state not in {"damaged", "divergent"}:
            yield Refusal(
                "data.unreadable",
                member.name,
                disk.reason.removeprefix(f"{member.name}: "),
                remedy=f"pass {argument('lost')} {member.name} to do without this disk",
            )
    clusters = {hexadecimal(source.disk.log.cluster_id) for source in source_disks(state, desired.get(Recovery))}
    if len(clusters) > 1:
        yield Refusal(
            "recover.mixed_disks",
            name,
            f"the disks belong to different clusters ({', '.join(sorted(clusters))})",
            remedy="move the wrong data away",
        )


def _source_refusals(state: ClusterState, recovery: Recovery, source: SourceDisk | None) -> Iterator[Refusal]:
    """Yield why the data that is left cannot be used, or not without the operator's choice."""
    verdicts = {name: verdict for name, verdict in judge_data(state).items() if name not in recovery.lost}
    if recovery.keep and source is None and recovery.keep in verdicts and not verdicts[recovery.keep].can_start:
        problem = f"its data cannot be kept: {verdicts[recovery.keep].problem}"
        yield Refusal("recover.no_data", recovery.keep, problem, remedy=quorum_remedy(state))
    elif not recovery.keep and any(verdict.is_disputed for verdict in verdicts.values()):
        yield Refusal("data.divergent", state.name, difference(judge_data(state)), remedy=quorum_remedy(state))
    elif source is None and not any(verdict.state in {"whole", "unknown"} for verdict in verdicts.values()):
        yield Refusal("recover.no_data", state.name, "no disk is left that can be used", remedy=quorum_remedy(state))


def _voter_refusals(state: ClusterState, lost: frozenset[str], source: SourceDisk | None) -> Iterator[Refusal]:
    """Yield refusals for voters that are not in the inventory, and for names in `lost` that match no member.

    A host that is being removed is stopped like the members, and only matters if it has newer data than they have.
    """
    voters = source.disk.members if source else ()
    if unknown := sorted(lost - {host.name for host in state.hosts} - {voter.label for voter in voters}):
        yield Refusal("recover.no_member", "", f"{argument('lost')}: {state.name} has no member {', '.join(unknown)}")
    former = exchange.former_members(state)
    for host in former:
        disk = state.observation.disks.get(host.name)
        if source and isinstance(disk, Disk) and disk.log.rank > source.disk.log.rank and host.name not in lost:
            remedy = f"remove its `etcd_member: absent` for now, or pass {argument('lost')} {host.name} to do without"
            yield Refusal("member.unlisted", host.name, "it is being removed, but has the newest data", remedy=remedy)
    expected = {
        host.peer_url for host in (*state.members, *former, *(gone for gone in state.leaving if gone.name in lost))
    }
    for voter in voters:
        if not expected & set(voter.peer_urls) and voter.label not in lost:
            fault = f"member {voter.label} ({', '.join(voter.peer_urls)}) is not in the inventory"
            remedy = f"add it, or pass {argument('lost')} {voter.label} if its disk is gone for good"
            yield Refusal("member.unlisted", state.name, fault, remedy=remedy)


def member_refusals(member: MemberState, lost: frozenset[str]) -> Iterator[Refusal]:
    """Yield why a host may have newer data that cannot be read, or may still serve."""
    data = member.host.data
    host = member.host
    if host.error is not None:
        if member.name not in lost:
            remedy = f"start the host, or pass {argument('lost')} {member.name} if its disk is gone for good"
            yield host.unreadable.with_remedy(remedy)
        return
    if member.name not in lost and (unmounted := unmounted_data(member)):  # That disk may have the newest writes.
        yield unmounted.refusal("data.unmounted", member.name)
    elif isinstance(data, Unknown):
        copied = f"copy {member.paths.guard}/snap/db to this machine"
        remedy = f"if its log is damaged, {copied}, and run `nornir-etcd restore --file db`"
        yield Refusal(
            "data.unreadable",
            member.name,
            f"{member.settings.etcd_data_dir} could not be read: {data.reason}",
            remedy=remedy,
        )
    in_doubt = f"leave it running, and {SEE_VERIFY}"
    if member.status is not None and member.status.leader:
        yield Refusal(
            "recover.may_serve",
            member.name,
            f"it has a leader ({hexadecimal(member.status.leader)}), so the cluster may have a quorum",
            remedy=in_doubt,
        )
    elif not isinstance(member.endpoint.read_seconds, Unknown):
        problem = "it answers a read, so the cluster has a quorum"
        yield Refusal("recover.may_serve", member.name, problem, remedy=in_doubt)
    elif not member.has_data and not member.is_surely_down:
        stop = commands.stop_instruction(member) or f"on {member.name}, stop etcd"
        if member.status is not None:  # It may still have its deleted database open.
            stop = f"save what it has with `etcdctl snapshot save`; then {stop}"
        problem = "etcd runs there without its data, so it may still vote"
        yield Refusal("recover.may_serve", member.name, problem, remedy=f"{stop}; then run the same command again")
    yield from filter(None, (login_refusal(member), runtime_refusal(member)))
