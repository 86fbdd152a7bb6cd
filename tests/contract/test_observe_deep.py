"""A whole cluster observed in depth, against real members: what is asked, and at which revision it is compared."""

from __future__ import annotations

import signal
import socket
import time
from contextlib import closing
from types import SimpleNamespace
from typing import TYPE_CHECKING, Any

import pytest

from nornir_etcd.etcd.answers import HashKv, Metrics, Probes, Quantile, Scrape
from nornir_etcd.etcd.metrics import STARTED_AT
from nornir_etcd.etcd.versions import parse_version
from nornir_etcd.etcd_client.rpc import hash_kv, member_status
from nornir_etcd.exceptions import EtcdRefused
from nornir_etcd.model.facts import Fact
from nornir_etcd.model.observation import EndpointObservation, HostObservation
from nornir_etcd.observe import cluster as observing
from nornir_etcd.observe import metrics
from nornir_etcd.observe.cluster import observe
from nornir_etcd.observe.member import observe_endpoint
from nornir_etcd.unknown import NOT_READ, Unknown
from tests.contract.etcd_cluster import EtcdCluster
from tests.contract.inventory import nornir
from tests.contract.readings import observed, wait_version
from tests.mentions import Mentions

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator
    from pathlib import Path

    from nornir_etcd.model.observation import ClusterObservation

pytestmark = pytest.mark.contract

TIMEOUT = 5.0


@pytest.fixture
def three(tmp_path: Path) -> Iterator[EtcdCluster]:
    """Three members, healthy, with some keys."""
    with EtcdCluster(tmp_path, 3) as cluster:
        cluster.wait_healthy()
        write(cluster, 5)
        cluster.wait_healthy()  # every member has them
        wait_version(cluster)
        yield cluster


def write(cluster: EtcdCluster, count: int) -> None:
    """Put some keys."""
    with closing(cluster.open(cluster.nodes[0])) as plugin:
        for number in range(count):
            plugin.connection.put(f"key{number}", "value")


def test_a_deep_look_asks_every_member_for_its_hash_at_one_revision_its_metrics_and_probes(three: EtcdCluster) -> None:
    seen = observed(three).endpoints
    hashes = [one.hash for one in seen.values()]
    assert all(isinstance(one, HashKv) for one in hashes)
    assert len(set(hashes)) == 1
    stati = [one.status for one in seen.values() if not isinstance(one.status, Unknown)]
    assert {one.revision for one in stati} == {6} == {one.revision for one in hashes if isinstance(one, HashKv)}
    for one in seen.values():
        assert isinstance(one.metrics, Metrics)
        assert isinstance(one.metrics.wal_fsync, Quantile)
        assert isinstance(one.probes, Probes)
        assert set(one.probes.answers.values()) == {200}
        assert not isinstance(one.read_seconds, Unknown)
        assert not isinstance(one.status, Unknown)
        minor = parse_version(one.status.version).minor
        assert (one.cluster_version, one.auth) == (f"3.{minor}.0", False)


def test_a_look_that_is_not_deep_asks_for_none_of_it(three: EtcdCluster) -> None:
    nr, cluster = nornir(three)
    for one in observe(nr, cluster, ssh=False).endpoints.values():
        assert (one.hash, one.metrics, one.probes) == (NOT_READ, NOT_READ, NOT_READ)
        assert (one.cluster_version, one.auth) == (NOT_READ, NOT_READ)
        assert not isinstance(one.status, Unknown)
    for host in nr.inventory.hosts.values():
        host.close_connections()


def test_one_endpoint_alone_has_metrics_and_probes_and_no_hash(three: EtcdCluster) -> None:
    nr, cluster = nornir(three)
    seen = nr.run(task=observe_endpoint, cluster=cluster, deep=True)["m2"][0].result
    assert isinstance(seen, EndpointObservation)
    assert isinstance(seen.metrics, Metrics)
    assert isinstance(seen.probes, Probes)
    assert isinstance(seen.cluster_version, str)
    assert seen.auth is False
    assert isinstance(seen.hash, Unknown)
    for host in nr.inventory.hosts.values():
        host.close_connections()


