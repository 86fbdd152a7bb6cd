"""Single values of a database file. Files that etcd itself wrote are read in tests/contract."""

from __future__ import annotations

import struct

import pytest
from hypothesis import given
from hypothesis import strategies as st

from nornir_etcd.etcd.database import BIG_ENDIAN, LITTLE_ENDIAN, BoltLayout, Meta, _fnv, last_applied_entry, read_meta


@given(st.binary(max_size=500))
def test_what_is_no_database_is_refused(data: bytes) -> None:
    with pytest.raises(ValueError, match="no valid meta page"):
        last_applied_entry(lambda start, size: data[start : start + size])


@pytest.mark.parametrize("layout", [LITTLE_ENDIAN, BIG_ENDIAN])
def test_the_later_of_both_meta_pages_holds_in_either_byte_order(layout: BoltLayout) -> None:
    content = b""
    for pages, transaction in ((5, 7), (6, 8)):
        meta = layout.meta.pack(0xED0CDAED, 2, 4096, 0, 3, 0, 2, pages, transaction, 0)[:-8]
        checksum = struct.pack(">Q" if layout.is_big_endian else "<Q", _fnv(meta))
        content += (bytes(16) + meta + checksum).ljust(4096, b"\0")
    assert read_meta(lambda start, size: content[start : start + size]) == Meta(layout, 4096, 3, 6)
