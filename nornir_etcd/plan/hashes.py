"""Compares the hashes of the members' data, which come from HashKV or from their snapshots.

Only hashes at the same revision and the same compact revision can be compared
(https://etcd.io/docs/v3.5/op-guide/data_corruption/). Equal data then has equal hashes in all releases: etcd leaves out
what some releases delete at a compaction and others keep (kvHasher.WriteKeyValue in server/storage/mvcc/hash.go).
"""

from collections import Counter, defaultdict
from collections.abc import Mapping
from typing import NamedTuple

from nornir_etcd.etcd.answers import DamagedDatabase, HashKv, NotScanned
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.state import ClusterState, answers_as_listed


class Disagreement(NamedTuple):
    """Members with different hashes for data that should be equal."""

    hashes: Mapping[str, int]  # each member's hash, by host
    majority: frozenset[str]  # hosts with the hash that more than half of all voters have; empty if there is none

    @property
    def minority(self) -> tuple[str, ...]:
        """The hosts that differ from the majority; none if there is no majority."""
        return tuple(name for name in self.hashes if self.majority and name not in self.majority)


def comparable_hashes(state: ClusterState) -> list[dict[str, int]]:
    """Return the groups of comparable hashes, by host. Only a deep observation has hashes."""
    groups: dict[tuple[int, int], dict[str, int]] = defaultdict(dict)
    for member in state.members:
        answer = member.endpoint.hash
        if isinstance(answer, HashKv):
            groups[answer.revision, answer.compact_revision][member.name] = answer.hash
    return list(groups.values())


def are_current(state: ClusterState) -> bool:
    """Return whether the hashes describe the present data: none is left out, or kept from a past compaction."""
    answers = [member.endpoint.hash for member in state.members]
    return not is_left_out(state) and not any(isinstance(answer, HashKv) and answer.is_kept for answer in answers)


def is_left_out(state: ClusterState) -> bool:
    """Return whether a member was not asked for its hash, because its database is too large to scan."""
    return any(isinstance(member.endpoint.hash, NotScanned) for member in state.members)


def damaged_databases(state: ClusterState) -> dict[str, str]:
    """Return what is wrong with each snapshot that is not a sound database, by host."""
    answers = {member.name: member.endpoint.hash for member in state.members}
    return {name: answer.reason for name, answer in answers.items() if isinstance(answer, DamagedDatabase)}


def agreeing_majority(state: ClusterState) -> frozenset[str]:
    """Return the hosts with the hash that more than half of all voters have; empty if there is none."""
    return next(filter(None, (_majority(hashes, state) for hashes in comparable_hashes(state))), frozenset())


def _majority(hashes: Mapping[str, int], state: ClusterState) -> frozenset[str]:
    votes = Counter(hashes[member.name] for member in state.on(hashes) if _is_voter(member, state))
    voters = len(state.voters) or len(state.members)
    return frozenset(name for name, number in hashes.items() if 2 * votes[number] > voters)


def hashes_agree(state: ClusterState) -> bool:
    """Return whether all voters certainly have the same data, by the hashes from a deep observation."""
    voters = {info.id for info in state.voters}
    for hashes in comparable_hashes(state) if are_current(state) else ():
        statuses = (member.status for member in state.on(hashes))
        if voters <= {status.member_id for status in statuses if status}:
            return len(set(hashes.values())) == 1
    return False


def hash_disagreement(state: ClusterState) -> Disagreement | None:
    """Return which members have which hashes if they differ, or None if all comparable hashes are equal.

    The majority is counted over all voters, including those without a hash. Learners are compared but not counted. An
    etcd that is not the expected member at its address is treated like a learner.
    """
    for hashes in comparable_hashes(state):
        if len(set(hashes.values())) > 1:
            return Disagreement(hashes, _majority(hashes, state))
    return None


def _is_voter(member: MemberState, state: ClusterState) -> bool:
    return state.member_list is None or (answers_as_listed(member, state.member_list) and member.entry in state.voters)
