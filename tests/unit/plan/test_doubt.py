"""A member that the controller cannot ask may serve everybody else: nothing is restarted on that."""

from __future__ import annotations

from dataclasses import replace
from unittest.mock import ANY

import pytest

from nornir_etcd.model.observation import ClusterObservation, EndpointObservation
from nornir_etcd.model.state import cluster_state
from nornir_etcd.pki.store_content import Pair
from nornir_etcd.plan.gate.question import Question
from nornir_etcd.plan.quorum import Margin
from nornir_etcd.plan.safe_to_stop import evaluate_stop
from nornir_etcd.unknown import Unknown
from tests.mentions import Mentions
from tests.unit.builders import World, deployed, differ
from tests.unit.checks.seen import endpoint, status
from tests.unit.refused import Refused

NO_CERTIFICATE = Unknown("certs/example: expected a CA and a client certificate of the controller, found none")
FILTERED = Unknown("no answer to the TCP connection within 3 s")


def unasked(why: Unknown) -> EndpointObservation:
    return EndpointObservation(True, True, why, why, why, why, why, why, blind=why)


def unseen(world: World, *numbers: int, why: Unknown = NO_CERTIFICATE) -> ClusterObservation:
    """What the controller sees where it cannot ask some members."""
    observation = world.observe()
    return replace(observation, endpoints=observation.endpoints | {f"master-{n}": unasked(why) for n in numbers})


def all_differ(size: int) -> World:
    world = deployed(size)
    for node in world.nodes.values():
        differ(node)
    return world


def test_a_cluster_that_cannot_be_asked_for_want_of_a_client_certificate_gets_that_first_and_is_asked_again() -> None:
    world = all_differ(3)
    world.store = world.store._replace(client=Pair())
    world.seen = unseen(world, 1, 2, 3)
    planned = world.plan()
    assert [step.id for step in planned.steps] == ["controller/issue-client"]
    assert planned.again
    assert len(planned.notes) == 3
    world.carry_out(planned)
    world.seen = None
    assert [len(wave) for wave in world.plan().waves if wave[0].disruptive] == [1, 1, 1]


def test_a_cluster_behind_a_firewall_is_not_restarted() -> None:
    world = all_differ(3)
    world.seen = unseen(world, 1, 2, 3, why=FILTERED)
    refusals = world.plan().refusals
    assert refusals.count(Refused("member.may_serve", ANY, "cannot ask", FILTERED.reason)) == 3


def restarted(seen: ClusterObservation) -> ClusterObservation:
    """The same just after a power failure: the kubelets have restarted every member."""
    hosts = {}
    for name, host in seen.hosts.items():
        assert host.container is not None
        container = replace(host.container, attempt=1, created_ns=int((host.clock - 3) * 1e9))
        hosts[name] = replace(host, containers=(container,))
    return replace(seen, hosts=hosts)


def test_a_cluster_behind_a_firewall_is_not_restarted_just_after_a_power_failure() -> None:
    world = all_differ(3)
    world.seen = restarted(unseen(world, 1, 2, 3, why=FILTERED))
    assert world.plan().refusals.count(Refused("member.may_serve", ANY, "cannot ask", FILTERED.reason)) == 3


def test_a_cluster_that_is_known_to_be_down_is_started_all_the_same() -> None:
    world = all_differ(3)
    for node in world.nodes.values():
        node.up = False
    world.seen = unseen(world, 1, 2, 3, why=FILTERED)
    assert [len(wave) for wave in world.plan().waves] == [3]


def test_an_unseen_member_that_the_quorum_may_hang_on_is_not_restarted() -> None:
    world = deployed(3)
    world[3].up = False
    differ(world[2])
    world.seen = unseen(world, 2, why=FILTERED)
    assert Refused("quorum.lost", "master-2", Margin(1, 3)) in world.plan().refusals


def test_an_unseen_member_beside_a_seen_quorum_is_restarted_after_a_fresh_look() -> None:
    world = deployed(3)
    differ(world[2])
    world.seen = unseen(world, 2, why=FILTERED)
    (step,) = world.plan().steps
    assert (step.id, step.disruptive) == ("master-2/start-member", True)
    assert step.margin.startswith("2 of 3 voters stay")


def test_nothing_is_doubted_if_nothing_is_to_be_restarted() -> None:
    world = deployed(3)
    world.seen = unseen(world, 1, 2, 3, why=FILTERED)
    planned = world.plan()
    assert not planned.refusals
    assert not planned.steps


@pytest.mark.parametrize("after_a_power_failure", [False, True])
def test_a_cluster_that_answers_too_late_is_not_restarted(*, after_a_power_failure: bool) -> None:
    """A machine that is too busy: the members know a leader, and no read comes back in time."""
    world = all_differ(3)
    world.seen = restarted(world.observe()) if after_a_power_failure else world.observe()
    late = Unknown("no answer within 3 s")
    for name, seen in world.seen.endpoints.items():
        world.seen.endpoints[name] = seen._replace(read_seconds=late, members=late, alarms=late)
    assert world.plan().refusals.count(Refused("member.may_serve", ANY, "has a leader", "read")) == 3
    assert len(world.plan(accept_downtime=True).steps) == 3


def test_members_that_know_no_leader_are_restarted() -> None:
    world = all_differ(3)
    world.seen = world.observe()
    late = Unknown("etcdserver: no leader")
    for name, seen in world.seen.endpoints.items():
        assert not isinstance(seen.status, Unknown)
        alone = seen.status._replace(leader=0)
        world.seen.endpoints[name] = seen._replace(read_seconds=late, members=late, alarms=late, status=alone)
    assert [len(wave) for wave in world.plan().waves] == [3]


def test_members_that_know_no_leader_but_have_answered_a_read_are_not_restarted() -> None:
    world = all_differ(3)
    for name in world.names:
        status(world, name, leader=0)
    assert world.refusals().count("etcd answers a read") == 3


def test_a_quorum_that_answers_only_a_read_is_not_called_lost() -> None:
    world = deployed(3)
    for name in world.names:
        endpoint(world, name, status=Unknown("no answer within 3 s"))
    state = cluster_state(world.cluster, world.seen)
    judgement = evaluate_stop(Question("machine", state, "master-1"), accept_unknown=True)
    assert judgement.safe is None
    assert judgement.reason == Mentions("quorum answers", "status", "member list")


def test_a_port_that_refuses_the_controller_proves_nothing() -> None:
    world = all_differ(3)
    world.seen = world.observe()
    refused = EndpointObservation(False, False, FILTERED, FILTERED, FILTERED, FILTERED, FILTERED, FILTERED)
    world.seen = replace(world.seen, endpoints=dict.fromkeys(world.names, refused._replace(blind=FILTERED)))
    assert world.plan().refusals.count(Refused("member.may_serve", ANY, "etcd runs", "cannot ask")) == 3
