"""Which members are observed again, because their next crash may show its cause."""

from __future__ import annotations

from dataclasses import replace

import pytest

from nornir_etcd.model.member_state import STABLE_AFTER_SECONDS, MemberState
from nornir_etcd.model.state import cluster_state
from nornir_etcd.observe.crash_loop import may_be_between_crashes
from nornir_etcd.observe.member import silent_endpoint
from nornir_etcd.unknown import Unknown
from tests.unit.builders import deployed

NAME = "master-1"


def restarted(*, age: float = 1.0, listens: bool = False, answers: bool = False, **fields: object) -> MemberState:
    """Return a member that was restarted `age` seconds ago, with these fields of its container."""
    world = deployed(3)
    observation = world.observe()
    host = observation.hosts[NAME]
    container = replace(host.container, created_ns=int((host.clock - age) * 1e9), **{"attempt": 2} | fields)
    observation.hosts[NAME] = replace(host, containers=(container,))
    if not answers:
        observation.endpoints[NAME] = silent_endpoint(Unknown("no answer"))._replace(client_port=listens)
    return cluster_state(world.cluster, observation).member(NAME)


@pytest.mark.parametrize(
    ("fields", "is_unclear"),
    [
        ({}, True),
        ({"state": "CONTAINER_CREATED"}, True),
        ({"state": "CONTAINER_EXITED", "listens": True, "age": 40}, True),
        ({"state": "CONTAINER_EXITED"}, False),
        ({"state": "CONTAINER_CREATED", "pod": ""}, False),
        ({"answers": True}, False),
        ({"attempt": 0}, False),
        ({"age": STABLE_AFTER_SECONDS + 1}, False),
    ],
)
def test_a_restart_is_unclear_until_the_member_answers_or_exits(fields: dict[str, object], *, is_unclear: bool) -> None:
    assert may_be_between_crashes(restarted(**fields)) is is_unclear
