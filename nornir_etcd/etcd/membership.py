"""Separates a cluster's current members from stale entries in its database.

`etcdctl snapshot restore` of 3.4 leaves the members of the saved cluster in the database, and they stay there after an
upgrade (etcd#20967). Before 3.6, etcd ignores them: it takes its members from the newest raft snapshot, a file
`member/snap/*.snap`, and from the log after that.
"""

from collections.abc import Callable, Iterable, Sequence

import crc32c
from google.protobuf.message import DecodeError

from nornir_etcd.etcd.answers import MemberInfo
from nornir_etcd.etcd.raft_log import intact_entries
from nornir_etcd.etcd.wal import wal_message

_CONF_CHANGE = 1
"""The type of a raft entry that adds, changes or removes a member."""


def current_members(
    listed: Sequence[MemberInfo], applied: int, snapshot: bytes, files_after: Callable[[int], Iterable[bytes]]
) -> tuple[MemberInfo, ...]:
    """Return the members in a database that raft's snapshot or log confirms.

    If the snapshot or the log is unusable, one member is kept for every peer URL: any of them may have the newest data.

    Args:
        listed: the members in the database.
        applied: the index of the database's last entry.
        snapshot: the newest raft snapshot; empty if there is none.
        files_after: a function that yields the WAL files with the entries after an index, the oldest first. It is only
            called if the database has members that the snapshot lacks.
    """
    listed_ids = {member.id for member in listed}
    try:
        index, saved_ids = _snapshot_members(snapshot)
        changed_ids = set() if listed_ids <= saved_ids else _changed_member_ids(files_after(index), index, applied)
    except DecodeError, ValueError:
        return _unique_by_peer_urls(listed)
    if not saved_ids <= listed_ids | changed_ids:  # A restored member of 3.4 may only be listed once it has started.
        return _unique_by_peer_urls(listed)
    known_ids = saved_ids | changed_ids
    return _unique_by_peer_urls([member for member in listed if member.id in known_ids])


def _unique_by_peer_urls(members: Sequence[MemberInfo]) -> tuple[MemberInfo, ...]:
    """Return one member for each set of peer URLs. etcd refuses a second member with the same URL."""
    return tuple({frozenset(member.peer_urls): member for member in members}.values())


def _snapshot_members(content: bytes) -> tuple[int, set[int]]:
    """Return the index of a raft snapshot, and the IDs of its voters and learners."""
    file = wal_message("SnapshotFile").FromString(content)
    metadata = wal_message("RaftSnapshot").FromString(file.data).metadata
    if file.crc != crc32c.crc32c(file.data) or not metadata.conf_state.voters:
        raise ValueError("not a raft snapshot, or a damaged one")
    return metadata.index, {*metadata.conf_state.voters, *metadata.conf_state.learners}


def _changed_member_ids(files: Iterable[bytes], after: int, applied: int) -> set[int]:
    """Return the IDs of the members added, changed or removed after an index. A gap in the log raises ValueError."""
    ids = set()
    last = after
    for file in files:
        for entry in intact_entries(file):
            if entry.index > last + 1:
                raise ValueError(f"the log lacks entry {last + 1}")
            last = max(last, entry.index)
            if entry.type == _CONF_CHANGE and entry.index > after:
                ids.add(wal_message("ConfChange").FromString(entry.data).node_id)
    if last < applied:
        raise ValueError(f"the log ends at index {last}, the database at {applied}")
    return ids
