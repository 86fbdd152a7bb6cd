"""Plans the recovery of a cluster that has permanently lost its quorum, from the newest surviving disk.

Without a quorum, etcd can neither add nor remove members, so a new cluster has to be built. Two things must hold: the
old cluster must not serve beside the new cluster, and the newest surviving writes must be kept. So a recovery is
refused while a quorum may be serving or still has its data, and while a host cannot be read that the operator has not
declared lost.

For example, only a and b survive of five members. The log of a ends at term 7, index 900, and the log of b at term 8,
index 880. Raft compares terms first, so b has the newest disk:

1. Every host gets the programs and certificates that it will need (`recovery_hosts.py`).
2. All reachable API servers and members stop. The disks are then read again, because the logs may have grown.
3. The log of b is replayed on a copy of its data. The result starts on b as a new single-member cluster.
4. The writes at the end of that log are repeated. A leader may have acknowledged them before b learned of their commit.
5. The data of a is set aside, and the other hosts join as learners (`plan.members`).
6. Each API server starts again once the member on its host votes.

As in a restore, the names of folders and manifests show how far an interrupted run has come (`progress.py`).
"""

from collections.abc import Sequence

from nornir_etcd.exceptions import argument
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.observation import Disk
from nornir_etcd.model.own_keys import uncommitted_writes
from nornir_etcd.model.refusal import Refusal
from nornir_etcd.model.state import ClusterState, restored_cluster_id
from nornir_etcd.pki.store_content import StoreContent
from nornir_etcd.plan.actions import Action
from nornir_etcd.plan.data import exchange, progress
from nornir_etcd.plan.data.disks import (
    Recovery,
    SourceDisk,
    newest_disk,
    source_disks,
    startable_members,
)
from nornir_etcd.plan.data.progress import RECOVERY_TOKEN_PREFIX, replaced_tokens, replacement_work, restored_tokens
from nornir_etcd.plan.data.recovery_hosts import plan_preparation, without_blank_hosts, without_hosts
from nornir_etcd.plan.data.recovery_refusals import member_refusals, recovery_refusals
from nornir_etcd.plan.data.restoration import Restoration
from nornir_etcd.plan.desired import DesiredState
from nornir_etcd.plan.member_data import judge_data, lacks_log
from nornir_etcd.plan.members.planner import hosts_to_join, plan_members
from nornir_etcd.plan.remedies import RESTORE_REMEDY
from nornir_etcd.plan.step import Consent, Plan, Step, Waves, loss_consents, steps
from nornir_etcd.unknown import Unknown


def rebuilt_member(state: ClusterState) -> MemberState | None:
    """Return the member whose data an unfinished recovery has replaced, or None."""
    recovered = (
        member
        for member in state.members
        if any(token.startswith(RECOVERY_TOKEN_PREFIX) for token in replaced_tokens(member))
    )
    return next(recovered, None)


def plan_recovery(desired: DesiredState, state: ClusterState, store: StoreContent) -> Plan:
    """Plan to rebuild the cluster from the newest disk. After that, the other hosts join it."""
    state = without_blank_hosts(state, desired.get(Recovery))
    if leftover := _plan_after_restore(state, desired.get(Recovery)):
        return leftover
    if state.member_list is not None:
        return _plan_completion(desired, state, store)
    return _plan_new_cluster(desired, state, store)


def _plan_after_restore(state: ClusterState, recovery: Recovery) -> Plan | None:
    """Plan to call off an unfinished restore, so that the disks have the acknowledged writes; None if there is none.

    If the restored cluster may have acknowledged a write, its data stays, and is the data to recover.
    """
    replacement = progress.unfinished_replacement(state)
    if replacement is None or not replacement.is_restore:
        return None
    unread = [member for member in state.members if member.host.error is not None and member.name not in recovery.lost]
    if len(unread) >= state.cluster.quorum:  # The restored cluster may serve there.
        return Plan(refusals=tuple(refusal for host in unread for refusal in member_refusals(host, recovery.lost)))
    if replacement.is_irreversible and state.member_list is None:
        return None
    directories = [member.data for member in state.members if not isinstance(member.data, Unknown)]
    has_old_data = any(data.former or (data.state == "member" and not data.replaced) for data in directories)
    if replacement.is_irreversible or not has_old_data:  # There is nothing to recover, and the restore is the remedy.
        return Plan(refusals=(replacement_work(state, replacement).refusal(state.name),), final=True)
    waves = exchange.return_waves(state, "to call off the restore")
    return Plan(waves, again=True).noting(waves[-1], ["the unfinished restore is called off"])


