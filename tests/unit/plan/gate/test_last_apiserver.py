"""No command stops the last API server unasked, and the refusal comes before any step."""

from __future__ import annotations

from dataclasses import replace

import pytest

from nornir_etcd.etcd.answers import Alarm
from nornir_etcd.model.state import cluster_state
from nornir_etcd.plan.gate.apiservers import last_apiserver, stops_an_apiserver
from nornir_etcd.plan.gate.question import Question
from nornir_etcd.plan.turns import machine_refusal
from tests.mentions import Mentions
from tests.unit.builders import World, deployed, differ
from tests.unit.commands import APISERVERS, ROTATE
from tests.unit.plan.apiservers import ALL, BALANCER, M1, OWN, with_apiservers
from tests.unit.plan.gate.situations import ENABLED, with_host
from tests.unit.refused import Refused


def differing(*servers: str, **data: str) -> World:
    world = deployed(**data)
    for node in world.nodes.values():
        differ(node)
    return with_apiservers(world, *servers)


def only_ready(world: World, *names: str, **unclear: str) -> World:
    assert world.seen is not None
    doubts = {name.replace("_", "-"): why for name, why in unclear.items()}
    world.seen = replace(world.seen, has_readiness=True, ready_apiservers=frozenset(names), unclear_apiservers=doubts)
    return world


@pytest.mark.parametrize("servers", [(), (ALL,), (BALANCER,), (OWN, OWN), (M1, OWN)])
def test_members_restart_if_an_api_server_keeps_answering(servers: tuple[str, ...]) -> None:
    assert differing(*servers).plan().steps


@pytest.mark.parametrize("servers", [(OWN,), ("", "", M1), (OWN, M1, M1)])
def test_both_printed_ways_forward_work(servers: tuple[str, ...]) -> None:
    world = differing(*servers)
    (refusal,) = world.plan().refusals
    assert refusal == Refused("apiserver.last", "master-1", "`nornir-etcd apiservers`", "accept_downtime=True")
    assert world.plan(accept_downtime=True).steps
    assert world.plan(command=APISERVERS).steps
    assert differing(*servers, etcd_apiserver_endpoints="all").plan().steps


def test_apiservers_is_not_advised_if_it_would_change_nothing() -> None:
    (refusal,) = differing(OWN, etcd_apiserver_endpoints="keep").plan().refusals
    assert refusal.remedy == Mentions("accept_downtime=True", without=["apiservers"])


def test_an_api_server_that_is_not_ready_is_no_substitute_and_needs_none() -> None:
    world = only_ready(differing(OWN, OWN), "master-1")
    for refusals in (world.plan().refusals, world.plan(command=APISERVERS).refusals):
        assert refusals == (Refused("apiserver.last", "master-1", "no API server is ready on master-2"),)
        assert refusals[0].remedy == Mentions("ready first", without=["apiservers"])
    assert only_ready(differing(OWN)).plan().steps
    (refusal,) = only_ready(differing(OWN, OWN), "master-1", master_2="HTTP 401").plan().refusals
    assert refusal == Refused("apiserver.last", "master-1", "master-2: HTTP 401")


def test_an_api_server_comes_back_with_the_member_that_the_plan_starts_first() -> None:
    world = deployed()
    for node in world.nodes.values():
        differ(node)
    world[2].up = False
    assert only_ready(with_apiservers(world, OWN, OWN), "master-1").plan().steps


def test_api_servers_are_only_asked_if_a_step_stops_one() -> None:
    for servers, is_needed in (((ALL, ALL), False), ((OWN, ALL), True)):
        world = differing(*servers)
        assert stops_an_apiserver(world.plan().steps, cluster_state(world.cluster, world.seen)) is is_needed


def test_a_rotation_is_refused_before_its_first_phase() -> None:
    world = with_apiservers(deployed(etcd_ca="dedicated"), ALL)
    assert world.plan(command=ROTATE).refusals == (Refused("apiserver.last", "master-1", "must restart"),)
    assert world.plan(command=ROTATE, accept_downtime=True).steps


@pytest.mark.parametrize("is_full", [False, True])
def test_only_a_full_database_justifies_the_pause(*, is_full: bool) -> None:
    world = deployed()
    world.alarms = (Alarm(1, "NOSPACE"),) * is_full
    state = cluster_state(world.cluster, with_apiservers(world, OWN).seen)
    assert (last_apiserver(Question("pause", state, "master-1")) is None) is is_full


def test_an_own_runbook_may_stop_the_only_control_plane_host_with_the_printed_option() -> None:
    world = with_apiservers(deployed(), ALL)
    for name in world.names:
        with_host(world.seen, name, boot=ENABLED, other_etcds=())
    question = Question("machine", cluster_state(world.cluster, world.seen), "master-1")
    refusal = machine_refusal(question, accept_downtime=False, accept_unknown=False)
    assert refusal == Refused("apiserver.last", "master-1", "accept_downtime=True")
    assert machine_refusal(question, accept_downtime=True, accept_unknown=False) is None
