"""Which hosts are read a second time."""

from __future__ import annotations

from dataclasses import replace

import pytest

from nornir_etcd.observe.cluster import hosts_to_reread
from nornir_etcd.unknown import Unknown
from tests.unit.builders import EMPTY, GUARD, SILENT, deployed


@pytest.mark.parametrize("data", [EMPTY, GUARD])
def test_a_host_without_data_is_read_again_if_a_member_answers(data: object) -> None:
    world = deployed(3)
    seen = world.observe()
    assert hosts_to_reread(world.cluster, seen.hosts, seen.endpoints) == set()
    hosts = seen.hosts | {"master-2": replace(seen.hosts["master-2"], data=data)}  # type: ignore[arg-type]
    assert hosts_to_reread(world.cluster, hosts, seen.endpoints) == {"master-2"}
    silent = {name: one._replace(status=SILENT) for name, one in seen.endpoints.items()}
    assert hosts_to_reread(world.cluster, hosts, silent) == set()


def test_a_host_on_which_nothing_is_deployed_yet_is_read_once() -> None:
    world = deployed(3)
    seen = world.observe()
    hosts = seen.hosts | {"master-2": replace(seen.hosts["master-2"], data=EMPTY, texts={})}
    assert hosts_to_reread(world.cluster, hosts, seen.endpoints) == set()


def test_a_host_that_a_peer_refused_is_read_again_if_that_peer_answers() -> None:
    world = deployed(3)
    seen = world.observe()
    details = seen.hosts["master-1"].host_details
    assert not isinstance(details, Unknown)
    address = world.cluster.member("master-3").address
    for state, again in (("refused", {"master-1"}), ("silent", set())):
        host = replace(seen.hosts["master-1"], host_details=details._replace(peers=details.peers | {address: state}))
        hosts = seen.hosts | {"master-1": host}
        assert hosts_to_reread(world.cluster, hosts, seen.endpoints) == again
        stopped = seen.endpoints | {"master-3": seen.endpoints["master-3"]._replace(status=SILENT)}
        assert hosts_to_reread(world.cluster, hosts, stopped) == set()
