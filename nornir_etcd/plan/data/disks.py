"""Chooses the disk from which a cluster without a quorum is rebuilt, and describes the disks that are left."""

from collections import defaultdict
from collections.abc import Iterator
from datetime import timedelta
from typing import NamedTuple

from nornir_etcd.exceptions import argument
from nornir_etcd.model.ids import hexadecimal
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.observation import Disk
from nornir_etcd.model.own_keys import uncommitted_writes
from nornir_etcd.model.state import ClusterState
from nornir_etcd.plan.data.progress import RECOVERY_TOKEN_PREFIX
from nornir_etcd.plan.data.restore_notes import format_age
from nornir_etcd.plan.member_data import judge_data
from nornir_etcd.plan.sides import sides_of
from nornir_etcd.unknown import Unknown

_MAX_SHOWN_WRITES = 20
"""Maximum number of uncommitted writes that are shown."""


class Recovery(NamedTuple):
    """The operator's decisions about a cluster that has lost its quorum.

    Attributes:
        lost: the hosts whose disk is gone for good, or must not be used.
        keep: the host whose data is to be used, whatever the other disks have; empty to use the newest.
        write_again: whether to repeat the writes in the log that are not known to be committed.
    """

    lost: frozenset[str] = frozenset()
    write_again: bool = True
    keep: str = ""


class SourceDisk(NamedTuple):
    """A member's disk from which the cluster could be rebuilt."""

    member: MemberState
    disk: Disk

    @property
    def token(self) -> str:
        """The token of the new cluster."""
        return recovery_token(self.disk)

    @property
    def rank(self) -> tuple[tuple[int, int], bool, int]:
        """The sort key of the disk: the disk with the newest data ranks highest."""
        return self.disk.log.rank, not self.disk.log.damage, self.disk.log.commit

    def __str__(self) -> str:
        return f"{self.member.name} (term {self.disk.log.term}, index {self.disk.log.index})"


def recovery_token(disk: Disk) -> str:
    """Return the token of the cluster that is rebuilt from a disk.

    The token is derived from the data, so a repeated run gets the same token and can resume.
    """
    return f"{RECOVERY_TOKEN_PREFIX}{hexadecimal(disk.log.cluster_id)}-{disk.log.term}-{disk.log.index}"


def newest_disk(state: ClusterState, recovery: Recovery) -> SourceDisk | None:
    """Return the newest usable disk, by Raft's comparison of logs; None if there is none.

    If a disk's log is damaged, only its database counts. Data that is or may be wrong is only used if it is named.
    """
    verdicts = judge_data(state)
    hosts = {name for name, verdict in verdicts.items() if verdict.has_database and not verdict.is_disputed}
    if recovery.keep:
        # A member that is known to have the same values may have later writes too.
        equal = next((group for group in sides_of(state).others if recovery.keep in group), {recovery.keep})
        hosts = {name for name in equal if verdicts[name].has_database or verdicts[name].state == "divergent"}
    usable = [
        source for source in source_disks(state, recovery) if source.disk.log.index and source.member.name in hosts
    ]
    return max(usable, key=lambda source: source.rank, default=None)


def source_disks(state: ClusterState, recovery: Recovery) -> list[SourceDisk]:
    """Return the disks that were read and may be used."""
    members = [member for member in state.members if not member.replaced_cluster and member.name not in recovery.lost]
    disks = [(member, state.observation.disks.get(member.name)) for member in members]
    return [SourceDisk(member, disk) for member, disk in disks if disk is not None and not isinstance(disk, Unknown)]


def members_with_data(state: ClusterState, recovery: Recovery) -> list[MemberState]:
    """Return the members with data that may be used."""
    members = [member for member in state.members if member.has_data and not member.replaced_cluster]
    return [member for member in members if member.name not in recovery.lost]


def startable_members(state: ClusterState, recovery: Recovery) -> list[MemberState]:
    """Return the members that could start together, each with the data that it had."""
    verdicts = judge_data(state)
    clusters: defaultdict[int, list[MemberState]] = defaultdict(list)
    for member in members_with_data(state, recovery):
        if verdicts[member.name].can_start and not isinstance(member.data, Unknown):
            clusters[member.data.cluster_id].append(member)
    return max(clusters.values(), key=len, default=[])


def disk_lines(state: ClusterState, recovery: Recovery) -> Iterator[str]:
    """Yield report lines about each disk's log, the newest disk, and the writes beyond its commit index."""
    newest = newest_disk(state, recovery)
    for source in source_disks(state, recovery):
        member = source.member
        log = source.disk.log
        age = format_age(timedelta(seconds=member.host.clock - source.disk.written_at))
        line = f"{member.name}: old log up to index {log.index} (term {log.term}), committed up to index {log.commit}"
        line += f", last written {age} ago"
        if newest is not None and member.name == newest.member.name:
            line += "; the data to keep" if recovery.keep else "; the newest data"
        if log.damage:
            line += f"; its log is damaged ({log.damage}), which leaves only its database, without later writes"
        yield line
    for name, verdict in judge_data(state).items():
        if not verdict.has_database and verdict.state in {"damaged", "divergent"} and name != recovery.keep:
            yield f"{name}: not used: {verdict.problem}"
    if newest is not None:
        yield from _consequence_lines(state, recovery, newest)


def _consequence_lines(state: ClusterState, recovery: Recovery, newest: SourceDisk) -> Iterator[str]:
    for member in state.members:
        if member.name in recovery.lost and member.host.error is not None:
            why = "it could revive the lost cluster beside the new one; once it is cleared, run `nornir-etcd verify`"
            yield f"{member.name}: keep it switched off until its disk is cleared: {why}"
    writes = uncommitted_writes(newest.disk.log)
    doubt = "only in the damaged log" if newest.disk.log.damage else "not known to be committed"
    for entry in writes[:_MAX_SHOWN_WRITES]:
        yield f"{doubt}: index {entry.index}: {entry.write}"
    if len(writes) > _MAX_SHOWN_WRITES:
        yield f"{doubt}: {len(writes) - _MAX_SHOWN_WRITES} more"
    if writes and not recovery.write_again:
        then = f"with {argument('write_again', '=False')}, they are not written again"
        yield f"clients may have been told that these were written; {then}"
