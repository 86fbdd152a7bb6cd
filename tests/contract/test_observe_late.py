"""Real members that become well between the two first questions of an observation: the status and the read."""

from __future__ import annotations

import signal
import time
from contextlib import closing
from typing import TYPE_CHECKING, Any

import pytest

from nornir_etcd.etcd_client import rpc
from nornir_etcd.model.state import is_healthy
from nornir_etcd.observe.member import observe_endpoint
from tests.contract.etcd_cluster import EtcdCluster, suspend
from tests.contract.inventory import nornir

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

    from nornir_etcd.model.observation import EndpointObservation

pytestmark = pytest.mark.contract


@pytest.fixture
def three(tmp_path: Path) -> Iterator[EtcdCluster]:
    with EtcdCluster(tmp_path, 3) as cluster:
        cluster.wait_healthy()
        try:
            yield cluster
        finally:
            wake(cluster)


def wake(cluster: EtcdCluster) -> None:
    for node in cluster.nodes:
        node.process.send_signal(signal.SIGCONT)


def woken_before_the_read(cluster: EtcdCluster, monkeypatch: pytest.MonkeyPatch) -> EndpointObservation:
    """Observe the first member. Suspended members go on after it was asked for its status."""
    read = rpc.timed_read

    def late_read(*arguments: Any, **options: Any) -> tuple[float, bool]:
        monkeypatch.undo()
        wake(cluster)
        cluster.wait_healthy()
        return read(*arguments, **options)

    monkeypatch.setattr(rpc, "timed_read", late_read)
    nr, found = nornir(cluster)
    name = cluster.nodes[0].name
    try:
        return nr.filter(name=name).run(observe_endpoint, cluster=found, raise_on_error=True)[name].result
    finally:
        nr.close_connections(on_failed=True)


def test_a_member_that_was_too_busy_for_its_status_and_answers_the_read_is_healthy(
    three: EtcdCluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    suspend(three.nodes[0].process)
    seen = woken_before_the_read(three, monkeypatch)
    assert is_healthy(seen), seen
    assert not seen.is_other_server


def test_a_member_that_knew_no_leader_and_answers_the_read_is_healthy(
    three: EtcdCluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    for node in three.nodes[1:]:
        suspend(node.process)
    ends = time.monotonic() + 30
    with closing(three.open(three.nodes[0])) as plugin:
        while rpc.member_status(plugin.connection, timeout=5).leader:
            assert time.monotonic() < ends
            time.sleep(0.1)
    seen = woken_before_the_read(three, monkeypatch)
    assert is_healthy(seen), seen
