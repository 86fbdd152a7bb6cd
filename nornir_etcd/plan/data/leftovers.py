"""Finds the unused files that etcd has left in a data directory, and says how to reclaim their space.

An interrupted defragmentation leaves `db.tmp*` (server/storage/backend/backend.go), and an interrupted transfer of a
snapshot `tmp*` (server/etcdserver/api/snap/db.go). etcd never reads them again, and deletes them only when it starts.
It keeps a few received snapshots that it has not used (`*.snap.db`), and its copy of every WAL file that it has
repaired (`*.broken`, server/storage/wal/repair.go).
"""

import posixpath
import re

from nornir_etcd.etcd.answers import MemberStatus
from nornir_etcd.model.fault import Fault
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.observation import SpareFile
from nornir_etcd.plan.data.sizes import mib
from nornir_etcd.unknown import Unknown

ABANDONED_AFTER_SECONDS = 24 * 3600
"""The seconds without a write after which a file counts as unused, if open files are unknown. The value is our own."""
MAX_NAMED_FILES = 20
"""The maximum number of files that one remedy lists."""
MIN_TOTAL_BYTES = 2**20
"""The total size in bytes below which leftover files are not worth mentioning."""
RESERVE_BYTES = 128 * 2**20
"""Bytes that must stay free beside the new file of a defragmentation: two segments of the growing WAL."""


def leftovers(member: MemberState) -> list[SpareFile]:
    """Return the files that are safe to delete, the largest first."""
    files = member.host_details.spare_files
    unused = [] if isinstance(files, Unknown) else [file for file in files if _is_unused(file, member)]
    return sorted(unused, key=lambda file: (-file.size, file.path))


def _is_unused(file: SpareFile, member: MemberState) -> bool:
    if file.is_open:
        return False
    if file.is_open is None and not member.host.is_idle and member.host.clock - file.mtime < ABANDONED_AFTER_SECONDS:
        return False
    name = posixpath.basename(file.path)
    if name.startswith(("db.tmp", "tmp")):
        return True
    # A member that is down or behind may need a received snapshot to start, and an operator may need the WAL's copy.
    status = member.status
    data = member.data
    if status is None or not status.leader or isinstance(data, Unknown) or data.node_id != status.member_id:
        return False
    snapshot = re.fullmatch(r"([0-9a-f]{16})\.snap\.db", name)
    return int(snapshot[1], 16) < status.raft_applied_index if snapshot else name.endswith(".broken")


def room_remedy(member: MemberState, otherwise: str, lacking: float | None = None) -> str:
    """Return how to free space on a member's data disk, with the exact paths of files that etcd no longer uses.

    Args:
        member: the member.
        otherwise: the remedy if there are no leftovers, or not enough.
        lacking: the bytes that are missing; None if that is not known.
    """
    files = leftovers(member)
    named = files[:MAX_NAMED_FILES]
    total = sum(file.size for file in named)
    if total < MIN_TOTAL_BYTES:
        return otherwise
    sizes = ", ".join(f"{posixpath.basename(file.path)}: {mib(file.size)}" for file in named)
    command = f"on {member.name}, run `rm -f {' '.join(file.path for file in named)}`"
    remedy = f"{command}: etcd has left these {mib(total)} behind, and does not use them ({sizes})"
    if more := files[MAX_NAMED_FILES:]:
        remedy += f"; the next run names {len(more)} more with {mib(sum(file.size for file in more))}"
    if lacking is None:
        return f"{remedy}; if that is not enough, {otherwise}"
    return remedy if sum(file.size for file in files) >= lacking else f"{remedy}; also {otherwise}"


def disk_space_fault(member: MemberState, status: MemberStatus) -> Fault | None:
    """Return a fault if the member's disk is known to lack space for the defragmented copy; otherwise None."""
    volumes = member.host_details.volumes
    if isinstance(volumes, Unknown):
        return None
    path = member.paths.data
    free = volumes[path].free
    needed = status.db_size_in_use + RESERVE_BYTES
    if free >= needed:
        return None
    remedy = room_remedy(member, "free space there", needed - free)
    return Fault(f"the defragmented copy needs {mib(needed)} in {path}, and only {mib(free)} are free", remedy)
