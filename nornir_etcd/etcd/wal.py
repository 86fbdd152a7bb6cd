"""Finds the member and cluster that a data directory belongs to, in the metadata record of a WAL file.

Layout (etcd server/storage/wal: encoder.go, decoder.go, walpb/record.proto): each frame has a little-endian 64-bit
length field, a walpb.Record and up to 7 bytes of padding. The low 56 bits of the length field are the record's length.
If its top bit is set, the low 3 bits of its top byte are the padding's length. Every WAL file begins with a CRC record
and a metadata record.
"""

from functools import cache
from pathlib import Path
from typing import Any, Final, NamedTuple

WAL_SEGMENT_BYTES: Final = 64 * 2**20
"""The size of a WAL segment, which etcd allocates at once (SegmentSizeBytes,
https://github.com/etcd-io/etcd/blob/v3.5.16/server/storage/wal/wal.go). A member needs space for several segments to
start (etcd_free_data_bytes). A running member only needs space for the next segment.
"""
HEAD_BYTES: Final = 1024
"""Bytes to read from the beginning of a WAL file. The CRC and metadata records together take only about 60."""
LENGTH_FIELD_BYTES: Final = 8
METADATA, ENTRY, STATE, CRC, SNAPSHOT = range(1, 6)
"""The types of WAL records (server/storage/wal/wal.go)."""


class Frame(NamedTuple):
    """Positions in a WAL file: where a record begins and ends, and where the next frame begins."""

    start: int
    stop: int
    following: int


@cache
def wal_message(name: str) -> Any:
    """Return the class of a message in wal.txtpb."""
    from nornir_etcd.etcd.protobuf import message_class  # noqa: PLC0415 - 40 ms of CPU, only needed if a host has data

    return message_class(Path(__file__).with_name("wal.txtpb"), name)


def frame_at(wal: bytes, position: int) -> Frame | None:
    """Return the frame at a position, even if it extends beyond `wal`; None if only preallocated zeros follow."""
    start = position + LENGTH_FIELD_BYTES
    field = int.from_bytes(wal[position:start], "little")
    stop = start + (field & ((1 << 56) - 1))
    return Frame(start, stop, stop + ((field >> 56) & 0x7 if field >> 63 else 0)) if field else None


def member_and_cluster_id(wal_head: bytes) -> tuple[int, int]:
    """Return the IDs of the member and of the cluster that a WAL file belongs to.

    Args:
        wal_head: the beginning of a `*.wal` file: HEAD_BYTES, or the whole file if it is shorter.

    Returns:
        Node ID and cluster ID, as unsigned 64-bit numbers like in etcd's member list.

    Raises:
        ValueError: this is not a WAL file, or too short.
    """
    checksum, position = _read_record(wal_head, 0)
    if checksum.type != CRC:
        raise ValueError(f"not a WAL file: its first record is of type {checksum.type}, not a checksum")
    record, _ = _read_record(wal_head, position)
    if record.type != METADATA:
        raise ValueError(f"not a WAL file of etcd: its second record is of type {record.type}, not metadata")
    metadata = _parse("Metadata", record.data)
    if not metadata.NodeID or not metadata.ClusterID:
        raise ValueError("not a WAL file of etcd: its metadata name no member and cluster")
    return metadata.NodeID, metadata.ClusterID


def _read_record(wal: bytes, position: int) -> tuple[Any, int]:
    """Return the record at a position, and where the next frame begins."""
    length = len(wal) - position
    if length < LENGTH_FIELD_BYTES:
        raise ValueError(f"WAL file cut short: {length} bytes where a record begins")
    frame = frame_at(wal, position)
    if frame is None or frame.start == frame.stop:
        raise ValueError("WAL file ends before its metadata")
    if frame.following > len(wal):
        size = frame.stop - frame.start
        raise ValueError(f"WAL file cut short, or none: a record of {size} bytes in {length - LENGTH_FIELD_BYTES}")
    return _parse("Record", wal[frame.start : frame.stop]), frame.following


def _parse(name: str, content: bytes) -> Any:
    from google.protobuf.message import DecodeError  # noqa: PLC0415 - see wal_message

    try:
        return wal_message(name).FromString(content)
    except DecodeError as error:
        raise ValueError("not a WAL record: expected a protobuf message") from error
