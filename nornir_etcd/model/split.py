"""Decides which of several clusters on the inventory's hosts is the right one."""

from __future__ import annotations

from typing import TYPE_CHECKING

from nornir_etcd.model.commands import numbered_steps, set_data_aside_instruction, stop_instruction
from nornir_etcd.model.fault import Fault
from nornir_etcd.unknown import Unknown

if TYPE_CHECKING:
    from collections.abc import Container, Sequence

    from nornir_etcd.model.member_state import MemberState


def members_outside_majority(members: Sequence[MemberState], cluster_id: int) -> list[MemberState]:
    """Return the members that run another cluster than the majority's `cluster_id`; empty if theirs may be right.

    A majority alone proves nothing: after a recovery on one host, the two abandoned hosts may come back. So the other
    cluster must have begun empty, and must either run on the hosts of previous members or have had no write since.
    """
    outsiders = [member for member in members if member.status and member.status.cluster_id != cluster_id]
    return outsiders if all(map(_was_set_up_again, outsiders)) else []


def _was_set_up_again(member: MemberState) -> bool:
    """Whether a member's etcd was bootstrapped empty, and either has no writes or runs on a started member's host."""
    has_started = member.entry is not None and bool(member.entry.client_urls)
    return _began_empty(member) and (has_started or not _may_have_writes(member))


def _began_empty(member: MemberState) -> bool:
    """Whether a member answers, and its cluster was bootstrapped without data.

    A new cluster begins at revision 1, and each write takes a raft entry. A restore begins a new raft log, so a
    revision above the raft index means restored data.
    """
    return member.status is not None and member.status.revision <= member.status.raft_index


def _may_have_writes(member: MemberState) -> bool:
    """Whether clients may have written to a member. Writes through the v2 API, as by Patroni, raise no revision."""
    return member.status is None or member.status.revision > 1 or member.has_switch("enable-v2")


def two_clusters_fault(
    members: Sequence[MemberState], healthy: Container[str], outsiders: Sequence[MemberState]
) -> Fault:
    """Return the fault for hosts that run two clusters, with the steps to give up the cluster on `outsiders`.

    If `outsiders` is empty, it is unclear which cluster is right, so the remedy offers the steps for each.
    """
    if outsiders:
        names = ", ".join(member.name for member in outsiders)
        majority = ", ".join(member.name for member in members if member.name in healthy)
        problem = f"two clusters run: {majority} are the majority; the one on {names} began empty"
        if any(map(_may_have_writes, outsiders)):
            problem += ", and the majority lacks what clients have written to it"
        return Fault(problem, rejoin_instructions(outsiders))
    problem = "two clusters run, and it is unclear which one has replaced the other"
    if unread := [member.name for member in members if member.host.error is not None]:
        return Fault(problem, f"run this again with access to {', '.join(unread)} over SSH: the data there may show it")
    hosts: dict[int, list[MemberState]] = {}
    for member in members:
        if member.status:
            hosts.setdefault(member.status.cluster_id, []).append(member)
    choices = "; ".join(
        f"to give up cluster {number:x}: {rejoin_instructions(group)}" for number, group in hosts.items()
    )
    both = "if both are in use, set another deploy_name for the hosts of one of them"
    return Fault(problem, f"{both}; if one is left from before a recovery, give up only that one; {choices}")


def older_data_fault(members: Sequence[MemberState], serving: Sequence[MemberState]) -> Fault | None:
    """Return a fault if the `serving` members began empty, and a host outside their list has a longer raft log.

    IDs do not show this. etcd derives them from the flags, so kubeadm's first member begins again with its old member
    ID and cluster ID, and the others then look as if they had been removed.
    """
    if not serving or not all(map(_began_empty, serving)):
        return None
    index = max(member.status.raft_index for member in serving if member.status)
    unlisted = [member for member in members if member.entry is None and not member.replaced_cluster]
    older = [member for member in unlisted if not isinstance(member.data, Unknown) and member.data.least_index > index]
    if not older:
        return None
    new, old = (", ".join(member.name for member in group) for group in (serving, older))
    problem = f"the cluster on {new} began empty, and the data on {old} has a longer history"
    set_aside = [*map(stop_instruction, serving), *map(set_data_aside_instruction, serving)]
    keep = numbered_steps([*set_aside, "run `nornir-etcd verify`"])
    question = f"check whether the cluster on {new} has your keys"
    return Fault(
        problem, f"{question}; if not, keep the data on {old}: {keep}; if so, give it up: {rejoin_instructions(older)}"
    )


def rejoin_instructions(members: Sequence[MemberState]) -> str:
    """Return the operator's steps to stop the wrong cluster on these hosts, set its data aside, and rejoin them."""
    join = "run `nornir-etcd members apply --yes`"
    return numbered_steps([*map(stop_instruction, members), *map(set_data_aside_instruction, members), join])
