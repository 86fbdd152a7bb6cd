"""Reads the raft log in a member's WAL: how far it reaches, and which writes lie beyond the commit index.

The rules are those of ReadAll and decodeRecord in etcd's server/storage/wal (wal.go, decoder.go). Each record has the
CRC-32C of all data up to it, across files.

The commit index in the log may be older than the member's database: etcd does not flush it if it rises alone (MustSync
in raft, Save in wal.go). What the database has was committed.
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Any, Literal, NamedTuple

import google_crc32c
from google.protobuf.message import DecodeError

from nornir_etcd.etcd.wal import (
    CRC,
    ENTRY,
    LENGTH_FIELD,
    METADATA,
    SNAPSHOT,
    STATE,
    Frame,
    frame_at,
    identify,
    wal_message,
)
from nornir_etcd.util.escape import printable

_DAMAGE = 0  # no type of etcd's
_CONTENT = {ENTRY: "Entry", STATE: "HardState", SNAPSHOT: "Snapshot"}
_SECTOR = 512
_MOST_NESTED = 100
"""Transactions inside each other. Clients use two or three, and each level copies all that is in it."""


WriteKind = Literal["put", "delete", "txn", "other"]


class KeyRange(NamedTuple):
    """A key, or all keys from `key` up to `end`."""

    key: bytes
    end: bytes = b""

    def __str__(self) -> str:
        """Return it as it can be shown: keys of Kubernetes are text, others may be not."""
        return f"{_key_text(self.key)} to {_key_text(self.end)}" if self.end else _key_text(self.key)


class Write(NamedTuple):
    """A request that changes keys or leases. Its values are secret: `repr` shows none.

    Attributes:
        kind: other: a lease, a compaction or an alarm, which cannot be made again.
        keys: the keys that it may change.
        size: its size in bytes.
        operation: the request as an etcdserverpb.RequestOp, to make it again; empty for `other`.
    """

    kind: WriteKind
    keys: tuple[KeyRange, ...]
    size: int
    operation: bytes = b""

    def __repr__(self) -> str:
        """Return it without the values."""
        return f"Write({self})"

    def __str__(self) -> str:
        """Return a short description without the values."""
        return f"{self.kind} {', '.join(map(str, self.keys)) or '(no key)'} ({self.size} bytes)"


@dataclass(frozen=True)  # a NamedTuple has a method `index`
class LogEntry:
    """An entry of the raft log that is not known to be committed."""

    index: int
    term: int
    write: Write | None  # None: it changes no key, such as a new leader's first entry


Entry = LogEntry
"""Its earlier name."""


@dataclass(frozen=True)
class RaftLog:
    """The raft log of one member, from the files that were read.

    If it is damaged, only the database can be used. Then `term`, `index` and `commit` are those of its last entry.

    Attributes:
        node_id: ID of the member.
        cluster_id: ID of its cluster.
        term: term of the last entry.
        index: index of the last entry.
        commit: the last index that is known to be committed, from the log or the database.
        written: index of the last committed change of a key or a lease in these files. The database may lack it.
        uncommitted: the readable entries beyond `commit`. A leader may have acknowledged them.
        complete: whether these files have all that the database lacks. If not, the file before them is needed too.
        damage: why the log cannot be replayed; empty if it can.
    """

    node_id: int
    cluster_id: int
    term: int
    index: int
    commit: int
    written: int
    uncommitted: tuple[LogEntry, ...]
    complete: bool
    damage: str = ""

    @property
    def rank(self) -> tuple[int, int]:
        """Which log is newer: the one with the higher last term, then with the higher index (isUpToDate in raft)."""
        return self.term, self.index


def read_raft_log(files: Sequence[bytes], applied: tuple[int, int] = (0, 0)) -> RaftLog:
    """Read the last files of a WAL.

    Args:
        files: their content, the oldest first. The preallocated zeros at the end may be missing.
        applied: term and index of the last entry in the member's database (`database.last_applied_entry`).

    Raises:
        ValueError: the first of these files is no WAL file of etcd.
    """
    node_id, cluster_id = identify(files[0])
    entries: list[tuple[Any, Write | None]] = []  # those that the database lacks
    commit = applied[1]
    first = 0
    last = (0, 0)
    received = 0
    damage = ""
    for kind, content in _read_records(files):
        if kind == _DAMAGE:
            damage = damage or content
        elif kind == ENTRY:
            # A later leader has replaced this entry and all after it.
            while entries and entries[-1][0].index >= content.index:
                entries.pop()
            if content.index > applied[1]:  # entries of other types change the membership
                entries.append((content, decode_write(content.data) if content.type == 0 else None))
            first = first if first and (damage or content.index <= last[1] + 1) else content.index
            last = (content.term, content.index)
        elif kind == STATE:
            commit = max(commit, content.commit)
        elif kind == SNAPSHOT and content.index > last[1]:
            # One that the leader has sent replaces the log. One of the member itself is older than its last entry.
            entries = []
            last = (content.term, content.index)
            received = content.index
            first = content.index + 1
    if last[1] < applied[1]:  # etcd starts, and applies no write until it is there
        damage = damage or f"it ends at index {last[1]}, the database at {applied[1]}"
    if damage:
        commit = applied[1]
        last = (applied[0] or last[0], applied[1])  # etcd 3.4 does not save the term
    written = max([received, *(entry.index for entry, write in entries if write and entry.index <= commit)])
    uncommitted = tuple(LogEntry(entry.index, entry.term, write) for entry, write in entries if entry.index > commit)
    complete = 0 < first <= max(applied[1], received) + 1
    return RaftLog(node_id, cluster_id, *last, commit, written, uncommitted, complete, damage)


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
    """Yield type and content of all records that can be read, and where others are damaged.

    etcd cuts off the end of the last file if its last write was interrupted, which is no damage.
    """
    checksum = 0
    for number, wal in enumerate(files, start=1):
        is_last = number == len(files)
        position = 0
        while position + LENGTH_FIELD <= len(wal) and (frame := frame_at(wal, position)):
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
    if record.type != CRC and record.crc != google_crc32c.extend(previous_checksum, record.data):
        raise ValueError("a wrong checksum")
    if not METADATA <= record.type <= SNAPSHOT:  # "unexpected block type" in ReadAll
        raise ValueError(f"the unknown type {record.type}")
    return wal_message(_CONTENT[record.type]).FromString(record.data) if record.type in _CONTENT else None


def _is_torn(wal: bytes, frame: Frame) -> bool:
    """Whether a whole sector of a record is zero, so that it was never written (isTornEntry in decoder.go)."""
    boundaries = range(frame.start // _SECTOR * _SECTOR, frame.following, _SECTOR)
    sectors = (wal[max(boundary, frame.start) : min(boundary + _SECTOR, frame.following)] for boundary in boundaries)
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
        if request.put:
            return _describe_write("put", operation(request_put=request.put))
        if request.delete_range:
            return _describe_write("delete", operation(request_delete_range=request.delete_range))
        if request.txn:
            return _describe_write("txn", operation(request_txn=request.txn))
    except DecodeError:
        return None
    is_write = request.lease_grant or request.lease_revoke or request.compaction or request.alarm
    return Write("other", (), len(data)) if is_write else None


def _describe_write(kind: WriteKind, operation: Any) -> Write | None:
    """Return a write; None for a transaction that only reads."""
    try:
        keys = tuple(dict.fromkeys(_changed_keys(operation)))
    except RecursionError:  # it may change keys, but they are not known
        return Write("other", (), operation.ByteSize())
    return Write(kind, keys, operation.ByteSize(), operation.SerializeToString()) if keys else None


def _changed_keys(operation: Any, depth: int = 0) -> Iterator[KeyRange]:
    """Yield the keys that an operation may change, on either branch of a transaction."""
    if depth > _MOST_NESTED:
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
