"""These helpers build etcd's WAL files and the records in them."""

from __future__ import annotations

import crc32c

from nornir_etcd.etcd.answers import MemberInfo
from nornir_etcd.etcd.membership import current_members
from nornir_etcd.etcd.raft_log import RaftLog, read_raft_log
from nornir_etcd.etcd.wal import wal_message

METADATA, ENTRY, STATE, CRC, SNAPSHOT = range(1, 6)
LISTED = [
    MemberInfo(number, name, (f"https://{name}:2380",), (), is_learner=False)
    for number, name in enumerate(("voter", "learner", "added", "voter", "former"), start=1)
]


def frame(record: bytes) -> bytes:
    """Return a record as etcd's encoder frames it: length, record, padding to 8 bytes."""
    padding = -len(record) % 8
    length = len(record) | ((0x80 | padding) << 56 if padding else 0)
    return length.to_bytes(8, "little") + record + bytes(padding)


class Wal:
    """Writes WAL files as etcd does."""

    def __init__(self) -> None:
        self.files: list[bytearray] = []
        self.crc = 0
        self.cut()

    def cut(self) -> Wal:
        """Begin another file."""
        self.files.append(bytearray())
        self.files[-1] += frame(wal_message("Record")(type=CRC, crc=self.crc).SerializeToString())
        return self.add(METADATA, b"\x08\x07\x10\x09")

    def add(self, kind: int, data: bytes) -> Wal:
        self.crc = crc32c.crc32c(data, self.crc)
        self.files[-1] += frame(wal_message("Record")(type=kind, crc=self.crc, data=data).SerializeToString())
        return self

    def entry(self, term: int, index: int, data: bytes = b"", kind: int = 0) -> Wal:
        return self.add(ENTRY, wal_message("Entry")(type=kind, term=term, index=index, data=data).SerializeToString())

    def commit(self, term: int, index: int) -> Wal:
        return self.add(STATE, wal_message("HardState")(term=term, vote=7, commit=index).SerializeToString())

    def snapshot(self, term: int, index: int) -> Wal:
        return self.add(SNAPSHOT, wal_message("Snapshot")(term=term, index=index).SerializeToString())

    def read(self, last: int = 0, applied: tuple[int, int] = (0, 0)) -> RaftLog:
        return read_raft_log([bytes(one) for one in self.files[-last:]], applied)


def put(key: bytes, value: bytes = b"value") -> bytes:
    request = wal_message("PutRequest")(key=key, value=value).SerializeToString()
    return bytes(wal_message("InternalRaftRequest")(put=request).SerializeToString())


def varint(number: int) -> bytes:
    out = bytearray()
    while number > 0x7F:
        out.append(number & 0x7F | 0x80)
        number >>= 7
    return bytes([*out, number])


def record(kind: int, data: bytes | None = None, crc: int = 0) -> bytes:
    body = b"\x08" + varint(kind) + b"\x10" + varint(crc)
    return body if data is None else body + b"\x1a" + varint(len(data)) + data


def wal(node_id: int, cluster_id: int) -> bytes:
    metadata = b"\x08" + varint(node_id) + b"\x10" + varint(cluster_id)
    return frame(record(4)) + frame(record(1, metadata, crc=123456789)) + frame(record(5, b"\x08\x00"))


def snapshot_of(*voters: int) -> bytes:
    metadata = {"index": 5, "conf_state": {"voters": voters, "learners": [2]}}
    data = wal_message("RaftSnapshot")(metadata=metadata).SerializeToString()
    return wal_message("SnapshotFile")(crc=crc32c.crc32c(data), data=data).SerializeToString()


def log_of(*indexes: int) -> bytes:
    log = Wal()
    for index in indexes:
        log.entry(2, index, wal_message("ConfChange")(node_id=3).SerializeToString(), kind=1)
    return bytes(log.files[0])


def names(snapshot: bytes, *files: bytes) -> list[str]:
    return [member.name for member in current_members(LISTED, 7, snapshot, lambda _: files)]


SNAPSHOT_FILE = snapshot_of(1)
