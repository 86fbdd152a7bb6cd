"""Sorts the members into groups with equal data, and decides which group has the right data.

Three sources show who has the same data: the hashes of this observation, the logs of members that etcd's initial
corruption check has stopped, and the record of an earlier comparison. The right data is the first of these:

1. The data that more than half of all voters have now. That is proof.
2. The data of the member that the operator names.
3. The data of the majority in the record.

A member that the record blames has no vote while it differs from the recorded majority. Otherwise, a new member that
has copied its data would turn the wrong data into the majority's.

For example, the record blames a, and c is down. The hashes of a and b differ, which proves nothing, because neither is
a majority. But b belongs to the recorded majority, so its data counts as right.
"""

from collections.abc import Iterable, Mapping
from dataclasses import replace
from datetime import datetime
from typing import NamedTuple

from nornir_etcd.etcd.log import failed_initial_check
from nornir_etcd.model.divergence import Divergence, identity, recorded_divergence
from nornir_etcd.model.ids import hexadecimal
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.state import ClusterState, answers_as_listed
from nornir_etcd.plan.alarms import corrupt_alarms, corruption_signs
from nornir_etcd.plan.hashes import are_current, comparable_hashes, damaged_databases, hash_disagreement
from nornir_etcd.unknown import Unknown

Hosts = frozenset[str]


class Sides(NamedTuple):
    """The members' hosts, grouped by their data. A host that is in no group has not been compared."""

    right: Hosts = frozenset()  # the hosts with the right data
    others: tuple[Hosts, ...] = ()  # the hosts with other data, in groups with equal data
    is_decided: bool = True  # whether it is known which data is right; if not, all groups are in `others`
    proven: Hosts = frozenset()  # the hosts that this observation proves to differ from a majority
    recorded_at: datetime | None = None  # when an earlier comparison has found a difference that still applies

    @property
    def suspects(self) -> Hosts:
        """The hosts whose data is wrong, or may be."""
        return _union(self.others)


class RefusedStart(NamedTuple):
    """What a member has learned about its peers before etcd's initial corruption check stopped it."""

    differing: tuple[Hosts, ...]  # the hosts with other data, in groups with equal data
    agreeing: Hosts


def crash_log(member: MemberState, state: ClusterState) -> tuple[str, ...]:
    """Return the log of a member's last start, if nothing of it runs or answers any more; otherwise no lines."""
    lines = state.observation.crash_logs.get(member.name, ())
    is_down = member.host.error is None and member.host.is_idle and member.endpoint.client_port is not True
    return lines if is_down and not isinstance(lines, Unknown) else ()


def refused_starts(state: ClusterState) -> dict[str, RefusedStart]:
    """Return the members that do not start because their data differs from that of a peer, by host."""
    refused = {}
    for member in state.hosts:
        if check := failed_initial_check(crash_log(member, state)):
            peers = [peer for peer in state.hosts if peer is not member]
            groups = (frozenset(peer.name for peer in peers if _urls_of(peer) & urls) for urls in check.differing)
            agreeing = frozenset(peer.name for peer in peers if _urls_of(peer) <= check.agreeing)
            refused[member.name] = RefusedStart(tuple(filter(None, groups)), agreeing)
    return refused


def _urls_of(member: MemberState) -> set[str]:
    return set(member.entry.peer_urls) if member.entry else {member.peer_url}


def needs_snapshots(state: ClusterState) -> bool:
    """Return whether there is a sign of different data, and only the members' snapshots can show whose is wrong.

    Kept hashes that differ prove nothing yet. The difference may have been compacted since, and before 3.5.10, a member
    keeps a wrong hash after a restart during a compaction (etcd#15919).
    """
    has_sign = hash_disagreement(state) or corrupt_alarms(state.observation.endpoints.values()) or refused_starts(state)
    return bool(has_sign) and not are_current(state)