def _plan_new_cluster(desired: DesiredState, state: ClusterState, store: StoreContent) -> Plan:
    """Plan the remaining steps to a new single-member cluster."""
    if (rebuilt := rebuilt_member(state)) is not None and _is_rebuilt(rebuilt):
        start = Step(rebuilt.name, Action.START_RESTORED_MEMBER, "to form a new cluster of one member")
        return Plan(waves=((start,),), again=True)
    if rebuilt is not None and not rebuilt.has_data:  # The swap has ended between its two renames.
        return Plan(exchange.return_waves(state, "to rebuild it again"), again=True)
    if back := _restart_old_cluster(desired, state):
        return Plan(waves=back, again=True)
    if refusals := tuple(dict.fromkeys(recovery_refusals(desired, state))):
        return Plan(refusals=refusals, final=True)
    source = newest_disk(state, desired.get(Recovery))
    if source is None:
        return Plan(
            refusals=(
                Refusal("recover.no_data", state.name, "no disk is left that can be used", remedy=RESTORE_REMEDY),
            ),
            final=True,
        )
    return _plan_rebuild(desired, state, store, source)


def _plan_rebuild(desired: DesiredState, state: ClusterState, store: StoreContent, source: SourceDisk) -> Plan:
    """Plan to stop all members and API servers, and to rebuild the cluster from the newest disk."""
    member = source.member
    preparation = plan_preparation(desired, state, store, source)
    if preparation.refusals:
        return Plan(refusals=preparation.refusals)
    stopping = exchange.stop_cluster_waves(state, "the recovery", "to keep the old members from forming a quorum")
    first = [wave for wave in (*preparation.waves, *_clear_restore_waves(state), *stopping) if wave]
    method = "to replay the log of"
    if source.disk.log.damage:
        method = "to restore only the database of"
    rebuild = Step(member.name, Action.REBUILD_DATA, f"{method} {source}")
    start = Step(member.name, Action.START_RESTORED_MEMBER, "to form a new cluster of one member")
    missing = _missing_writes(desired, state, source)
    if source.disk.log.damage and desired.get(Recovery).write_again:
        missing += " that could not be written again"
    restoration = desired.find(Restoration)
    losses = restoration.losses if restoration else ()
    consequence = "; ".join((_consequence(desired, state, source), *(loss.reason for loss in losses)))
    rebuilding = (
        *(() if source.token in restored_tokens(member) else [(rebuild,)]),
        (Step(member.name, Action.REPLACE_DATA, "to switch to the rebuilt data"),),
        (start,),
    )
    horizon = len(first) or len(rebuilding)  # The logs may grow until all members have stopped.
    if any(step.host == member.name and step.action is Action.PULL_IMAGE for wave in first for step in wave):
        horizon = len(preparation.waves)  # The new programs must be seen to run before anything stops.
    return Plan(
        waves=(*first, *rebuilding, *preparation.joins),
        notes=preparation.notes,
        again=True,
        horizon=horizon,
        consents=(*loss_consents(state.name, losses), Consent("restore", state.name, consequence)),
        lasting=((start, f"{missing} were lost (number unknown)"),) if missing else (),
    )


def _clear_restore_waves(state: ClusterState) -> Waves:
    """Return the steps that clear what a restore has left, which would make this recovery look like that restore."""
    if all(token.startswith(RECOVERY_TOKEN_PREFIX) for token in progress.all_tokens(state)):
        return ()
    settling = exchange.settle_steps(state)
    return (settling,) if settling else exchange.return_waves(state, "to call off the restore")


def _restart_old_cluster(desired: DesiredState, state: ClusterState) -> Waves:
    """Return the steps that restart the old cluster, if an interrupted recovery turns out to be unnecessary.

    That is the case if no data was replaced yet and a quorum has its data, for example because a lost host is back.
    """
    startable = startable_members(state, desired.get(Recovery))
    if len(startable) <= len(state.members) // 2 or any(map(replaced_tokens, state.members)):
        return ()
    return exchange.restart_waves(state, startable)


