"""What the table does not show: which voter takes over, machines with several members, and API servers' overrides."""

from __future__ import annotations

from itertools import combinations
from types import SimpleNamespace
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from nornir_etcd.apply.members.leader import leader_candidates
from nornir_etcd.checks.deployment import apiserver
from nornir_etcd.checks.facts import ClusterFacts
from nornir_etcd.checks.hosts import boot
from nornir_etcd.model.machine import Boot
from nornir_etcd.model.state import cluster_state
from nornir_etcd.plan.data.maintenance import _diverts
from nornir_etcd.plan.deployment.restart_method import restart_method
from nornir_etcd.plan.gate.dangers import objections
from nornir_etcd.plan.gate.question import Question
from nornir_etcd.plan.safe_to_stop import evaluate_stop
from nornir_etcd.unknown import Unknown
from tests.mentions import Mentions
from tests.unit.builders import NOW
from tests.unit.plan.apiservers import BALANCER, M1, M2, M3
from tests.unit.plan.gate.situations import (
    DISABLED,
    FOLLOWER,
    LEADER,
    OTHER,
    cluster,
    disconnected,
    observed,
    with_apiserver,
    with_host,
)

FOLLOWERS = ["master-1", "master-3", "master-4", "master-5"]
ALL = f"{M1},{M2},{M3}"


@pytest.mark.costly
@given(st.sets(st.sampled_from(list(combinations(FOLLOWERS, 2)))))
def test_only_a_voter_that_reaches_all_others_gets_the_leadership(broken: set[tuple[str, str]]) -> None:
    world = cluster(5)
    seen = observed(world)
    for link in broken:
        disconnected(world, seen, *link)
    state = cluster_state(world.cluster, seen)
    fit = [name for name in FOLLOWERS if not any(name in link for link in broken)]
    assert [name for name in FOLLOWERS if not objections(Question("take-over", state, name))] == fit
    assert bool(objections(Question("hand-over", state, LEADER))) == (not fit)
    if fit:
        task: Any = SimpleNamespace(host=SimpleNamespace(name=LEADER))
        assert set(leader_candidates(task, world.cluster, seen, 0)) == {
            world.entry(world.nodes[name]).id for name in fit
        }


def test_two_members_of_one_cluster_on_a_machine_stop_together() -> None:
    for size, is_safe in ((3, False), (5, True)):
        world = cluster(size)
        question = Question(
            "machine", cluster_state(world.cluster, observed(world)), LEADER, together=frozenset({OTHER})
        )
        assert evaluate_stop(question, accept_unknown=False).safe is is_safe


def test_a_machine_stays_for_another_cluster_unless_its_member_there_is_down() -> None:
    own = cluster()
    events = cluster()
    events.nodes[OTHER].up = False
    states = [cluster_state(world.cluster, observed(world)) for world in (own, events)]

    def judged(host: str) -> tuple[bool | None, str]:
        question = Question("machine", states[0], host, neighbours=(Question("machine", states[1], host),))
        return evaluate_stop(question, accept_unknown=False)

    safe, reason = judged(FOLLOWER)
    assert safe is False
    assert reason == Mentions("also runs", "master-1", "example", "quorum")
    assert judged(OTHER)[0] is True


def test_a_host_without_ssh_is_not_known_to_come_back() -> None:
    world = cluster()
    world.nodes[LEADER].error = Unknown("no SSH session")
    question = Question("machine", cluster_state(world.cluster, observed(world)), LEADER)
    assert evaluate_stop(question, accept_unknown=False).safe is None
    reason = evaluate_stop(question, accept_unknown=True).reason
    assert reason == Mentions("boot", "other etcds", "API servers", "not checked")


def test_an_override_counts_for_the_restart_method_the_diversion_and_verify() -> None:
    world = cluster()

    def state_with(servers: str, overrides: str) -> Any:
        seen = with_apiserver(observed(world), FOLLOWER, servers, overrides)
        endpoint: Any = seen.endpoints[FOLLOWER]
        seen.endpoints[FOLLOWER] = endpoint._replace(status=endpoint.status._replace(db_size_in_use=2**30))
        return cluster_state(world.cluster, seen)

    needed = state_with(ALL, M1)
    only_overridden = state_with(BALANCER, f"{M1};{M2}")
    assert restart_method(needed.members[0], needed) == "end-apiserver"
    assert restart_method(only_overridden.members[0], only_overridden) == "take-out"
    assert not _diverts(needed.members[0], needed), "it has no other member for its events"
    assert _diverts(only_overridden.members[0], only_overridden)
    (finding,) = apiserver.check(ClusterFacts(needed, {}, NOW))
    assert (finding.severity, "--etcd-servers-overrides" in finding.remedy) == ("advice", True)


def test_verify_reports_a_member_that_does_not_start_at_boot() -> None:
    world = cluster()
    seen = with_host(observed(world), LEADER, boot=DISABLED)
    seen = with_host(seen, OTHER, boot=Boot(None, "xfs"))
    findings = boot.check(ClusterFacts(cluster_state(world.cluster, seen), {}, NOW))
    assert [(finding.subject, finding.severity) for finding in findings] == [(FOLLOWER, "ok"), (LEADER, "warning")]
