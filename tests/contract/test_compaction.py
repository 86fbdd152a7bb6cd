"""A compaction up to the newest revision, as the repair of a full database does it."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from nornir_etcd.etcd.answers import HashKv
from nornir_etcd.etcd_client.maintenance_rpc import compact
from nornir_etcd.model.facts import Fact
from nornir_etcd.observe.cluster import observe
from tests.contract.etcd_cluster import EtcdCluster
from tests.contract.inventory import nornir
from tests.contract.releases import RELEASES, programs

if TYPE_CHECKING:
    from pathlib import Path


@pytest.mark.parametrize("release", RELEASES)
def test_it_can_be_repeated_and_the_hash_is_still_known(release: str, tmp_path: Path) -> None:
    etcd = EtcdCluster(tmp_path)
    etcd.nodes[0].binary = programs(release, tmp_path) / "etcd"
    with etcd:
        etcd.wait_healthy()
        plugin = etcd.open(etcd.nodes[0])
        revision = [plugin.connection.put("key", value).header.revision for value in "abc"][-1]
        for _ in range(2):
            compact(plugin.connection, revision=revision, timeout=30)
        assert plugin.connection.get("key")[0] == b"c"
        nr, cluster = nornir(etcd)
        with nr:
            assert isinstance(observe(nr, cluster, Fact.DEEP, ssh=False).endpoints["m1"].hash, HashKv)
            plugin.connection.create_alarm(member_id=1)  # NOSPACE
            answer = observe(nr, cluster, Fact.DEEP, ssh=False).endpoints["m1"].hash
        plugin.close()
    assert isinstance(answer, HashKv), answer
    assert (answer.revision, answer.compact_revision) == (revision, revision)
