"""A compaction before or during an observation does not keep the members' hashes from being compared."""

from __future__ import annotations

import threading
from typing import TYPE_CHECKING, Any

import pytest

from nornir_etcd.etcd.answers import HashKv
from nornir_etcd.etcd_client import rpc
from nornir_etcd.model.observation import EndpointObservation
from nornir_etcd.observe.hashes import revision_to_hash_again
from nornir_etcd.unknown import Unknown
from tests.contract.clients import client_of, put
from tests.contract.etcd_cluster import EtcdCluster
from tests.contract.readings import observed
from tests.contract.releases import RELEASES, programs

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator
    from pathlib import Path

pytestmark = pytest.mark.contract

NEWEST = 4


@pytest.fixture(params=RELEASES)
def three(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[EtcdCluster]:
    """Three members at the revision NEWEST, whose one key has a history."""
    cluster = EtcdCluster(tmp_path / "cluster", 3)
    for node in cluster.nodes:
        node.binary = programs(request.param, tmp_path) / "etcd"
    with cluster:
        cluster.wait_healthy()
        with client_of(cluster) as client:
            for _ in range(NEWEST - 1):
                put(client, b"key")
        cluster.wait_healthy()
        yield cluster


@pytest.fixture
def restarted(three: EtcdCluster) -> EtcdCluster:
    """Compacted at the newest revision. Newer releases remember the hash from that, but one member has restarted."""
    with client_of(three) as client:
        client.compact(NEWEST, physical=True)
    three.wait_healthy()
    three.nodes[2].stop()
    three.nodes[2].start()
    three.wait_healthy()
    return three


def common_hash(cluster: EtcdCluster) -> HashKv:
    hashes = {endpoint.hash for endpoint in observed(cluster).endpoints.values()}
    assert len(hashes) == 1, hashes
    (answer,) = hashes
    assert isinstance(answer, HashKv)
    return answer


def record_hashes(monkeypatch: pytest.MonkeyPatch, before: Callable[[list[int]], None] = lambda _: None) -> list[int]:
    """Let the members hash one after the other, and return the list that gets the revision of each request."""
    real = rpc.hash_kv
    lock = threading.Lock()
    revisions: list[int] = []

    def hash_kv(*arguments: Any, **options: Any) -> HashKv:
        with lock:
            revisions.append(options["revision"])
            before(revisions)
            return real(*arguments, **options)

    monkeypatch.setattr(rpc, "hash_kv", hash_kv)
    return revisions


def test_an_idle_cluster_is_compared_after_a_compaction_and_a_restart(restarted: EtcdCluster) -> None:
    answer = common_hash(restarted)
    assert (answer.revision, answer.compact_revision) == (NEWEST, NEWEST)


def test_a_write_between_the_hashes_of_the_newest_revision_leads_to_new_ones(
    restarted: EtcdCluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    with client_of(restarted) as client:

        def write(revisions: list[int]) -> None:
            if revisions[-1] == 0 and revisions.count(0) == 2:
                put(client, b"key")
                restarted.wait_healthy()

        record_hashes(monkeypatch, write)
        answer = common_hash(restarted)
    assert (answer.revision, answer.compact_revision) == (NEWEST + 1, NEWEST)


def test_a_compaction_between_the_members_hashes_leads_to_new_ones(
    three: EtcdCluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    with client_of(three) as client:

        def compact(revisions: list[int]) -> None:
            if len(revisions) == 2:
                client.compact(NEWEST - 1, physical=True)
                three.wait_healthy()

        record_hashes(monkeypatch, compact)
        answer = common_hash(three)
    assert (answer.revision, answer.compact_revision) == (NEWEST, NEWEST - 1)


def test_the_first_hashes_stay_if_no_later_ones_can_be_compared(
    three: EtcdCluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    with client_of(three) as client:
        put(client, b"key")
        three.wait_healthy()

        def compact_in_each_round(revisions: list[int]) -> None:
            if len(revisions) % 3 == 2:
                client.compact(2 + len(revisions) // 3, physical=True)
                three.wait_healthy()

        revisions = record_hashes(monkeypatch, compact_in_each_round)
        endpoints = observed(three).endpoints.values()
    assert len(revisions) == 9
    assert sorted(endpoint.hash.compact_revision for endpoint in endpoints) == [-1, 2, 2]


def test_comparable_hashes_are_asked_for_once(three: EtcdCluster, monkeypatch: pytest.MonkeyPatch) -> None:
    revisions = record_hashes(monkeypatch)
    common_hash(three)
    assert revisions == [NEWEST] * 3


def test_nobody_hashes_again_for_a_member_that_may_stay_behind() -> None:
    ahead = EndpointObservation(client_port=True, peer_port=True, read_seconds=0.01, hash=HashKv(1, 9, 8))
    behind = ahead._replace(hash=HashKv(2, 4, 3))
    assert revision_to_hash_again([ahead, behind]) == 9
    assert revision_to_hash_again([ahead, behind._replace(read_seconds=Unknown("no leader"))]) is None
