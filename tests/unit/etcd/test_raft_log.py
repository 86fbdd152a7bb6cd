"""How far a raft log reaches, and what lies beyond its commit index. Files of real etcds are read in tests/contract."""

from __future__ import annotations

from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from nornir_etcd.etcd.raft_log import RaftLog, decode_write, read_raft_log
from tests.mentions import Mentions
from tests.unit.etcd.wal_files import Wal, put


def keys(log: RaftLog) -> list[str]:
    return [str(one) for entry in log.uncommitted if entry.write for one in entry.write.keys]


def test_entries_beyond_the_commit_index_are_listed_and_values_are_never_shown() -> None:
    wal = Wal().entry(2, 1).entry(2, 2, put(b"/a")).commit(2, 2).entry(2, 3, put(b"/b", b"secret")).entry(2, 4, kind=1)
    found = wal.read()
    assert (found.node_id, found.cluster_id, found.rank, found.commit, found.written) == (7, 9, (2, 4), 2, 2)
    assert [(entry.index, entry.term) for entry in found.uncommitted] == [(3, 2), (4, 2)]
    assert keys(found) == ["/b"]
    assert found.complete
    assert "secret" not in repr(found)
    assert "put /b (" in repr(found)


def test_entries_that_a_later_leader_replaced_are_gone() -> None:
    wal = Wal().entry(2, 1).commit(2, 1)
    for index in (2, 3, 4):
        wal.entry(2, index, put(b"/old/%d" % index))
    found = wal.entry(3, 3, put(b"/new/3")).read()
    assert found.rank == (3, 3)
    assert keys(found) == ["/old/2", "/new/3"]


def test_a_snapshot_of_the_leader_replaces_the_log_and_an_own_one_does_not() -> None:
    wal = Wal().entry(2, 1).entry(2, 2, put(b"/a")).commit(2, 1)
    assert wal.snapshot(2, 1).read().rank == (2, 2)
    found = wal.snapshot(3, 90).commit(3, 90).read()
    assert (found.rank, found.uncommitted, found.complete) == ((3, 90), (), True)


def test_the_file_before_is_needed_while_it_may_have_entries_that_the_database_lacks() -> None:
    wal = Wal().entry(2, 1).commit(2, 1).entry(2, 2, put(b"/a")).cut().commit(2, 1)
    assert not wal.read(last=1).complete
    wal.entry(2, 3, put(b"/b"))
    assert not wal.read(last=1).complete
    assert wal.read().complete
    assert keys(wal.read()) == ["/a", "/b"]
    assert not wal.read(last=1, applied=(2, 1)).complete
    assert wal.read(last=1, applied=(2, 2)).complete


@pytest.mark.parametrize("size", [1, 600, 5000])
def test_a_torn_last_record_ends_the_log_and_is_no_damage(size: int) -> None:
    wal = Wal().entry(2, 1).commit(2, 1).entry(2, 2, put(b"/a"))
    whole = len(wal.files[0])
    wal.entry(2, 3, put(b"/b", b"x" * size))
    for stop in range(whole, len(wal.files[0]) - 8, 97):
        found = read_raft_log([bytes(wal.files[0][:stop])])
        assert (found.rank, found.damage) == ((2, 2), "")
    if size == 5000:  # a sector that was never written, after others that were
        torn = wal.files[0][: whole + 1024] + bytes(len(wal.files[0]) - whole - 1024)
        assert (read_raft_log([bytes(torn)]).rank, read_raft_log([bytes(torn)]).damage) == ((2, 2), "")


@given(st.data())
def test_a_flipped_bit_beyond_the_commit_index_is_found(data: st.DataObject) -> None:
    wal = Wal().entry(2, 1).commit(2, 1)
    start = len(wal.files[0])
    wal.entry(2, 2, put(b"/a", b"x" * 40)).entry(2, 3, put(b"/b", b"y" * 40))
    expected = wal.read(applied=(2, 1))
    file = bytearray(wal.files[0])
    position = data.draw(st.integers(start, len(file) - 1))
    file[position] ^= 1 << data.draw(st.integers(0, 7))
    found = read_raft_log([bytes(file)], (2, 1))
    assert found == expected or found.index < expected.index or not found.complete
    assert set(found.uncommitted) <= set(expected.uncommitted)


