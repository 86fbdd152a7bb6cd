"""Writes that a lost cluster had not committed, made again in a real etcd."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from nornir_etcd.etcd.wal import wal_message
from nornir_etcd.etcd_client.rpc import call_etcd, member_status
from nornir_etcd.etcd_client.write_again import repeat_writes
from tests.contract import clients
from tests.contract.etcd_cluster import EtcdCluster
from tests.contract.lost_writes import delete, put, request

if TYPE_CHECKING:
    from pathlib import Path

pytestmark = pytest.mark.contract


def test_writes_are_made_again_in_order_unless_somebody_has_changed_the_key(tmp_path: Path) -> None:
    with EtcdCluster(tmp_path) as cluster:
        cluster.wait_healthy()
        plugin = cluster.open(cluster.nodes[0])
        client = plugin.connection

        def value(key: bytes) -> list[bytes]:
            return [one.value for one in call_etcd(client, "KV/Range", 5, key=key).kvs]

        def change(key: bytes, value: bytes) -> None:
            call_etcd(client, "KV/Txn", 5, success=[{"request_put": {"key": key, "value": value}}])

        for key in (b"a", b"b", b"gone", b"dir/1", b"dir/2"):
            change(key, b"old")
        since = member_status(client, timeout=5).revision
        change(b"b", b"newer")
        change(b"dir/2", b"newer")
        operation = wal_message("RequestOp")(
            request_put=wal_message("PutRequest")(key=b"t", value=b"1").SerializeToString()
        )
        txn = wal_message("TxnRequest")(success=[operation]).SerializeToString()
        lease = wal_message("PutRequest")(key=b"l", value=b"1").SerializeToString() + b"\x18\x05"  # lease 5
        writes = [
            put(b"a", b"1"), put(b"b", b"1"), put(b"a", b"2"), delete(b"gone"), delete(b"dir/", b"dir0"),
            request(txn=txn), request(put=lease), request(lease_revoke=b"\x08\x05"),
        ]  # fmt: skip
        reasons = [one.reason for one in repeat_writes(client, writes, since=since, timeout=5)]
        assert [bool(reason) for reason in reasons] == [False, True, False, False, True, False, True, True]
        assert reasons[1] == reasons[4] == "changed since"
        assert "lease not found" in reasons[6]
        assert [value(key) for key in (b"a", b"b", b"gone", b"dir/1", b"t")] == [
            [b"2"],
            [b"newer"],
            [],
            [b"old"],
            [b"1"],
        ]
        revision = member_status(client, timeout=5).revision
        # After an interruption, the same command does nothing twice.
        assert not repeat_writes(client, [put(b"a", b"2")], since=since, timeout=5)[0].reason
        assert member_status(client, timeout=5).revision == revision
        plugin.close()


@pytest.mark.parametrize("is_compacted", [False, True])
def test_earlier_writes_of_a_replay_do_not_count_as_changes(tmp_path: Path, is_compacted: bool) -> None:
    with EtcdCluster(tmp_path) as cluster, clients.client_of(cluster) as client:
        clients.put(client, b"a")
        since = clients.put(client, b"dir/1")
        if is_compacted:
            client.compact(clients.put(client, b"z"))
        writes = [delete(b"a"), put(b"a", b"1"), delete(b"dir/", b"dir0"), put(b"dir/1", b"2"), put(b"new", b"3")]
        assert [outcome.reason for outcome in repeat_writes(client, writes, since=since, timeout=5)] == [""] * 5
        answer = call_etcd(client, "KV/Range", 5, key=b"a", range_end=b"z")
        assert [pair.value for pair in answer.kvs] == [b"1", b"2", b"3"]


def test_a_change_is_noticed_after_a_compaction_and_a_deletion_may_be_repeated(tmp_path: Path) -> None:
    with EtcdCluster(tmp_path) as cluster, clients.client_of(cluster) as client:
        since = clients.put(client, b"gone")
        client.compact(clients.put(client, b"a", b"newer"))
        for _ in ("first run", "resumed run"):
            outcomes = repeat_writes(client, [put(b"a", b"lost"), delete(b"gone")], since=since, timeout=5)
            assert [outcome.reason for outcome in outcomes] == ["changed since", ""]
