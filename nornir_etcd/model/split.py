"""Decides which of several clusters on the inventory's hosts is the right one."""

from __future__ import annotations

from typing import TYPE_CHECKING

from nornir_etcd.model.commands import numbered, set_data_aside, stop
from nornir_etcd.model.fault import Fault

if TYPE_CHECKING:
    from collections.abc import Container, Sequence

    from nornir_etcd.model.member_state import MemberState


def beside_majority(members: Sequence[MemberState], cluster_id: int) -> list[MemberState]:
    """Return the hosts that run another cluster than a healthy majority does; none if that may be the right one.

    A majority alone proves nothing: after a recovery on one host, the two that were given up may come back. So the
    other cluster must have begun empty, on the hosts of former members or without a write since.
    """
    others = [member for member in members if member.status and member.status.cluster_id != cluster_id]
    return others if all(map(_was_set_up_again, others)) else []


def _was_set_up_again(member: MemberState) -> bool:
    """A new cluster is at revision 1, and each write takes an entry of its log. A restore begins a new log."""
    status = member.status
    if status is None or status.revision > status.raft_index:
        return False
    return not _may_have_writes(member) or (member.entry is not None and bool(member.entry.client_urls))


def _may_have_writes(member: MemberState) -> bool:
    """Writes through the API v2, which Patroni may use, raise no revision."""
    return member.status is None or member.status.revision > 1 or member.has_switch("enable-v2")


def two_clusters(members: Sequence[MemberState], healthy: Container[str], others: Sequence[MemberState]) -> Fault:
    """Return how to give up the cluster on `others`; without these, how to give up either one."""
    if others:
        names = ", ".join(member.name for member in others)
        majority = ", ".join(member.name for member in members if member.name in healthy)
        problem = f"two clusters run: {majority} are the majority; the one on {names} began empty"
        if any(map(_may_have_writes, others)):
            problem += ", and the majority lacks what clients have written to it"
        return Fault(problem, giving_up(others))
    problem = "two clusters run, and it is unclear which one has replaced the other"
    if unread := [member.name for member in members if member.host.error is not None]:
        return Fault(problem, f"run this again with access to {', '.join(unread)} over SSH: the data there may show it")
    hosts: dict[int, list[MemberState]] = {}
    for member in members:
        if member.status:
            hosts.setdefault(member.status.cluster_id, []).append(member)
    choices = "; ".join(f"to give up cluster {number:x}: {giving_up(group)}" for number, group in hosts.items())
    both = "if both are in use, set another deploy_name for the hosts of one of them"
    return Fault(problem, f"{both}; if one is left from before a recovery, give up only that one; {choices}")


def giving_up(members: Sequence[MemberState]) -> str:
    """Return the steps with which hosts leave another cluster, keep its data aside, and join this one."""
    join = "run `nornir-etcd members apply --accept-no-margin --yes`"
    return numbered([*map(stop, members), *map(set_data_aside, members), join])