class _Evidence(NamedTuple):
    """What the three sources show, as sets of hosts."""

    hashed: list[Hosts]  # the groups with equal hashes in this observation
    compared: list[Hosts]  # the same, completed from the logs of refused starts
    refused: Mapping[str, RefusedStart]
    alarmed: Hosts  # those that a CORRUPT alarm proves to differ
    trusted: Hosts  # the record's majority
    recorded: list[Hosts]  # the record's other groups
    blamed: Hosts  # the hosts in these groups, if the record has a majority

    @property
    def groups(self) -> list[Hosts]:
        """The groups of this observation, and what is left of the record's other groups."""
        return [*self.compared, *filter(None, map(self.uncompared, self.recorded))]

    @property
    def loners(self) -> list[Hosts]:
        """The members that refuse to start, and are not known to have the data of any other; each as a group."""
        return [frozenset({name}) for name in self.refused.keys() - _union(self.groups) - self.trusted]

    def uncompared(self, hosts: Hosts) -> Hosts:
        """Return those of the hosts that this observation has not compared."""
        return hosts - _union(self.compared)


def sides_of(state: ClusterState) -> Sides:
    """Return which members have the same data, and which data is right."""
    record = recorded_divergence(state)
    evidence = _evidence_in(state, record)
    sides = _decide(evidence, state)
    return sides._replace(recorded_at=record.at) if record and evidence.recorded and sides.others else sides


def _evidence_in(state: ClusterState, record: Divergence | None) -> _Evidence:
    trusted, recorded = _recorded_groups(record, state)
    refused = refused_starts(state)
    hashed = _groups_by_hash(state)
    return _Evidence(
        hashed=hashed,
        compared=_with_logged_groups(hashed, refused),
        refused=refused,
        alarmed=frozenset(sign.host for sign in corruption_signs(state) if sign.certain),
        trusted=trusted,
        recorded=recorded,
        blamed=_union(recorded if record and record.majority else ()),
    )


def _decide(evidence: _Evidence, state: ClusterState) -> Sides:
    """Apply the rules at the top of this module in their order. etcd's own alarm is proof too."""
    groups = evidence.groups
    if majority := next((group for group in evidence.compared if _is_majority(group, evidence, state)), None):
        sides = _sides_around(majority, groups, evidence)
        return sides._replace(proven=sides.suspects & _union(evidence.hashed).union(evidence.alarmed, evidence.refused))
    if evidence.alarmed:
        return _sides_around(state.healthy - evidence.blamed, groups, evidence)._replace(proven=evidence.alarmed)
    with_loners = [*groups, *evidence.loners]
    chosen = next((group for group in (*with_loners, evidence.trusted) if state.cluster.kept in group), None)
    if chosen and state.cluster.kept not in damaged_databases(state):
        return _sides_around(chosen, with_loners, evidence)
    # If the members of the recorded majority now differ from each other, the record decides nothing any more.
    still_right = [group for group in evidence.compared if group & evidence.trusted]
    if evidence.blamed and not still_right[1:]:
        return _sides_around(evidence.trusted.union(*still_right), groups, evidence)
    is_disputed = len(with_loners) > 1 or damaged_databases(state) or any(map(evidence.uncompared, evidence.recorded))
    return Sides(others=tuple(with_loners), is_decided=False) if is_disputed else Sides()


def _sides_around(right: Hosts, groups: list[Hosts], evidence: _Evidence) -> Sides:
    """Return the sides, given hosts with the right data. A member that was not compared now stays with its group."""
    right |= _union(evidence.uncompared(group) for group in evidence.recorded if group & right)
    if right & evidence.trusted or not right & evidence.blamed:
        right |= evidence.uncompared(evidence.trusted)
    outvoted = {name for name, start in evidence.refused.items() if _union(start.differing) & right}
    right -= evidence.alarmed | outvoted
    ungrouped = (frozenset({name}) for name in (evidence.alarmed | outvoted | evidence.trusted) - _union(groups))
    return Sides(right, tuple(filter(None, (group - right for group in (*groups, *ungrouped)))))


