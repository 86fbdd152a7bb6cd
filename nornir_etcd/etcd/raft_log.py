"""Reads the raft log in a member's WAL: how far it reaches, and which writes lie beyond the commit index.

After a loss of quorum, a cluster is rebuilt from one member. The database alone does not show which member has the
newest data: a leader may have acknowledged a write that a follower has only in its WAL, not yet marked as committed.

The invariant is that an entry only counts as committed if the WAL's commit index or the database covers it. All later
entries are returned as uncommitted. Both sources are needed, because the commit index in the WAL may lag behind the
database: etcd does not flush it if nothing else changes (MustSync in raft, Save in wal.go).

For example, a WAL has the entries up to 12 and the commit index 9, and the database has applied entry 10. Then `index`
is 12, `commit` is 10, and the entries 11 and 12 are uncommitted. If a record in this WAL is damaged, etcd cannot replay
it. Then only the database counts, so `index` is 10 too.

The rules for reading are those of ReadAll and decodeRecord in etcd's server/storage/wal (wal.go, decoder.go). Each
record has the CRC-32C of all data up to it, across files.
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from typing import Any, Literal, NamedTuple

import crc32c
from google.protobuf.message import DecodeError

from nornir_etcd.etcd.wal import (
    CRC,
    ENTRY,
    LENGTH_FIELD_BYTES,
    METADATA,
    SNAPSHOT,
    STATE,
    Frame,
    frame_at,
    member_and_cluster_id,
    wal_message,
)
from nornir_etcd.util.escape import printable

_DAMAGE = 0  # This record type marks damage in `_read_records`. etcd does not use it.
_MESSAGE_BY_RECORD_TYPE = {ENTRY: "Entry", STATE: "HardState", SNAPSHOT: "Snapshot"}
_SECTOR_BYTES = 512
_MAX_TXN_DEPTH = 100
"""The maximum depth of nested transactions. Clients use two or three levels, and each level copies its content."""


WriteKind = Literal["put", "delete", "txn", "other"]


class KeyRange(NamedTuple):
    """A key, or all keys from `key` up to `end`."""

    key: bytes
    end: bytes = b""

    def __str__(self) -> str:
        """Return the range as printable text. Kubernetes' keys are text, but other keys may be binary."""
        return f"{_key_text(self.key)} to {_key_text(self.end)}" if self.end else _key_text(self.key)


class Write(NamedTuple):
    """A request that changes keys or leases. Its values are secret, so `repr` does not show them.

    Attributes:
        kind: the type of the request. `other` is a lease, a compaction or an alarm, which cannot be replayed.
        keys: the keys that the request may change.
        size: the size of the request in bytes.
        operation: the request as an etcdserverpb.RequestOp, for replaying it; empty for the kind `other`.
        user: the user of etcd who has sent the request; empty if it names none.
    """

    kind: WriteKind
    keys: tuple[KeyRange, ...]
    size: int
    operation: bytes = b""
    user: bytes = b""

    def __repr__(self) -> str:
        """Return a representation without the secret values."""
        return f"Write({self})"

    def __str__(self) -> str:
        """Return a short description without the values."""
        return f"{self.kind} {', '.join(map(str, self.keys)) or '(no key)'} ({self.size} bytes)"


@dataclass(frozen=True)  # This is not a NamedTuple, because `index` would hide a method of tuples.
class RaftEntry:
    """An entry of the raft log that is not known to be committed."""

    index: int
    term: int
    write: Write | None  # None if the entry changes no key, such as a new leader's first entry.


