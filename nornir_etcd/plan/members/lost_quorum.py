"""Chooses the advice for getting a lost quorum back.

A recovery may lose writes, so it is only advised if too few members are known to have their data.
"""

from nornir_etcd.etcd.log import find_damage
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.state import ClusterState, denial_hiding_quorum
from nornir_etcd.plan.mounts import unmounted_data
from nornir_etcd.unknown import NOT_ASKED, Unknown

RECOVER = "too few members have their data; if the others have lost theirs for good, run `nornir-etcd recover`"


def quorum_remedy(state: ClusterState) -> str:
    """Return what to do about a cluster that does not answer with a quorum."""
    if refusal := denial_hiding_quorum(state):
        return str(refusal.fault)
    needed = state.cluster.quorum
    intact = [member for member in state.members if _is_intact(member, state)]
    unread = [member for member in state.members if isinstance(member.data, Unknown)]
    unmounted = [member.name for member in state.members if unmounted_data(member)]
    if len(intact) >= needed or unmounted:
        mounting = f"mount the disk with the data on {', '.join(unmounted)}, and start etcd there"
        return _start_remedy(intact, needed) if len(intact) >= needed else mounting
    if len(intact) + len(unread) < needed:
        return RECOVER if unread or any(member.has_data for member in state.members) else _no_data_remedy(state)
    return _unread_remedy(state, unread)


def _unread_remedy(state: ClusterState, unread: list[MemberState]) -> str:
    """Return what to do if the quorum depends on members whose data was not read."""
    if all(member.host.error and member.host.error.reason.startswith(NOT_ASKED) for member in state.members):
        return "run `nornir-etcd verify` with SSH to see whether etcd is stopped, has lost its data, or is not deployed"
    silent = [member.name for member in unread if _is_silent(member)]
    if len(silent) == len(state.members):
        return "start the hosts, or repair the network to them"
    if len(state.members) - len(silent) - _lost_member_count(state) >= state.cluster.quorum:
        names = ", ".join(member.name for member in unread)
        return f"the data of {names} could not be read, and may be intact; read etcd's log there"
    command = f"`nornir-etcd recover --lost {','.join(silent)}`"
    return f"start {', '.join(silent)}; only if the disks of {', '.join(silent)} are gone for good, run {command}"


def _no_data_remedy(state: ClusterState) -> str:
    if all(member.is_prepared for member in state.members):
        return "the members are prepared for their first start: run `nornir-etcd deploy`"
    return "no member has data; if the cluster had some, restore a backup with `nornir-etcd restore`"


def _start_remedy(intact: list[MemberState], needed: int) -> str:
    """Return what to do if enough members for a quorum have their data."""
    stopped = [member.name for member in intact if member.is_surely_down]
    if len(intact) - len(stopped) >= needed:
        return "enough members run with their data; look at their logs, their load, and the network between them"
    return f"enough members still have their data: start etcd on {', '.join(stopped)}"


def _is_intact(member: MemberState, state: ClusterState) -> bool:
    """Whether a member has its data, and its etcd has not found it damaged."""
    lines = state.observation.crash_logs.get(member.name, ())
    return member.has_data and not member.replaced_cluster and (isinstance(lines, Unknown) or not find_damage(lines))


def _lost_member_count(state: ClusterState) -> int:
    """Return how many members certainly cannot start with their data."""
    return sum(not isinstance(member.data, Unknown) and not _is_intact(member, state) for member in state.members)


def _is_silent(member: MemberState) -> bool:
    """Whether a member's host shows no sign of life. A refused login or an open etcd port is such a sign."""
    host = member.host
    endpoint = member.endpoint
    return host.error is not None and host.refusal is None and True not in (endpoint.client_port, endpoint.peer_port)
