"""A member in a database is only dropped if raft's files prove that it belongs to a former cluster."""

import pytest

from nornir_etcd.etcd.membership import current_members
from tests.unit.etcd.wal_files import LISTED, SNAPSHOT_FILE, log_of, names, snapshot_of


def test_members_are_those_of_the_snapshot_and_those_added_since() -> None:
    assert names(SNAPSHOT_FILE, log_of(4, 5, 6), log_of(7)) == ["voter", "learner", "added"]


def test_the_log_is_not_read_if_the_snapshot_has_all_members() -> None:
    assert current_members(LISTED[:2], 7, SNAPSHOT_FILE, lambda _: pytest.fail("it was read")) == tuple(LISTED[:2])


@pytest.mark.parametrize(
    ("snapshot", "log"),
    [
        pytest.param(b"", log_of(6, 7), id="no snapshot"),
        pytest.param(SNAPSHOT_FILE[:-1] + b"\6", log_of(6, 7), id="damaged snapshot"),
        pytest.param(snapshot_of(9), log_of(6, 7), id="never started"),
        pytest.param(SNAPSHOT_FILE, log_of(7), id="gap"),
        pytest.param(SNAPSHOT_FILE, log_of(6), id="short log"),
        pytest.param(SNAPSHOT_FILE, log_of(6, 7).replace(b"\x18\3", b"\x18\4"), id="damaged log"),
    ],
)
def test_without_proof_each_peer_url_counts_once(snapshot: bytes, log: bytes) -> None:
    assert names(snapshot, log) == ["voter", "learner", "added", "former"]
