"""When the turn of a host in a user's runbook may begin."""

from __future__ import annotations

from dataclasses import replace

import pytest

from nornir_etcd.model.state import ClusterState, cluster_state
from nornir_etcd.plan.gate.question import Question
from nornir_etcd.plan.outages import Outage, outage_refusal, outages
from nornir_etcd.plan.turns import machine_refusal, next_host
from tests.mentions import Mentions
from tests.unit.plan.apiservers import OWN
from tests.unit.plan.gate.situations import FOLLOWER, OTHER, cluster, observed, with_apiserver


def state_of(size: int, *down: str) -> ClusterState:
    world = cluster(size)
    for host in down:
        world.nodes[host].up = False
    return cluster_state(world.cluster, observed(world))


@pytest.mark.parametrize("size", [1, 2])
@pytest.mark.parametrize("is_neighbour", [False, True])
def test_a_cluster_without_a_spare_member_stops_only_with_the_confirmation(size: int, *, is_neighbour: bool) -> None:
    question = Question("machine", state_of(size), FOLLOWER)
    if is_neighbour:
        question = Question("machine", state_of(3), FOLLOWER, neighbours=(question,))
    assert "accept_downtime" in str(machine_refusal(question, accept_downtime=False, accept_unknown=False))
    assert machine_refusal(question, accept_downtime=True, accept_unknown=False) is None


def test_the_confirmation_does_not_stop_a_second_of_three_members() -> None:
    question = Question("machine", state_of(3, OTHER), FOLLOWER)
    assert "quorum would be lost" in str(machine_refusal(question, accept_downtime=True, accept_unknown=True))


@pytest.mark.parametrize(
    ("done", "accept_unknown", "code"),
    [({OTHER}, True, "turn.done_but_down"), (set(), False, "turn.other_down"), (set(), True, None)],
)
def test_an_outage_can_only_be_accepted_if_its_host_is_not_done(
    done: set[str], code: str | None, *, accept_unknown: bool
) -> None:
    down = list(outages([(state_of(5, OTHER), [FOLLOWER])]))
    refusal = outage_refusal(down, done, accept_unknown=accept_unknown)
    assert (refusal and refusal.code) == code


def test_each_of_two_broken_hosts_can_be_repaired() -> None:
    state = state_of(5, FOLLOWER, OTHER)
    assert not [outage for host in (FOLLOWER, OTHER) for outage in outages([(state, [host])])]


def test_a_member_of_another_cluster_counts_for_its_machine() -> None:
    states = (state_of(5), state_of(5, OTHER))
    assert [outage.host for outage in outages([(state, [FOLLOWER]) for state in states])] == [OTHER]
    assert not list(outages([(state, [OTHER]) for state in states]))


def test_an_api_server_counts_unless_its_readiness_is_unknown() -> None:
    world = cluster()
    observation = with_apiserver(with_apiserver(observed(world), FOLLOWER, OWN), OTHER, OWN)
    failing = replace(observation, ready_apiservers=frozenset({FOLLOWER}))
    unclear = replace(failing, unclear_apiservers={OTHER: "HTTP 401"})
    down = [list(outages([(cluster_state(world.cluster, case), [FOLLOWER])])) for case in (failing, unclear)]
    assert down == [[Outage(OTHER, Mentions("API server", OTHER, "not ready"))], []]


def test_a_host_that_is_still_cordoned_only_waits_for_members_that_are_down() -> None:
    hosts = sorted(state_of(3).healthy)
    assert [next_host(state_of(3), hosts, {host}) for host in hosts] == hosts
    assert next_host(state_of(3, OTHER), hosts, {FOLLOWER}) == OTHER