@dataclass(frozen=True)
class RaftLog:
    """The state of one member's raft log, according to the WAL files that were read.

    If the log is damaged, only the database can be used. Then `term`, `index` and `commit` describe the database's last
    entry.

    Attributes:
        node_id: the ID of the member.
        cluster_id: the ID of the member's cluster.
        term: the term of the last entry.
        index: the index of the last entry.
        commit: the last index that is known to be committed, from the log or the database.
        written: the index of the last committed change of a key or a lease in these files. The database may lack it.
        uncommitted: the readable entries beyond `commit`. A leader may have acknowledged them.
        complete: whether these files have every entry that the database lacks. If not, an older file is needed too.
        damage: the reason why the log cannot be replayed; empty if it can.
        keys_written: like `written`, but only for requests that may change a key; 0 if the database has them all.
    """

    node_id: int
    cluster_id: int
    term: int
    index: int
    commit: int
    written: int
    uncommitted: tuple[RaftEntry, ...]
    complete: bool
    damage: str = ""
    keys_written: int = field(default=0, compare=False)

    @property
    def rank(self) -> tuple[int, int]:
        """A sort key that is higher for a newer log: the last term, then the last index (isUpToDate in raft)."""
        return self.term, self.index


def read_raft_log(files: Sequence[bytes], applied: tuple[int, int] = (0, 0)) -> RaftLog:
    """Return the state of a raft log from the newest files of a WAL.

    Args:
        files: the content of each file, the oldest first. The preallocated zeros at the end may be missing.
        applied: the term and the index of the last entry in the member's database (`database.last_applied_entry`).

    Raises:
        ValueError: the first file is not a WAL file of etcd.
    """
    node_id, cluster_id = member_and_cluster_id(files[0])
    entries: list[tuple[Any, Write | None]] = []  # The entries that the database lacks.
    commit = applied[1]
    first_index = 0
    last = (0, 0)
    snapshot_index = 0
    damage = ""
    for kind, content in _read_records(files):
        if kind == _DAMAGE:
            damage = damage or content
        elif kind == ENTRY:
            # If an index appears again, a later leader has replaced the entries from that index on.
            while entries and entries[-1][0].index >= content.index:
                entries.pop()
            if content.index > applied[1]:  # Only entries of type 0 hold writes; other types change the membership.
                entries.append((content, decode_write(content.data) if content.type == 0 else None))
            first_index = first_index if first_index and (damage or content.index <= last[1] + 1) else content.index
            last = (content.term, content.index)
        elif kind == STATE:
            commit = max(commit, content.commit)
        elif kind == SNAPSHOT and content.index > last[1]:
            # A snapshot from the leader replaces the log. The member's own snapshots never lie beyond its last entry.
            entries = []
            last = (content.term, content.index)
            snapshot_index = content.index
            first_index = content.index + 1
    if last[1] < applied[1]:  # etcd would start, but apply no write until its log reaches the database's index.
        damage = damage or f"it ends at index {last[1]}, the database at {applied[1]}"
    if damage:
        commit = applied[1]
        last = (applied[0] or last[0], applied[1])  # etcd 3.4 does not save the term
    written = max([snapshot_index, *(entry.index for entry, write in entries if write and entry.index <= commit)])
    uncommitted = tuple(RaftEntry(entry.index, entry.term, write) for entry, write in entries if entry.index > commit)
    complete = 0 < first_index <= max(applied[1], snapshot_index) + 1
    changes = (entry.index for entry, write in entries if write and write.keys and entry.index <= commit)
    keys_written = max(changes, default=0)
    return RaftLog(node_id, cluster_id, *last, commit, written, uncommitted, complete, damage, keys_written)


def intact_entries(file: bytes) -> Iterator[Any]:
    """Yield each raftpb.Entry in a WAL file, even if a later leader has replaced it.

    Raises:
        ValueError: a record is damaged.
    """
    for kind, content in _read_records([file]):
        if kind == _DAMAGE:
            raise ValueError(content)
        if kind == ENTRY:
            yield content


