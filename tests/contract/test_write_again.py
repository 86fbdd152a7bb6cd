"""Writes that a lost cluster had not committed, made again in a real etcd."""

from __future__ import annotations

from contextlib import closing
from typing import TYPE_CHECKING

import grpc
import pytest
from etcd3 import etcdrpc

from nornir_etcd.etcd.raft_log import decode_write, intact_entries
from nornir_etcd.etcd.wal import wal_message
from nornir_etcd.etcd_client import messages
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


def test_a_transaction_that_writes_on_its_other_branch_counts_as_repeated(tmp_path: Path) -> None:
    with EtcdCluster(tmp_path) as cluster, clients.client_of(cluster) as client:
        since = clients.put(client, b"a")
        is_missing = [{"result": 0, "target": 2, "key": b"a", "mod_revision": 0}]
        writing = [{"request_put": {"key": b"a", "value": b"1"}}]
        create = messages.TxnRequest(compare=is_missing, success=writing, failure=[{"request_range": {"key": b"a"}}])
        update = messages.TxnRequest(compare=is_missing, failure=writing)
        writes = [request(txn=create.SerializeToString()), request(txn=update.SerializeToString()), put(b"a", b"2")]
        reasons = [outcome.reason for outcome in repeat_writes(client, writes, since=since, timeout=5)]
        assert reasons == ["its own condition does not hold", "", ""]
        assert client.get("a")[0] == b"2"


def test_a_write_that_etcd_has_denied_to_its_user_is_not_repeated_by_root(tmp_path: Path) -> None:
    with EtcdCluster(tmp_path) as cluster, clients.client_of(cluster) as client:
        since = clients.put(client, b"secret")
        auth = client.authstub
        for user, role in (("root", "root"), ("client", "app")):
            auth.UserAdd(etcdrpc.AuthUserAddRequest(name=user, password="x"), timeout=30)  # noqa: S106 - a test's own
            auth.RoleAdd(etcdrpc.AuthRoleAddRequest(name=role), timeout=5)
            auth.UserGrantRole(etcdrpc.AuthUserGrantRoleRequest(user=user, role=role), timeout=5)
        for kind, key, end in (
            ("READWRITE", b"app/a", b"app/m"),
            ("WRITE", b"app/m", b"app0"),
            ("READ", b"secret", b""),
        ):
            grant = {"permType": kind, "key": key, "range_end": end}
            auth.RoleGrantPermission(etcdrpc.AuthRoleGrantPermissionRequest(name="app", perm=grant), timeout=5)
        auth.AuthEnable(etcdrpc.AuthEnableRequest(), timeout=5)
        with pytest.raises(grpc.RpcError, match="permission denied"):
            client.delete("secret")
        entries = intact_entries(next(tmp_path.rglob("*.wal")).read_bytes())
        denied = list(filter(None, (decode_write(entry.data) for entry in entries if entry.type == 0)))[-1]
        assert (denied.kind, denied.user) == ("delete", b"client")
        allowed = [delete(b"app/b", b"app/x"), put(b"app/b", b"1")]
        writes = [write._replace(user=b"client") for write in (*allowed, delete(b"app/b", b"\0"), put(b"app0", b"1"))]
        writes += [denied, *(put(b"other", b"1")._replace(user=user) for user in (b"", b"unknown", b"root"))]
        leaf = cluster.ca.leaf("root")
        with closing(cluster.open(cluster.nodes[0], cert=str(leaf.cert), key=str(leaf.key))) as plugin:
            outcomes = repeat_writes(plugin.connection, writes, since=since, timeout=5)
            assert [not outcome.reason for outcome in outcomes] == [True, True, *5 * [False], True]
            keys = call_etcd(plugin.connection, "KV/Range", 5, key=b"a", range_end=b"z").kvs
            assert [pair.key for pair in keys] == [b"app/b", b"other", b"secret"]
