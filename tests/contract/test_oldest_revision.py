"""The search for the oldest revision agrees with HashKV."""

from pathlib import Path

import pytest

from nornir_etcd.etcd_client.maintenance_rpc import compact
from nornir_etcd.etcd_client.revisions import newest_revision, oldest_revision
from nornir_etcd.etcd_client.rpc import hash_kv
from tests.contract.clients import TIMEOUT, client_of, put
from tests.contract.etcd_cluster import EtcdCluster

pytestmark = pytest.mark.contract


def test_the_oldest_revision_is_found_at_every_distance(tmp_path: Path) -> None:
    with EtcdCluster(tmp_path) as cluster, client_of(cluster) as client:
        for _ in range(20):
            assert oldest_revision(client, timeout=TIMEOUT) == 1
            newest = put(client, b"key")
        assert newest_revision(client, timeout=TIMEOUT) == newest
        for revision in range(1, newest + 1):
            compact(client, revision=revision, timeout=TIMEOUT)
            hashed = hash_kv(client, revision=0, timeout=TIMEOUT)
            assert oldest_revision(client, timeout=TIMEOUT) == hashed.compact_revision == revision
