"""For which members an observation is repeated."""

from __future__ import annotations

from dataclasses import replace

import pytest

from nornir_etcd.model.observation import ClusterObservation
from nornir_etcd.observe.member import silent_endpoint
from nornir_etcd.observe.overload import CLIENT_RECONNECT_SECONDS, overloaded_hosts
from nornir_etcd.unknown import Unknown
from tests.unit.builders import deployed

NO_HANDSHAKE = Unknown("connected, but no TLS handshake")
NAME = "master-1"


def seen(*names: str, size: int = 3, age: float = 2.0, **fields: object) -> ClusterObservation:
    """Observe a cluster in which some members have started `age` seconds ago, and only accept connections."""
    observation = deployed(size).observe()
    for name in names:
        host = observation.hosts[name]
        container = replace(host.container, created_ns=int((host.clock - age) * 1e9))
        observation.hosts[name] = replace(host, containers=(container,))
        observation.endpoints[name] = silent_endpoint(NO_HANDSHAKE)._replace(**{"client_port": True} | fields)
    return observation


@pytest.mark.parametrize("size", [1, 2, 3, 5])
def test_a_member_that_has_just_started_and_only_listens_may_be_swamped(size: int) -> None:
    assert overloaded_hosts(seen(size=size)) == set()
    assert overloaded_hosts(seen(NAME, size=size)) == {NAME}


def test_nobody_waits_for_a_member_that_has_run_for_longer() -> None:
    assert overloaded_hosts(seen(NAME, age=CLIENT_RECONNECT_SECONDS + 1)) == set()


def test_nobody_waits_for_members_that_wait_for_a_quorum() -> None:
    assert overloaded_hosts(seen("master-1", "master-2", "master-3")) == set()


@pytest.mark.parametrize(
    "fields",
    [
        {"client_port": False},
        {"client_port": Unknown("no answer")},
        {"blind": Unknown("its certificate has expired")},
        {"is_other_server": True},
        {"replaced_cluster": 1},
    ],
)
def test_nobody_waits_if_the_silence_has_another_cause(fields: dict[str, object]) -> None:
    assert overloaded_hosts(seen(NAME, **fields)) == set()


@pytest.mark.parametrize("fields", [{"clock": 0.0}, {"containers": ()}, {"containers": Unknown("no SSH session")}])
def test_nobody_waits_if_the_start_is_unknown(fields: dict[str, object]) -> None:
    observation = seen(NAME)
    observation.hosts[NAME] = replace(observation.hosts[NAME], **fields)
    assert overloaded_hosts(observation) == set()
