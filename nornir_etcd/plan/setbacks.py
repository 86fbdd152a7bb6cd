"""What has gone wrong around a run: on hosts, disks and links. It is often why a step failed."""

from collections.abc import Iterator
from itertools import combinations

from nornir_etcd.etcd.wal import WAL_SEGMENT
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.state import ClusterState
from nornir_etcd.unknown import Unknown

FULL = 2**20
"""Bytes. A disk with less room is full: our own choice."""


def setbacks(before: ClusterState, after: ClusterState) -> list[str]:
    """Return what is wrong now and was not before, each as a clause. A host is named once, with the likely cause."""
    earlier = {member.name: member for member in before.members}
    pairs = [(earlier[member.name], member) for member in after.members if member.name in earlier]
    found = [text for former, now in pairs if (text := _of_host(former, now))]
    return [*found, *_of_links(pairs)]


def _of_host(former: MemberState, now: MemberState) -> str:
    name = now.name
    if former.host.error is not None:
        return ""
    if now.host.error is not None:
        is_silent = former.status is not None and now.status is None
        return f"{name} stopped answering over SSH{' and as a member' if is_silent else ''}"
    if any(lacks(now) and lacks(former) is False for lacks in (_is_full, _lacks_room_for_wal)):
        return f"the disk of {name} became full"
    if now.is_surely_down and not former.is_surely_down and now.definition is not None:  # else the run has stopped it
        return f"etcd stopped on {name}"
    return ""


def _is_full(member: MemberState) -> bool | None:
    """Whether a disk with etcd's data or files is full; None if that was not read."""
    volumes = member.host_details.volumes
    if isinstance(volumes, Unknown):
        return None
    return any(volume.free < FULL or volume.inodes == 0 for volume in volumes.values())


def _lacks_room_for_wal(member: MemberState) -> bool | None:
    """Whether the disk is too full for etcd, as `host.space` judges it; None if that was not read.

    A member that crashes for want of a WAL segment gives back what it had allocated of it. The disk then has room for
    anything but that member.
    """
    volumes = member.host_details.volumes
    if isinstance(volumes, Unknown) or member.paths.data not in volumes:
        return None
    return volumes[member.paths.data].free < min(WAL_SEGMENT, member.settings.etcd_free_data_bytes)


def _of_links(pairs: list[tuple[MemberState, MemberState]]) -> Iterator[str]:
    """Only between hosts that answer: a host that is down is silent for all."""
    answering = [(former, now) for former, now in pairs if now.host.error is None]
    for (one_before, one), (other_before, other) in combinations(answering, 2):
        if _is_silent(one, other) and not _is_silent(one_before, other_before):
            yield f"the link between {one.name} and {other.name} failed"


def _is_silent(one: MemberState, other: MemberState) -> bool:
    """An answer in either direction shows that packets pass: a busy host may have been too slow for its probe."""
    probes = (one.host_details.peers.get(other.address), other.host_details.peers.get(one.address))
    return "silent" in probes and "open" not in probes and "refused" not in probes
