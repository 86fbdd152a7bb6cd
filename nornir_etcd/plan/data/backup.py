"""Plans a backup: which member sends its database."""

from collections.abc import Collection
from datetime import timedelta
from typing import NamedTuple

from nornir_etcd.model.refusal import Refusal
from nornir_etcd.model.state import ClusterState, list_disagreement, no_quorum_refusal
from nornir_etcd.pki.store_content import StoreContent
from nornir_etcd.plan.actions import Action
from nornir_etcd.plan.data.backup_reason import OwnBackups, why_no_backup_counts
from nornir_etcd.plan.desired import DesiredState
from nornir_etcd.plan.member_data import difference, suspects
from nornir_etcd.plan.step import Plan, Step

MAX_BACKUP_AGE = timedelta(minutes=10)
"""The age up to which an existing backup is recent enough to begin a change.

A repeated command therefore takes no second backup. Restoring the existing backup would lose the writes since then.
"""


class BackupOptions(NamedTuple):
    """The option of `backup create`: whether to accept a new lineage, which closes the recorded lineage breaks."""

    accept_new_line: bool = False


def plan_backup(desired: DesiredState, state: ClusterState, _store: StoreContent) -> Plan:
    """Return the plan for a backup of any cluster that has a quorum, even if another tool manages it."""
    if state.phase != "live":
        return Plan(refusals=(no_quorum_refusal(state, "make a majority of its members healthy first"),), final=True)
    if unclear := list_disagreement(state):
        return Plan(refusals=(unclear.refusal("cluster.differing_lists", state.name),), final=True)
    host = backup_sender(state, desired.scope)
    if not host:
        return Plan(
            refusals=(Refusal("member.unhealthy", state.name, "none of the selected hosts has a healthy voter"),)
        )
    role = "the leader, with no follower available" if host == state.leader else "a follower, to spare the leader"
    if differing := difference(suspects(state)):
        role = f"this member, {'although' if host in suspects(state) else 'because'} {differing}"
    return Plan(((Step(host, Action.SAVE_BACKUP, f"from {role}"),),))


def backup_sender(state: ClusterState, scope: Collection[str]) -> str:
    """Return the host for a backup. If the selected members have wrong data, it is one of the other hosts."""
    others = state.healthy if suspects(state).keys() & set(scope) else ()
    return snapshot_sender(state, scope) or snapshot_sender(state, others)


def with_backup_first(planned: Plan, desired: DesiredState, state: ClusterState) -> Plan:
    """Return the plan with a backup as its first step, if another tool built the cluster or the deploy mode changes.

    No backup is added if a recent backup exists, if the plan finishes an interrupted move, or if there is no quorum.
    """
    actions = {step.action for step in planned.steps} - {Action.IMPORT_CAS, Action.RESTORE_CAS}
    moves = Action.MOVE_MEMBER in actions
    host = snapshot_sender(state, {member.name for member in state.members}) if state.phase == "live" else ""
    backup_times = desired.get(OwnBackups, default=OwnBackups()).times
    has_backup = any(timedelta() <= desired.now - taken < MAX_BACKUP_AGE for taken in backup_times)
    has_backup = has_backup or any(member.move_has_begun for member in state.members)
    if (state.cluster.managed and not moves) or not actions or Action.SAVE_BACKUP in actions or not host or has_backup:
        return planned
    reason = "etcd_deploy_mode changes" if moves else f"another tool built {state.name}"
    if not state.cluster.managed:  # The backup store is only read for clusters that another tool built.
        reason += f", and {why_no_backup_counts(backup_times, desired.now, MAX_BACKUP_AGE)}"
    horizon = None if planned.horizon is None else planned.horizon + 1
    return planned._replace(waves=((Step(host, Action.SAVE_BACKUP, reason),), *planned.waves), horizon=horizon)


def snapshot_sender(state: ClusterState, scope: Collection[str]) -> str:
    """Return the host whose member should send its database: a healthy follower, or else the leader.

    A learner is never chosen, because it rejects the read which shows that no write is missing. Nor is a divergent
    member. One with disputed data is, because a backup that may be wrong is better than none.

    Args:
        state: the cluster's state.
        scope: the hosts to choose from.

    Returns:
        The host's name; empty if no member qualifies.
    """
    voters = {info.id for info in state.voters}
    unfit = {name for name, verdict in suspects(state).items() if not verdict.has_database}
    candidates = [
        member.name
        for member in state.serving_hosts
        if member.name in scope and member.name not in unfit and member.entry and member.entry.id in voters
    ]
    return min(candidates, key=lambda name: name == state.leader, default="")