def test_a_member_that_is_down_leaves_the_hashes_of_the_others(three: EtcdCluster) -> None:
    three.nodes[2].stop(signal.SIGKILL)
    seen = observed(three).endpoints
    for found in (seen["m3"].hash, seen["m3"].metrics, seen["m3"].probes, seen["m3"].cluster_version, seen["m3"].auth):
        assert isinstance(found, Unknown)
        assert found.reason == Mentions("not asked", "client port", "refuses", lines=1)
    assert seen["m1"].hash == seen["m2"].hash
    assert isinstance(seen["m1"].hash, HashKv)
    assert seen["m1"].auth is seen["m2"].auth is False


def test_without_a_quorum_the_cluster_version_is_reported_and_authentication_is_not_asked_again(
    three: EtcdCluster,
) -> None:
    for node in three.nodes[1:]:
        node.stop(signal.SIGKILL)
    seen = observed(three).endpoints["m1"]
    assert isinstance(seen.cluster_version, str)
    assert seen.cluster_version.startswith("3.")
    assert isinstance(seen.read_seconds, Unknown)
    assert seen.auth is seen.read_seconds


def test_a_disk_is_measured_since_an_earlier_scrape_and_only_waited_for_if_it_looks_slow(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    waits: list[float] = []
    monkeypatch.setattr(metrics, "time", SimpleNamespace(time=time.time, sleep=waits.append))

    def measured(earlier: Scrape | None, limit: int = 60000, **data: Any) -> tuple[Quantile, Scrape]:
        limits = {"etcd_wal_fsync_warning_ms": limit, "etcd_backend_commit_warning_ms": limit}
        nr, found = nornir(cluster, **limits, **data)
        seen = observe(nr, found, Fact.DEEP | Fact.LATENCY, ssh=False, earlier=earlier and {"m1": earlier})
        nr.inventory.hosts["m1"].close_connections()
        read = seen.endpoints["m1"].metrics
        assert isinstance(read, Metrics)
        assert isinstance(read.wal_fsync, Quantile)
        assert read.scrape is not None
        return read.wal_fsync, read.scrape

    with EtcdCluster(tmp_path, flags=["--unsafe-no-fsync=false"]) as cluster:
        cluster.wait_healthy()
        alone, first = measured(None)
        assert (alone.window, waits) == (0, [])
        write(cluster, 20)
        hour_ago = first._replace(at=first.at - 3600)
        since, _ = measured(hour_ago, limit=1)
        assert since.window >= 3600
        assert 20 <= since.samples < alone.samples + 30
        of_another_process = hour_ago._replace(singles={**first.singles, STARTED_AT: 1.0})
        assert measured(of_another_process)[0].window == 0
        assert measured(hour_ago, etcd_metrics_window=0)[0].window == 0
        assert waits == []
        assert measured(first, etcd_metrics_window=300)[0].window == 300
        assert len(waits) == 1
        monkeypatch.setattr(metrics, "MEASURE_SECONDS", 200)
        monkeypatch.setattr(metrics, "may_be_slow", lambda *_: True)  # no disk here can be made slow
        assert measured(first)[0].window == 200
        assert len(waits) == 2


def test_a_single_run_takes_its_first_scrape_while_it_reads_the_hosts(
    three: EtcdCluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    def read_hosts(_nr: object, _cluster: object, names: list[str], **_: bool) -> dict[str, HostObservation]:
        return {name: HostObservation(name, Unknown("these members have no hosts")) for name in names}

    compared: list[bool] = []
    monkeypatch.setattr("nornir_etcd.observe.cluster._observe_hosts", read_hosts)
    monkeypatch.setattr(metrics, "is_continuation", lambda last, first: compared.append(first.at < last.at))
    nr, found = nornir(three)
    observe(nr, found, Fact.INSTALLED | Fact.DEEP | Fact.LATENCY)
    for host in nr.inventory.hosts.values():
        host.close_connections()
    assert compared == [True] * 3


def test_hashes_at_one_revision_agree_even_during_writes_and_a_compacted_revision_is_reported(
    three: EtcdCluster,
) -> None:
    with closing(three.open(three.nodes[0])) as first, closing(three.open(three.nodes[1])) as second:
        revision = member_status(first.connection, timeout=TIMEOUT).revision
        before = hash_kv(first.connection, revision=revision, timeout=TIMEOUT)
        write(three, 3)
        assert hash_kv(second.connection, revision=revision, timeout=TIMEOUT) == before
        newest = hash_kv(first.connection, revision=0, timeout=TIMEOUT)
        assert newest.hash != before.hash
        first.connection.compact(revision + 2)
        with pytest.raises(EtcdRefused, match="required revision has been compacted"):
            hash_kv(first.connection, revision=revision, timeout=TIMEOUT)
        with pytest.raises(EtcdRefused, match="required revision is a future revision"):
            hash_kv(first.connection, revision=revision + 1000, timeout=TIMEOUT)


def test_missing_certificate_files_are_reported_and_nothing_is_asked(three: EtcdCluster, tmp_path: Path) -> None:
    nr, cluster = nornir(three, generate_certs_dir=str(tmp_path / "nothing"))
    for host in nr.inventory.hosts.values():
        host.connection_options.clear()
    for one in observe(nr, cluster, Fact.DEEP, ssh=False).endpoints.values():
        assert one.blind is not None
        assert one.hash == one.metrics == one.probes == one.cluster_version == one.auth == one.blind


@pytest.fixture
def dialled(monkeypatch: pytest.MonkeyPatch) -> list[socket.socket]:
    """The connections to client ports, except those of gRPC."""
    connections = []
    create = socket.create_connection

    def noted(target: tuple[str, int], timeout: float) -> socket.socket:
        connection = create(target, timeout)
        if target[1] == 2379:
            connections.append(connection)
        return connection

    monkeypatch.setattr(socket, "create_connection", noted)
    return connections


def measured_with(
    cluster: EtcdCluster, monkeypatch: pytest.MonkeyPatch, before_deep: Callable[[Any], None]
) -> ClusterObservation:
    """Observe as verify does. `before_deep` gets the kept sessions after the first scrapes."""
    query_deeper = observing._query_deeper

    def deeper(*arguments: Any, **keywords: Any) -> Any:
        before_deep(keywords["kept"])
        return query_deeper(*arguments, **keywords)

    unread = Unknown("these members have no hosts")
    monkeypatch.setattr(
        observing, "_observe_hosts", lambda _, __, names, **___: {name: HostObservation(name, unread) for name in names}
    )
    monkeypatch.setattr(observing, "_query_deeper", deeper)
    nr, found = nornir(cluster, etcd_wal_fsync_warning_ms=60000, etcd_backend_commit_warning_ms=60000, etcd_timeout=30)
    try:
        return observe(nr, found, Fact.INSTALLED | Fact.DEEP | Fact.LATENCY)
    finally:
        nr.close_connections()


def test_certificate_probes_and_both_scrapes_share_one_connection_that_ends_with_the_observation(
    three: EtcdCluster, dialled: list[socket.socket], monkeypatch: pytest.MonkeyPatch
) -> None:
    sessions: list[Any] = []
    seen = measured_with(three, monkeypatch, lambda kept: sessions.extend(one.session for one in kept.values()))
    assert len(dialled) == 3
    assert [session.is_open for session in sessions] == [False] * 3
    for one in seen.endpoints.values():
        assert isinstance(one.served_client, bytes)
        assert isinstance(one.metrics, Metrics)
        assert isinstance(one.probes, Probes)


def test_a_kept_connection_that_has_ended_meanwhile_is_replaced(
    three: EtcdCluster, dialled: list[socket.socket], monkeypatch: pytest.MonkeyPatch
) -> None:
    seen = measured_with(
        three, monkeypatch, lambda kept: socket.socket.shutdown(kept["m2"].session.connection, socket.SHUT_RDWR)
    )
    assert len(dialled) == 4
    assert isinstance(seen.endpoints["m2"].metrics, Metrics)
    assert seen.endpoints["m2"].probes == seen.endpoints["m1"].probes
