"""Decides when a database is full, and when it is worth defragmenting. `verify` and `maintain` share these rules."""

import math

from nornir_etcd.etcd.answers import MemberStatus
from nornir_etcd.etcd.flags import REQUEST_BYTES
from nornir_etcd.etcd.numbers import quota_in
from nornir_etcd.etcd.versions import (
    DEFRAGMENT,
    SUPPORTED,
    advised_release,
    has_feature,
    parse_version,
    version_or_none,
)
from nornir_etcd.model.cluster import quorum
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.state import ClusterState
from nornir_etcd.unknown import Maybe, Unknown

FULL_PERCENT = 90
"""The percentage of the quota from which the NOSPACE alarm is not disarmed, because etcd would soon raise it again.

The value is our own choice.
"""
CRITICAL_PERCENT = 95
"""The share of the quota from which the size is critical. The rest fills up quickly, and then writes fail (NOSPACE)."""
MIN_FREE_PERCENT = 10
"""The free percentage of a database file that justifies defragmenting near the quota. The value is our own choice."""


def expected_quota(member: MemberState, state: ClusterState) -> Maybe[int]:
    """Return the quota in bytes that a member has after a command has started it; negative for none.

    An adopted member keeps its own quota unless the inventory sets one. A new host copies that of another member.
    """
    if member.is_prescribed("etcd_quota_backend_bytes"):
        return member.settings.etcd_quota_backend_bytes
    quotas = [host.quota if host.hidden_by else quota_in(host.written_flags) for host in (member, *state.hosts)]
    return next((quota for quota in quotas if not isinstance(quota, Unknown)), quotas[0])


def _limit(member: MemberState, percent: int) -> float:
    """Return a percentage of a member's quota in bytes; infinite if it has none, or the quota is unknown."""
    quota = member.quota
    return quota * percent / 100 if isinstance(quota, int) and quota > 0 else float("inf")


def full_limit(member: MemberState) -> float:
    """Return the size in bytes at which a database is full. Under a small quota, it leaves room for one request."""
    return min(_limit(member, FULL_PERCENT), _room_limit(_limit(member, 100)))


def _room_limit(quota: float) -> float:
    return max(quota - REQUEST_BYTES, quota / 2)


def has_room(size: int, quota: int) -> bool:
    """Whether a database of `size` bytes can take a large write. The first write that does not fit raises NOSPACE."""
    return quota < 0 or size < _room_limit(quota)


def roomy_quota(size: int) -> int:
    """Return a quota in bytes to advise for a database of `size` bytes: 1.5 times as much, in whole MiB."""
    return math.ceil(1.5 * (size + REQUEST_BYTES) / 2**20) * 2**20


def full_members(state: ClusterState) -> list[MemberState]:
    """Return the members whose database is full."""
    return [member for member in state.members if member.status and member.status.db_size >= full_limit(member)]


def members_with_unknown_quota(state: ClusterState) -> list[MemberState]:
    """Return the members that answer, but whose quota is unknown. Their databases may be full."""
    return [member for member in state.members if member.status and isinstance(member.quota, Unknown)]


def raise_quota_remedy(state: ClusterState) -> str:
    """Return the advice to raise the quota to 1.5 times the largest database, which may have outgrown the quota."""
    quota = roomy_quota(state.database_bytes)
    return f"set etcd_quota_backend_bytes to {quota} in the inventory, and run `nornir-etcd deploy`"


def warning_limit(member: MemberState) -> float:
    """Return the bytes above which a database is near its quota."""
    return _limit(member, member.settings.etcd_quota_warning_percent)


def is_fragmented(member: MemberState, status: MemberStatus) -> bool:
    """Whether a member is worth defragmenting: much of its file is free, or some is and the file is near the quota."""
    settings = member.settings
    free = status.db_size - status.db_size_in_use
    percent = 100 * free / max(1, status.db_size)
    if status.db_size > warning_limit(member) and percent > MIN_FREE_PERCENT:
        return True
    if status.db_size_in_use < _limit(member, CRITICAL_PERCENT) <= status.db_size and percent > 1:
        return True
    return free > settings.etcd_fragmentation_warning_bytes and percent > settings.etcd_fragmentation_warning_percent


def may_need_room(state: ClusterState) -> bool:
    """Whether a database is full, near its quota or fragmented."""
    return bool(nospace_alarms(state)) or any(
        member.status.db_size > warning_limit(member) or is_fragmented(member, member.status)
        for member in state.members
        if member.status
    )


def justifies_restart(member: MemberState, state: ClusterState) -> bool:
    """Whether a member is stopped for its defragmentation without the operator's permission.

    That is so if writes have failed. It is also so if they are about to, the defragmentation averts that, and the other
    members keep the quorum. If it cannot avert that on one member, it is no use to restart the others.
    """
    if nospace_alarms(state):
        return True
    statuses = [(peer.status, _limit(peer, CRITICAL_PERCENT)) for peer in state.members if peer.status]
    would_help = all(status.db_size_in_use < limit for status, limit in statuses)
    is_critical = member.status is not None and member.status.db_size >= _limit(member, CRITICAL_PERCENT)
    return is_critical and would_help and not needs_every_member(state)


def unsafe_release_reason(status: MemberStatus) -> str:
    """Return why no safe way is known to defragment a member's release; empty if there is a safe way."""
    version = version_or_none(status.version)
    if version is None:
        return f"it is not known whether {status.version} can defragment safely"
    if version.series < SUPPORTED[0]:
        return f"upgrade to {advised_release(version)} or later first: {version} can damage data when it defragments"
    return ""


def must_stop(status: MemberStatus) -> bool:
    """Whether a member's release is only defragmented safely while it is stopped."""
    return not unsafe_release_reason(status) and not has_feature(parse_version(status.version), DEFRAGMENT)


def is_unfinished(member: MemberState) -> bool:
    """Whether a run has begun to stop a member for its defragmentation, and has not seen it answer again."""
    return member.host.has(member.paths.defragmenting) and (member.has_definition or member.is_taken_out)


def nospace_alarms(state: ClusterState) -> set[int]:
    """Return the IDs of the members that have raised the alarm NOSPACE."""
    answers = (endpoint.alarms for endpoint in state.observation.endpoints.values())
    alarms = (alarm for answer in answers if not isinstance(answer, Unknown) for alarm in answer)
    return {alarm.member_id for alarm in alarms if alarm.kind == "NOSPACE"}


def needs_every_member(state: ClusterState) -> bool:
    """Whether the quorum needs every voter. A member is then only paused if the operator accepts downtime."""
    voters = len(state.voters) or len(state.members)
    return quorum(voters) == voters