def _union(groups: Iterable[Hosts]) -> Hosts:
    return frozenset[str]().union(*groups)


def _recorded_groups(record: Divergence | None, state: ClusterState) -> tuple[Hosts, list[Hosts]]:
    """Return the hosts of a record's majority and of its other groups; nothing once the difference has ended."""
    if record is None:
        return frozenset(), []
    ids = {host.name: identity(host, state) for host in state.hosts if host.entry or state.member_list is None}

    def hosts_of(members: tuple[str, ...]) -> Hosts:
        return frozenset(
            name for name, (cluster, own) in ids.items() if cluster == record.cluster_id and own in members
        )

    groups = list(filter(None, map(hosts_of, record.others)))
    # A dispute needs two sides, unless it is about the damaged snapshot of the only member.
    has_ended = len(groups) < (2 if record.others[1:] and not record.majority else 1)
    return (frozenset(), []) if has_ended else (hosts_of(record.majority), groups)


def _groups_by_hash(state: ClusterState) -> list[Hosts]:
    """Return the members that have equal hashes now. A member with a damaged snapshot is a group of its own."""
    if not are_current(state):
        return []
    members = {host.name for host in state.hosts if not state.member_list or answers_as_listed(host, state.member_list)}
    comparable = comparable_hashes(state)
    hashes = max(comparable, key=lambda hashes: (len(set(hashes.values())), len(hashes)), default={})
    groups = [{name for name in hashes if hashes[name] == number} for number in dict.fromkeys(hashes.values())]
    groups += [{name} for name in damaged_databases(state)]
    return [frozenset(group & members) for group in groups if group & members]


def _with_logged_groups(hashed: list[Hosts], refused: Mapping[str, RefusedStart]) -> list[Hosts]:
    """Add what the logs of the initial check show: with whom such a member agrees, and the peers without a hash."""
    groups = list(hashed)
    for name, start in refused.items():
        differing = _union(start.differing)
        # A log may be minutes old, so a peer's silence only counts if the present hashes confirm the difference.
        equal = [index for index, group in enumerate(hashed) if group & start.agreeing and not group & differing]
        if len(equal) == 1 and differing <= _union(hashed):
            groups[equal[0]] |= {name}
        groups += [peers for peers in start.differing if not peers & _union(groups)]
    return groups


def _is_majority(group: Hosts, evidence: _Evidence, state: ClusterState) -> bool:
    """Whether a group is more than half of all voters. Without a quorum, it is not known who votes."""
    voters = group & {host.name for host in state.hosts if host.entry in state.voters} - damaged_databases(state).keys()
    is_cleared = group & evidence.trusted or len(voters) == len(state.voters)
    votes = voters if is_cleared else voters - evidence.blamed
    return 2 * len(votes) > len(state.voters) > 0


def new_record(state: ClusterState, now: datetime) -> Divergence | None:
    """Return the record that the hosts should have after this observation; None if they need none.

    The operator's choice is not recorded, because it is only valid for the run that is confirmed with it.
    """
    record = recorded_divergence(state)
    if state.member_list is None:
        return record
    sides = sides_of(replace(state, cluster=replace(state.cluster, kept="")))
    trusted, recorded = _recorded_groups(record, state)
    if set(sides.others) == set(recorded) and (not recorded or sides.right == trusted):
        return record

    def ids_of(hosts: Hosts) -> tuple[str, ...]:
        return tuple(sorted(identity(state.member(name), state)[1] for name in hosts))

    return Divergence(
        number=record.number + 1 if record else 1,
        at=sides.recorded_at or now,
        cluster_id=hexadecimal(state.cluster_id),
        majority=ids_of(sides.right),
        others=tuple(map(ids_of, sides.others)),
    )
