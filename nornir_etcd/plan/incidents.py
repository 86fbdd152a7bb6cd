"""Finds incidents on hosts, disks and network links during a run. They often explain why a step failed."""

from collections.abc import Iterator
from itertools import combinations

from nornir_etcd.etcd.wal import WAL_SEGMENT_BYTES
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.state import ClusterState
from nornir_etcd.unknown import Unknown

MIN_FREE_BYTES = 2**20
"""The free bytes below which a disk counts as full. The value is our own choice."""


def find_incidents(before: ClusterState, after: ClusterState) -> list[str]:
    """Return what is wrong now and was not before, each as a clause. A host is named once, with the likely cause."""
    earlier = {member.name: member for member in before.members}
    pairs = [(earlier[member.name], member) for member in after.members if member.name in earlier]
    host_incidents = [text for previous, now in pairs if (text := _host_incident(previous, now))]
    return [*host_incidents, *_link_incidents(pairs)]


def _host_incident(previous: MemberState, now: MemberState) -> str:
    name = now.name
    if previous.host.error is not None:
        return ""
    if now.host.error is not None:
        is_silent = previous.status is not None and now.status is None
        return f"{name} stopped answering over SSH{' and as a member' if is_silent else ''}"
    if any(lacks(now) and lacks(previous) is False for lacks in (_is_full, _lacks_room_for_wal)):
        return f"the disk of {name} became full"
    # If the definition is gone, the run itself has stopped the member.
    if now.is_surely_down and not previous.is_surely_down and now.definition is not None:
        return f"etcd stopped on {name}"
    return ""


def _is_full(member: MemberState) -> bool | None:
    """Whether a disk with etcd's data or files is full; None if that was not read."""
    volumes = member.host_details.volumes
    if isinstance(volumes, Unknown):
        return None
    return any(volume.free < MIN_FREE_BYTES or volume.inodes == 0 for volume in volumes.values())


def _lacks_room_for_wal(member: MemberState) -> bool | None:
    """Whether the data disk is too full for etcd by the rule of the check `host.space`; None if it was not read.

    A member that crashes while allocating a WAL segment frees the partial segment. The disk then has some free space,
    but still not enough for the member.
    """
    volumes = member.host_details.volumes
    if isinstance(volumes, Unknown) or member.paths.data not in volumes:
        return None
    return volumes[member.paths.data].free < min(WAL_SEGMENT_BYTES, member.settings.etcd_free_data_bytes)


def _link_incidents(pairs: list[tuple[MemberState, MemberState]]) -> Iterator[str]:
    """Yield the links that have newly failed. Hosts that do not answer are skipped, because all their links fail."""
    answering = [(previous, now) for previous, now in pairs if now.host.error is None]
    for (first_before, first), (second_before, second) in combinations(answering, 2):
        if _is_silent(first, second) and not _is_silent(first_before, second_before):
            yield f"the link between {first.name} and {second.name} failed"


def _is_silent(first: MemberState, second: MemberState) -> bool:
    """Whether the probes between two hosts got no answer.

    An answer in either direction shows that packets pass; a busy host may just have been too slow for its probe.
    """
    probes = (first.host_details.peers.get(second.address), second.host_details.peers.get(first.address))
    return "silent" in probes and "open" not in probes and "refused" not in probes
