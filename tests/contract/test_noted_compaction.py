"""What a real etcd shows about the compactions of API servers."""

from __future__ import annotations

import time
from contextlib import closing
from typing import TYPE_CHECKING

import pytest

from nornir_etcd.etcd_client.maintenance_rpc import compact
from nornir_etcd.model.facts import Fact
from nornir_etcd.model.state import cluster_state
from nornir_etcd.observe.apiserver import is_compacted_by_clients
from nornir_etcd.observe.cluster import observe
from nornir_etcd.unknown import Unknown
from tests.contract.etcd_cluster import EtcdCluster
from tests.contract.inventory import nornir
from tests.contract.releases import RELEASES, programs
from tests.faults.faults import wait_for

if TYPE_CHECKING:
    from pathlib import Path

    from nornir_etcd.model.state import ClusterState


@pytest.mark.parametrize("release", RELEASES)
def test_the_note_of_an_api_server_counts_only_with_its_compaction(release: str, tmp_path: Path) -> None:
    etcd = EtcdCluster(tmp_path)
    etcd.nodes[0].binary = programs(release, tmp_path) / "etcd"
    nr, cluster = nornir(etcd)

    def state() -> ClusterState:
        return cluster_state(cluster, observe(nr, cluster, Fact.DEEP, ssh=False))

    with etcd, nr:
        etcd.wait_healthy()
        with closing(etcd.open(etcd.nodes[0])) as plugin:
            client = plugin.connection
            revision = [client.put("key", value).header.revision for value in "abc"][-1]
            assert not is_compacted_by_clients(nr, state())
            for note in (str(revision), "1", "9" * 18, "9" * 5000, "no number"):
                client.put("compact_rev_key", note)
                assert not is_compacted_by_clients(nr, state()), note
            client.put("compact_rev_key", str(revision))
            before = state()
            assert before.members[0].endpoint.metrics.compacted_at == 0
            compact(client, revision=revision, timeout=30)
        assert is_compacted_by_clients(nr, before), "it was compacted after the observation"
        assert is_compacted_by_clients(nr, state())
        wait_for(lambda: state().members[0].endpoint.metrics.compacted_at != 0, "the compaction is reported", 20)
        compacted_at = state().members[0].endpoint.metrics.compacted_at
    assert isinstance(compacted_at, Unknown) if release.startswith("3.4") else abs(time.time() - compacted_at) < 120