def _plan_completion(desired: DesiredState, state: ClusterState, store: StoreContent) -> Plan:
    """Plan the steps after the new cluster has started: the other hosts join, and then their API servers start."""
    readable = [member for member in state.members if member.host.error is None]
    rebuilt = rebuilt_member(state)
    kept = [host for host in exchange.readable_hosts(state) if host is not rebuilt and host.is_stopped]
    if rebuilt is None and any(map(state.owner_of_data, kept)):  # These are members of the cluster that serves.
        return Plan(exchange.restart_waves(state, [host for host in kept if host in state.members]), again=True)
    if rebuilt is not None and (refusal := _unread_log_refusal(desired, state, rebuilt)):
        return Plan(refusals=(refusal,))
    if rebuilt is not None or kept:
        lost = [member for member in readable if rebuilt and member.entry is None and _has_leftover_data(member)]
        repeated = [rebuilt] if rebuilt and _must_write_again(desired, state, rebuilt) else []
        waves = (
            steps(repeated, Action.WRITE_AGAIN, "to repeat the writes that are not known to be committed"),
            steps(lost, Action.SET_DATA_ASIDE, "its data belongs to the lost cluster"),
            steps(kept, Action.KEEP_FORMER_DATA, "the file that started the old member is no longer needed"),
            # This step comes last, because the folder that it renames marks the recovery as unfinished.
            steps([rebuilt], Action.KEEP_FORMER_DATA, exchange.previous_data_note(rebuilt)) if rebuilt else (),
        )
        return Plan(waves=tuple(filter(None, waves)), again=True)
    stopped = [member for member in readable if member.host.has(member.paths.apiserver_stopped)]
    # An API server may use only the member on its own host, and then cannot start until that member votes.
    if voting := [member for member in stopped if member.entry and not member.entry.is_learner]:
        return _start_apiservers(voting)
    # A host that is named as lost may be unable to join. That must not hold up the others, so its turn comes last.
    without_lost = without_hosts(state, {host.name for host in readable if not host.entry} & desired.get(Recovery).lost)
    if hosts_to_join(without_lost, _readable_names(without_lost)):
        state = without_lost
    scope = _readable_names(state)
    joining_hosts = hosts_to_join(state, scope)
    if not joining_hosts and not stopped:
        return Plan()
    joining = plan_members(desired._replace(scope=scope), state, store)
    return joining if joining_hosts or joining.refusals else _start_apiservers(stopped)


def _start_apiservers(members: Sequence[MemberState]) -> Plan:
    return Plan(waves=(steps(members, Action.START_APISERVER, "the cluster has a quorum again"),), again=True)


def _has_leftover_data(member: MemberState) -> bool:
    """Whether a host has a member's data, or only the database that etcd creates if it is restarted without any."""
    return member.has_data or (not isinstance(member.data, Unknown) and lacks_log(member.data))


def _readable_names(state: ClusterState) -> frozenset[str]:
    return frozenset(member.name for member in state.members if member.host.error is None)


def _is_rebuilt(member: MemberState) -> bool:
    """Whether the member's data directory already holds the rebuilt data."""
    data = member.data
    if isinstance(data, Unknown):
        return False
    return any(restored_cluster_id([member], token) == data.cluster_id for token in data.replaced)


def _unread_log_refusal(desired: DesiredState, state: ClusterState, member: MemberState) -> Refusal | None:
    """Refuse to finish while the last writes in the old log are unknown. No later run would look for them."""
    disk = state.observation.disks.get(member.name)
    if not desired.get(Recovery).write_again or not isinstance(disk, Unknown):
        return None
    problem = f"the last writes in its old log cannot be read: {disk.reason.removeprefix(f'{member.name}: ')}"
    remedy = f"run the same command again, or pass {argument('write_again', '=False')} to do without them"
    return Refusal("data.unreadable", member.name, problem, remedy=remedy)


def _must_write_again(desired: DesiredState, state: ClusterState, member: MemberState) -> bool:
    disk = state.observation.disks.get(member.name)
    return desired.get(Recovery).write_again and isinstance(disk, Disk) and bool(uncommitted_writes(disk.log))


def _missing_writes(desired: DesiredState, state: ClusterState, source: SourceDisk) -> str:
    """Return which writes the newest disk may lack; empty if none. Nothing is left from which to count them."""
    if source.disk.log.damage:
        return f"any writes after index {source.disk.log.index} of the damaged log"
    recovery = desired.get(Recovery)
    logs = {other.member.name: other.disk.log for other in source_disks(state, recovery)}
    covered = {name for name, log in logs.items() if not log.damage and log.rank <= source.disk.log.rank}
    covered -= {name for name, verdict in judge_data(state).items() if verdict.state == "absent"}
    gone = [member.name for member in state.members if member.name not in covered]
    return f"any writes that only {' and '.join(gone)} had" if gone else ""


def _consequence(desired: DesiredState, state: ClusterState, source: SourceDisk) -> str:
    """Return the consequences of the recovery, as the text that the operator must confirm."""
    missing = _missing_writes(desired, state, source)
    loss = f"{missing} would be lost" if missing else "nothing is known to be lost"
    writes = len(uncommitted_writes(source.disk.log))
    if writes and desired.get(Recovery).write_again:
        loss += f"; its uncommitted writes ({writes}) would be repeated"
    elif writes:
        loss += f"; with {argument('write_again', '=False')}, its uncommitted writes ({writes}) would be lost"
    return f"it would be rebuilt from {source}; {loss}; etcd and its API servers would stop meanwhile"
