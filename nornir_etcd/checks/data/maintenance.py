"""Builds the remedies for alarms, and for a database that is full or fragmented."""

from collections.abc import Sequence

from nornir_etcd.checks.facts import ClusterFacts
from nornir_etcd.etcd.answers import MemberStatus
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.state import ClusterState
from nornir_etcd.plan import space
from nornir_etcd.plan.data.compaction import compacted_revision, decide_compaction
from nornir_etcd.plan.data.leftovers import disk_space_fault
from nornir_etcd.plan.member_data import data_to_replace, suspects
from nornir_etcd.plan.remedies import repair_remedy

GUIDE = "https://etcd.io/docs/v3.5/op-guide/maintenance/"
CORRUPTION = "https://etcd.io/docs/v3.5/op-guide/data_corruption/"
DEFRAGMENT = "etcdctl defrag --command-timeout=10m"
SEE_RUN = "this run has not corrected that: its notes and errors show why"
MAINTAIN = "nornir-etcd maintain"
ACCEPT_RESTART = " --accept-restart"
DISARM = "etcdctl alarm disarm"


def alarm_remedy(kind: str, state: ClusterState, *, is_maintained: bool = False) -> str:
    """Return the remedy for an alarm of the given kind, such as NOSPACE."""
    if kind == "NOSPACE":
        return SEE_RUN if is_maintained else _nospace_remedy(state)
    if suspects(state) or data_to_replace(state):
        return repair_remedy(state)
    return f"find out which member has wrong data, and replace it; do not restart the others ({CORRUPTION})"


def _nospace_remedy(state: ClusterState) -> str:
    may_be_full = space.full_members(state) or space.members_with_unknown_quota(state)
    if not may_be_full:  # Since the alarm, the quota was raised or space was freed.
        return f"run `{MAINTAIN}`" if state.cluster.declared else _etcdctl_remedy(DISARM)
    statuses = [member.status for member in state.members if member.status]
    if unsafe := next(filter(None, map(space.unsafe_release_reason, statuses)), ""):
        return f"{_quota_remedy(state)}; to shrink it, {unsafe}"
    shrink = _shrink_remedy(statuses, state)
    if _may_be_full_of_current_keys(state):
        return f"{shrink}; if that has finished and the database is still full, delete keys, or {_quota_remedy(state)}"
    return shrink


def _shrink_remedy(statuses: Sequence[MemberStatus], state: ClusterState) -> str:
    compact = f"etcdctl compact {max(status.revision for status in statuses)}"
    stopping = next(filter(space.must_stop, statuses), None)
    if not state.cluster.declared:
        return _adopt_first_remedy(stopping, "") if stopping else _etcdctl_remedy(compact, DEFRAGMENT, DISARM)
    restarts = ", and restarts one member at a time" if stopping else ""
    return f"{_maintain_remedy(state)}: it saves a backup first{restarts}"


def _quota_remedy(state: ClusterState) -> str:
    if not state.cluster.declared:
        return f"raise --quota-backend-bytes on every member, and {_etcdctl_remedy(DISARM)}"
    return f"{space.raise_quota_remedy(state)}, then `{MAINTAIN}`"


def _may_be_full_of_current_keys(state: ClusterState) -> bool:
    """Return whether a database has no revision left to compact, and still reports too little free space.

    This is only a hint: during the alarm, etcd still counts the pages that a compaction has just freed as in use.
    """
    compacted = compacted_revision(state)
    return any(
        member.status.revision <= compacted and member.status.db_size_in_use >= space.full_limit(member)
        for member in state.members
        if member.status
    )


def defragment_remedy(member: MemberState, status: MemberStatus, facts: ClusterFacts) -> str:
    """Return the remedy for a fragmented member, including what to do first if its release or disk space is unfit."""
    if unsafe := space.unsafe_release_reason(status):
        return unsafe
    restarts = space.must_stop(status) and not space.justifies_restart(member, facts.state)
    if not facts.state.cluster.declared:
        if space.must_stop(status):
            return _adopt_first_remedy(status, ACCEPT_RESTART if restarts else "")
        return _etcdctl_remedy(DEFRAGMENT)
    no_room = disk_space_fault(member, status)
    if facts.is_maintained:
        return str(no_room or SEE_RUN)
    maintain = _maintain_remedy(facts.state, restarts=restarts)
    return f"{no_room}; then {maintain}" if no_room else maintain


def compaction_remedy(facts: ClusterFacts) -> str:
    """Return the advice to compact; empty unless the database has many old revisions and nothing else compacts it."""
    state = facts.state
    if not state.cluster.declared:
        return ""
    everyone = {member.name for member in state.members}
    if not decide_compaction(state, everyone, by_clients=compacted_revision(state) > 0).revision:
        return ""
    restarts = any(map(space.must_stop, facts.statuses.values())) and not space.nospace_alarms(state)
    maintain = _maintain_remedy(state, restarts=restarts)
    return SEE_RUN if facts.is_maintained else f"{maintain}: it saves a backup, and compacts old revisions"


def _maintain_remedy(state: ClusterState, *, restarts: bool = False) -> str:
    options = ACCEPT_RESTART if restarts else ""
    if space.needs_every_member(state):
        options += " --accept-downtime"
    return f"run `{MAINTAIN}{options}`"


def _adopt_first_remedy(status: MemberStatus, options: str) -> str:
    """Return the advice to adopt a cluster without an inventory whose members must be stopped to defragment them."""
    danger = f"`etcdctl defrag` can damage the data of a running {status.version}"
    return f"{danger}: write a workspace with `nornir-etcd adopt`, and run `{MAINTAIN}{options}` there"


def _etcdctl_remedy(*commands: str) -> str:
    """Return a remedy that consists of etcdctl commands, for a cluster without an inventory."""
    return f"run `{'; '.join(commands)}` ({GUIDE})"
