"""The WALs that real etcds write: how far they reach, and what lies beyond the commit index."""

from __future__ import annotations

import signal
from contextlib import ExitStack, closing
from typing import TYPE_CHECKING, Any

import pytest

from nornir_etcd.etcd import database
from nornir_etcd.etcd.raft_log import RaftLog, read_raft_log
from nornir_etcd.etcd.wal import wal_message
from nornir_etcd.etcd_client.rpc import member_status
from nornir_etcd.lab.machine import attempts
from tests.contract.etcd_cluster import EtcdCluster, suspend
from tests.contract.releases import RELEASES, programs

if TYPE_CHECKING:
    from pathlib import Path

pytestmark = pytest.mark.contract

TXN = wal_message("TxnRequest")(
    success=[
        wal_message("RequestOp")(request_put=wal_message("PutRequest")(key=b"/k/1", value=b"new").SerializeToString()),
        wal_message("RequestOp")(
            request_delete_range=wal_message("DeleteRangeRequest")(key=b"/k/2").SerializeToString()
        ),
    ]
)
WRITES = {
    "put /lost/1 ": ("Put", wal_message("PutRequest")(key=b"/lost/1", value=b"a value")),
    "delete /k/3 ": ("DeleteRange", wal_message("DeleteRangeRequest")(key=b"/k/3")),
    "delete /k/ to /k0 ": ("DeleteRange", wal_message("DeleteRangeRequest")(key=b"/k/", range_end=b"/k0")),
    "txn /k/1, /k/2 ": ("Txn", TXN),
}
"""How a write is shown, and the request."""


def begun(client: Any, method: str, request: Any, timeout: float = 1) -> Any:
    """Send a request, and return its future."""
    call = client.channel.unary_unary(f"/etcdserverpb.KV/{method}", bytes, bytes)
    return call.future(request.SerializeToString(), timeout=timeout)


def applied(data: Path) -> tuple[int, int]:
    with (data / "member/snap/db").open("rb") as file:
        return database.last_applied_entry(database.file_reader(file))


def log_of(data: Path) -> RaftLog:
    return read_raft_log([path.read_bytes() for path in sorted((data / "member/wal").glob("*.wal"))], applied(data))


@pytest.mark.parametrize("release", RELEASES)
def test_a_write_in_the_database_of_a_killed_member_was_committed(release: str, tmp_path: Path) -> None:
    """The log does not say so: etcd had no reason to flush its last commit index."""
    cluster = EtcdCluster(tmp_path, 3)
    for node in cluster.nodes:
        node.binary = programs(release, tmp_path) / "etcd"
    with cluster:
        cluster.wait_healthy()
        with closing(cluster.open(cluster.nodes[0])) as plugin:
            begun(plugin.connection, "Put", *WRITES["put /lost/1 "][1:], 10).result()
            index = member_status(plugin.connection, timeout=5).raft_index
            for node in cluster.nodes:  # after 100 ms
                assert any(applied(tmp_path / node.name)[1] == index for _ in attempts(10))
        for node in cluster.nodes:
            node.stop(signal.SIGKILL)
    for node in cluster.nodes:
        found = log_of(tmp_path / node.name)
        assert (found.commit, found.index, found.uncommitted) == (index, index, ())


@pytest.mark.parametrize("damage", ["scrambled", "truncated"])
def test_of_a_damaged_log_the_database_is_left(damage: str, tmp_path: Path) -> None:
    with EtcdCluster(tmp_path) as cluster:
        cluster.wait_healthy()
        with closing(cluster.open(cluster.nodes[0])) as plugin:
            for number in range(50):
                begun(
                    plugin.connection, "Put", wal_message("PutRequest")(key=b"/%d" % number, value=b"x" * 500), 10
                ).result()
        cluster.nodes[0].stop()
    data = tmp_path / cluster.nodes[0].name
    (wal,) = (data / "member/wal").glob("*.wal")
    content = wal.read_bytes()
    middle = content.index(b"/25")
    wal.write_bytes(content[:middle] + (b"?" * 9000 + content[middle + 9000 :] if damage == "scrambled" else b""))
    found = log_of(data)
    assert found.damage
    assert found.index == applied(data)[1]


@pytest.mark.parametrize("release", RELEASES)
def test_writes_that_no_other_member_has_lie_beyond_the_commit_index(release: str, tmp_path: Path) -> None:
    cluster = EtcdCluster(tmp_path, 3)
    for node in cluster.nodes:
        node.binary = programs(release, tmp_path) / "etcd"
    with cluster, ExitStack() as opened:
        cluster.wait_healthy()
        plugins = [cluster.open(node) for node in cluster.nodes]
        for plugin in plugins:
            opened.callback(plugin.close)
        for number in range(5):
            begun(
                plugins[0].connection, "Put", wal_message("PutRequest")(key=b"/k/%d" % number, value=b"old"), 10
            ).result()
        known = [member_status(plugin.connection, timeout=5) for plugin in plugins]
        first = next(number for number, one in enumerate(known) if one.leader == one.member_id)
        leader = cluster.nodes[first]
        others = [*cluster.nodes[:first], *cluster.nodes[first + 1 :]]
        for node in others:
            assert node.process is not None
            suspend(node.process)
        # At once: without answers, the leader steps down after the election timeout.
        running = [begun(plugins[first].connection, *one) for one in WRITES.values()]
        assert all(one.exception() for one in running)  # none is acknowledged
        for node in cluster.nodes:
            node.stop(signal.SIGKILL)
    found = log_of(tmp_path / leader.name)
    behind = [log_of(tmp_path / node.name) for node in others]
    shown = sorted(str(entry.write) for entry in found.uncommitted if entry.write)
    assert [any(one.startswith(name) for one in shown) for name in WRITES] == [True] * len(WRITES)
    assert found.index == found.commit + len(found.uncommitted)
    assert (found.damage, found.complete) == ("", True)
    assert found.rank > max(one.rank for one in behind)
    assert {one.cluster_id for one in behind} == {found.cluster_id}
    _, has = applied(tmp_path / leader.name)
    assert 0 < has <= found.commit  # what it has applied since is only in its log
    assert found.written in {0, found.commit}  # 0: its database has all
    assert found.commit >= max(one.commit for one in behind)