def _read_records(files: Sequence[bytes]) -> Iterator[tuple[int, Any]]:
    """Yield the type and the content of each WAL record, or `_DAMAGE` and a description for a damaged record.

    An interrupted write at the end of the last file does not count as damage, because etcd cuts it off.
    """
    checksum = 0
    for number, wal in enumerate(files, start=1):
        is_last = number == len(files)
        position = 0
        while position + LENGTH_FIELD_BYTES <= len(wal) and (frame := frame_at(wal, position)):
            if frame.stop > len(wal):
                if not is_last:
                    yield _DAMAGE, f"a record of {frame.stop - frame.start} bytes at byte {position} is cut short"
                return
            record = wal_message("Record")()
            try:
                record.ParseFromString(wal[frame.start : frame.stop])
                yield record.type, _parse_content(record, checksum)
            except (DecodeError, ValueError) as error:
                if is_last and _is_torn(wal, frame):
                    return
                yield _DAMAGE, f"the record at byte {position}: {error}"
            position = frame.following
            checksum = record.crc


def _parse_content(record: Any, previous_checksum: int) -> Any:
    """Return the content of a record, which must match its checksum."""
    if record.type != CRC and record.crc != crc32c.crc32c(record.data, previous_checksum):
        raise ValueError("a wrong checksum")
    if not METADATA <= record.type <= SNAPSHOT:  # "unexpected block type" in ReadAll
        raise ValueError(f"the unknown type {record.type}")
    return (
        wal_message(_MESSAGE_BY_RECORD_TYPE[record.type]).FromString(record.data)
        if record.type in _MESSAGE_BY_RECORD_TYPE
        else None
    )


def _is_torn(wal: bytes, frame: Frame) -> bool:
    """Whether a whole sector of a record is zero, so that it was never written (isTornEntry in decoder.go)."""
    boundaries = range(frame.start // _SECTOR_BYTES * _SECTOR_BYTES, frame.following, _SECTOR_BYTES)
    sectors = (
        wal[max(boundary, frame.start) : min(boundary + _SECTOR_BYTES, frame.following)] for boundary in boundaries
    )
    return any(sector and not any(sector) for sector in sectors)


def decode_write(data: bytes) -> Write | None:
    """Return the write in a raft entry; None if it changes neither keys nor leases.

    Args:
        data: the entry's data: an etcdserverpb.InternalRaftRequest, or a request of the v2 API.
    """
    try:
        request = wal_message("InternalRaftRequest").FromString(data)
        if request.HasField("v2") or request.HasField("range"):
            return None
        operation = wal_message("RequestOp")
        user = request.header.username
        if request.put:
            return _describe_write("put", operation(request_put=request.put), user)
        if request.delete_range:
            return _describe_write("delete", operation(request_delete_range=request.delete_range), user)
        if request.txn:
            return _describe_write("txn", operation(request_txn=request.txn), user)
    except DecodeError:
        return None
    is_write = request.lease_grant or request.lease_revoke or request.compaction or request.alarm
    return Write("other", (), len(data)) if is_write else None


def _describe_write(kind: WriteKind, operation: Any, user: bytes) -> Write | None:
    """Return the `Write` for a RequestOp; None for a transaction that only reads."""
    try:
        keys = tuple(dict.fromkeys(_changed_keys(operation)))
    except RecursionError:  # The transaction is nested too deeply to find the keys that it may change.
        return Write("other", (), operation.ByteSize())
    return Write(kind, keys, operation.ByteSize(), operation.SerializeToString(), user) if keys else None


def _changed_keys(operation: Any, depth: int = 0) -> Iterator[KeyRange]:
    """Yield the keys that an operation may change, on either branch of a transaction."""
    if depth > _MAX_TXN_DEPTH:
        raise RecursionError
    if operation.request_put:
        yield KeyRange(wal_message("PutRequest").FromString(operation.request_put).key)
    if operation.request_delete_range:
        request = wal_message("DeleteRangeRequest").FromString(operation.request_delete_range)
        yield KeyRange(request.key, request.range_end)
    if operation.request_txn:
        request = wal_message("TxnRequest").FromString(operation.request_txn)
        for nested_operation in (*request.success, *request.failure):
            yield from _changed_keys(nested_operation, depth + 1)


def _key_text(key: bytes) -> str:
    return printable(key.decode(errors="backslashreplace"))