def test_what_the_database_has_was_committed_though_the_log_does_not_record_it() -> None:
    """etcd does not flush a commit index that rises alone. So it is older than the database after a kill."""
    wal = Wal().entry(2, 1).entry(2, 2, put(b"/a")).commit(2, 1).entry(2, 3, put(b"/b")).entry(2, 4, put(b"/c"))
    assert keys(wal.read()) == ["/a", "/b", "/c"]
    found = wal.read(applied=(2, 3))
    assert (found.commit, keys(found), found.rank) == (3, ["/c"], (2, 4))
    assert (found.written, wal.commit(2, 4).read(applied=(2, 3)).written) == (0, 4)  # what is to be replayed


def test_damage_far_before_the_end_of_a_file_is_found() -> None:
    wal = Wal().entry(2, 1, put(b"/first"))
    for index in range(2, 12):
        wal.entry(2, index, put(b"/large", bytes(1024 * 1024)))
    wal.files[0][wal.files[0].index(b"/first")] ^= 1
    assert "a wrong checksum" in wal.read().damage


@pytest.mark.parametrize("position", ["committed", "last", "file"])
def test_of_a_damaged_log_the_database_is_left_and_what_it_lacks_is_listed(position: str) -> None:
    wal = Wal().entry(2, 1, put(b"/first")).entry(2, 2, put(b"/a")).entry(2, 3, put(b"/b")).commit(2, 3).cut()
    wal.entry(2, 4, put(b"/c", b"x" * 600)).commit(2, 4)
    last = {"committed": 0, "last": 1, "file": 1}[position]
    at = {"committed": wal.files[0].index(b"/first"), "last": wal.files[1].index(b"x"), "file": 0}[position]
    wal.files[last][at] ^= 1
    found = wal.read(applied=(2, 2))
    assert found.damage
    assert (found.rank, found.commit, found.written) == ((2, 2), 2, 0)
    assert keys(found) == (["/b", "/c"] if position == "committed" else ["/b"])


def test_a_log_that_ends_before_its_database_is_damaged() -> None:
    """etcd starts with it, but writes time out until the log has reached the database: seen with 3.4.23 and 3.5.30."""
    found = Wal().entry(2, 1).entry(2, 2, put(b"/a")).commit(2, 2).read(applied=(3, 40))
    assert (found.rank, found.damage) == ((3, 40), Mentions("index 2", "database", "40"))


@given(st.binary(max_size=300), st.integers(0, 200))
def test_any_bytes_are_read_or_refused(tail: bytes, cut: int) -> None:
    wal = Wal().entry(2, 1).commit(2, 1).entry(2, 2, put(b"/a"))
    try:
        assert read_raft_log([bytes(wal.files[0][:cut]) + tail]).index <= 2**64
    except ValueError as error:
        assert "WAL" in str(error)  # noqa: PT017 - either is right


@given(st.binary(max_size=100))
def test_any_entry_is_decoded_or_is_no_write(data: bytes) -> None:
    found: Any = decode_write(data)
    assert found is None or found.kind in {"put", "delete", "txn", "other"}


def test_a_request_of_the_v2_api_is_no_write() -> None:
    """etcd 3.4 and 3.5 publish a member's attributes so. Its fields 2 to 4 are text."""
    texts = ((2, b"PUT"), (3, b"/0/members/8e9e05c52164694d/attributes"), (4, b'{"name":"a"}'))
    request = b"\x08\x05" + b"".join(bytes([number << 3 | 2, len(text)]) + text for number, text in texts)
    assert decode_write(request) is None
