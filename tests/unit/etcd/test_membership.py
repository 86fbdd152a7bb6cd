"""A member in a database is only dropped if raft's files prove that it belongs to a former cluster."""

import google_crc32c
import pytest

from nornir_etcd.etcd.answers import MemberInfo
from nornir_etcd.etcd.membership import current_members
from nornir_etcd.etcd.wal import wal_message
from tests.unit.etcd.test_raft_log import Wal

LISTED = [
    MemberInfo(number, name, (f"https://{name}:2380",), (), is_learner=False)
    for number, name in enumerate(("voter", "learner", "added", "voter", "former"), start=1)
]


def snapshot_of(*voters: int) -> bytes:
    metadata = {"index": 5, "conf_state": {"voters": voters, "learners": [2]}}
    data = wal_message("RaftSnapshot")(metadata=metadata).SerializeToString()
    return wal_message("SnapshotFile")(crc=google_crc32c.value(data), data=data).SerializeToString()


def log_of(*indexes: int) -> bytes:
    log = Wal()
    for index in indexes:
        log.entry(2, index, wal_message("ConfChange")(node_id=3).SerializeToString(), kind=1)
    return bytes(log.files[0])


def names(snapshot: bytes, *files: bytes) -> list[str]:
    return [member.name for member in current_members(LISTED, 7, snapshot, lambda _: files)]


SNAPSHOT = snapshot_of(1)


def test_members_are_those_of_the_snapshot_and_those_added_since() -> None:
    assert names(SNAPSHOT, log_of(4, 5, 6), log_of(7)) == ["voter", "learner", "added"]


def test_the_log_is_not_read_if_the_snapshot_has_all_members() -> None:
    assert current_members(LISTED[:2], 7, SNAPSHOT, lambda _: pytest.fail("it was read")) == tuple(LISTED[:2])


@pytest.mark.parametrize(
    ("snapshot", "log"),
    [
        pytest.param(b"", log_of(6, 7), id="no snapshot"),
        pytest.param(SNAPSHOT[:-1] + b"\6", log_of(6, 7), id="damaged snapshot"),
        pytest.param(snapshot_of(9), log_of(6, 7), id="never started"),
        pytest.param(SNAPSHOT, log_of(7), id="gap"),
        pytest.param(SNAPSHOT, log_of(6), id="short log"),
        pytest.param(SNAPSHOT, log_of(6, 7).replace(b"\x18\3", b"\x18\4"), id="damaged log"),
    ],
)
def test_without_proof_each_peer_url_counts_once(snapshot: bytes, log: bytes) -> None:
    assert names(snapshot, log) == ["voter", "learner", "added", "former"]
