"""Plans a backup: which member sends its database."""

from collections.abc import Collection
from datetime import timedelta
from typing import NamedTuple

from nornir_etcd.model.refusal import Refusal
from nornir_etcd.model.state import ClusterState, list_disagreement, no_quorum
from nornir_etcd.pki.store_content import StoreContent
from nornir_etcd.plan.actions import Action
from nornir_etcd.plan.corruption import damages
from nornir_etcd.plan.data.backup_reason import OwnBackups, why_no_backup_counts
from nornir_etcd.plan.deployment.moves import move_has_begun
from nornir_etcd.plan.desired import Desired
from nornir_etcd.plan.step import Plan, Step

FRESH = timedelta(minutes=10)
"""A backup younger than this is recent enough to begin a change. So a repeated command does not take another one.
Restoring it loses later writes."""


class BackupOptions(NamedTuple):
    """Whether a backup closes the breaks in the line of the backups."""

    accept_new_line: bool = False


def plan_backup(desired: Desired, state: ClusterState, _store: StoreContent) -> Plan:
    """Return the plan for a backup of any cluster that answers with a quorum, also if another tool manages it."""
    if state.life != "live":
        return Plan(refusals=(no_quorum(state, "make a majority of its members healthy first"),), final=True)
    if unclear := list_disagreement(state):
        return Plan(refusals=(unclear.refusal("cluster.differing_lists", state.name),), final=True)
    host = sender(state, desired.scope)
    if not host:
        return Plan(
            refusals=(Refusal("member.unhealthy", state.name, "none of the selected hosts has a healthy voter"),)
        )
    role = "the leader, since no follower can" if host == state.leader else "a follower, to spare the leader"
    return Plan(((Step(host, Action.SAVE_BACKUP, f"the database is read from {role}"),),))


def backed_up(planned: Plan, desired: Desired, state: ClusterState) -> Plan:
    """Return the plan for a cluster that others built, or whose members are moved to another form of deployment.

    It starts with a backup, unless there is a recent one, or an interrupted move is to be finished. Without a quorum,
    there is no backup.
    """
    actions = {step.action for step in planned.steps}
    moves = Action.MOVE_MEMBER in actions
    host = sender(state, {member.name for member in state.members}) if state.life == "live" else ""
    backup_times = desired.get(OwnBackups, default=OwnBackups()).times
    has_one = any(timedelta() <= desired.now - taken < FRESH for taken in backup_times)
    has_one = has_one or any(map(move_has_begun, state.members))
    if (state.cluster.managed and not moves) or not actions or Action.SAVE_BACKUP in actions or not host or has_one:
        return planned
    reason = "etcd_deploy_mode changes" if moves else f"another tool built {state.name}"
    if not state.cluster.managed:  # otherwise, the store was not read
        reason += f", and {why_no_backup_counts(backup_times, desired.now, FRESH)}"
    horizon = None if planned.horizon is None else planned.horizon + 1
    return planned._replace(waves=((Step(host, Action.SAVE_BACKUP, reason),), *planned.waves), horizon=horizon)


def sender(state: ClusterState, scope: Collection[str]) -> str:
    """Return the host whose member should send its database: a healthy follower, or else the leader.

    A learner refuses the read that proves that nothing is missing. A member with corrupt data is never chosen.

    Args:
        state: the cluster's state.
        scope: the hosts to choose from.

    Returns:
        The host's name; empty if there is none.
    """
    voters = {info.id for info in state.voters}
    corrupt = damages(state)
    able = [
        member.name
        for member in state.on(state.healthy)
        if member.name in scope and member.name not in corrupt and member.entry and member.entry.id in voters
    ]
    return min(able, key=lambda name: name == state.leader, default="")
