"""Whose data a WAL file holds. Files that etcd itself wrote are read in tests/contract."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from nornir_etcd.etcd.wal import HEAD_BYTES, member_and_cluster_id
from tests.unit.etcd.wal_files import frame, record, wal

ids = st.integers(1, 2**64 - 1)


METADATA_END = len(wal(2**63, 2**64 - 1)) - len(frame(record(5, b"\x08\x00")))


@given(ids, ids)
def test_the_ids_of_the_metadata_record_are_found(node_id: int, cluster_id: int) -> None:
    head = wal(node_id, cluster_id)
    assert len(head) < HEAD_BYTES
    assert member_and_cluster_id(head + bytes(HEAD_BYTES)) == (node_id, cluster_id)


@given(st.integers(0, 200))
def test_a_file_cut_short_is_refused_and_never_misread(length: int) -> None:
    head = wal(2**63, 2**64 - 1)[:length]
    try:
        found = member_and_cluster_id(head)
    except ValueError:
        assert length < METADATA_END
    else:
        assert length >= METADATA_END
        assert found == (2**63, 2**64 - 1)


@pytest.mark.parametrize(
    ("head", "reason"),
    [
        (b"", "cut short: 0 bytes"),
        (bytes(1024), "ends before its metadata"),
        (b"SQLite format 3\x00" * 64, "cut short, or none"),
        (frame(record(1, b"\x08\x01\x10\x01")), "first record.*type 1"),
        (frame(record(4)), "cut short: 0 bytes"),
        (frame(record(4)) + bytes(64), "ends before its metadata"),
        (frame(record(4)) + frame(record(5, b"")), "second record.*type 5"),
        (frame(record(4)) + frame(record(1)), "name no member and cluster"),
        (frame(record(4)) + frame(record(1, b"")), "name no member and cluster"),
        (frame(record(4)) + frame(record(1, b"\x08\x00\x10\x07")), "name no member and cluster"),
        (frame(record(4)) + frame(record(1, b"\x0a\x01x\x10\x07")), "name no member and cluster"),
        (frame(record(4)) + frame(record(1, b"\x08" + b"\xff" * 12)), "expected a protobuf message"),
        (frame(record(4)) + frame(record(1, b"\x0b")), "expected a protobuf message"),
        (frame(record(4)) + frame(record(1, b"\x1a\x7f")), "expected a protobuf message"),
    ],
)
def test_what_is_no_wal_file_is_refused_with_the_reason(head: bytes, reason: str) -> None:
    with pytest.raises(ValueError, match=reason):
        member_and_cluster_id(head)


@given(st.binary(max_size=2 * HEAD_BYTES))
def test_arbitrary_bytes_are_refused_and_nothing_else_happens(head: bytes) -> None:
    with pytest.raises(ValueError, match="WAL"):
        member_and_cluster_id(head)


@given(st.binary(max_size=64), st.binary(max_size=128))
def test_arbitrary_records_are_refused_or_read_and_nothing_else_happens(first: bytes, second: bytes) -> None:
    head = frame(record(4)) + frame(record(1, first)) + second
    try:
        node_id, cluster_id = member_and_cluster_id(head)
    except ValueError:
        return
    assert 0 < node_id < 2**64
    assert 0 < cluster_id < 2**64
