"""Which node a host is, whose cordon it has, and what keeps its Pods there."""

from __future__ import annotations

import json
from typing import Any

import pytest

from nornir_etcd.model.node import FIELD_MANAGER, MachineIdentity, parse_budgets, parse_node, parse_pods
from nornir_etcd.plan.drain import (
    DrainOptions,
    budget_obstacles,
    loss_refusals,
    matching_nodes,
    pods_to_evict,
    why_not_back,
    why_not_drained,
)
from tests.mentions import Mentions
from tests.unit.program import ROOT


def recorded(name: str) -> Any:
    """Return a shortened answer of Kubernetes 1.34."""
    return json.loads((ROOT / f"tests/data/kubernetes/{name}.json").read_text())


NODE = parse_node(recorded("node"))
POD, STATIC_POD = parse_pods(recorded("pods"))
(BUDGET,) = parse_budgets(recorded("budgets"))


def identity(facts: str) -> MachineIdentity:
    machine_id, boot_id, *addresses = facts.split(",")
    return MachineIdentity(machine_id, boot_id, frozenset(addresses))


@pytest.mark.parametrize(
    ("host", "nodes", "expected"),
    [
        pytest.param("m,b,1", {"own": "m,old,1", "clone": "m,c,2"}, ["own"], id="rebooted clone"),
        pytest.param("m,b,1,9", {"own": "m,b,7", "other": "n,c,9"}, ["own"], id="virtual address"),
        pytest.param("m,b,1", {"own": "m,b,1", "former": "m,old,1"}, ["own"], id="renamed"),
        pytest.param("m,b,1", {"a": "m,b,1", "b": "m,b,1"}, ["a", "b"], id="registered twice"),
        pytest.param(",b,1", {"other": ",c,1"}, [], id="same address in another network"),
        pytest.param("m,b,1", {}, [], id="no nodes"),
    ],
)
def test_a_node_is_recognised_by_two_facts(host: str, nodes: dict[str, str], expected: list[str]) -> None:
    assert matching_nodes(identity(host), {name: identity(facts) for name, facts in nodes.items()}) == expected


def test_a_cordon_is_a_runbooks_own_only_with_its_annotation_and_without_another_manager() -> None:
    by_kubectl = NODE._replace(annotated_by="patch")
    own = by_kubectl._replace(cordon_managers=frozenset({FIELD_MANAGER}))
    assert own.is_cordoned_by("patch")
    assert own._replace(cordon_managers=frozenset()).is_cordoned_by("patch")
    assert not own.is_cordoned_by("other")
    assert not by_kubectl.is_cordoned_by("patch")


def test_ready_only_counts_if_the_kubelet_has_reported_it_since_the_boot() -> None:
    assert not why_not_back(NODE, NODE.boot_id)
    assert why_not_back(NODE, "later")
    assert why_not_back(NODE._replace(is_ready=False), NODE.boot_id)


def test_a_drain_does_not_wait_for_static_finished_and_daemon_pods() -> None:
    staying = [STATIC_POD, POD._replace(is_finished=True), POD._replace(controller="DaemonSet")]
    assert pods_to_evict([*staying, POD]) == [POD]


def test_each_loss_has_its_own_confirmation() -> None:
    def codes(**accepted: bool) -> list[str]:
        return [
            refusal.code for refusal in loss_refusals("a", [POD._replace(controller="")], DrainOptions(1, **accepted))
        ]

    assert codes(delete_bare_pods=True) == ["drain.empty_dir"]
    assert codes(delete_emptydir_data=True) == ["drain.bare_pod"]


@pytest.mark.parametrize(
    ("selector", "covers"),
    [
        (None, False),
        ({}, True),
        ({"matchLabels": {"app": "pinned", "tier": "web"}}, False),
        ({"matchExpressions": [{"key": "app", "operator": "In", "values": ["a", "pinned"]}]}, True),
        ({"matchExpressions": [{"key": "app", "operator": "NotIn", "values": ["pinned"]}]}, False),
        ({"matchExpressions": [{"key": "app", "operator": "Exists"}]}, True),
        ({"matchExpressions": [{"key": "app", "operator": "DoesNotExist"}]}, False),
    ],
)
def test_a_budget_covers_the_pods_of_its_selector_and_namespace(selector: object, *, covers: bool) -> None:
    body = recorded("budgets")
    body["items"][0]["spec"]["selector"] = selector
    (budget,) = parse_budgets(body)
    assert budget.covers(POD) == covers
    assert not budget.covers(POD._replace(namespace="other"))


def test_a_budget_is_only_blamed_if_it_blocks() -> None:
    generous = BUDGET._replace(allowed=1)
    assert budget_obstacles([POD] * 50, [BUDGET]) == Mentions(str(POD), BUDGET.name, "47")
    assert budget_obstacles([POD], [generous, generous._replace(name="second")]) == Mentions(BUDGET.name, "second")
    assert why_not_drained([POD], [generous], "denied")[0] == Mentions(str(POD), "denied", without=[BUDGET.name])
    leaving = POD._replace(is_terminating=True)
    assert why_not_drained([leaving], [BUDGET], "")[0] == Mentions(str(POD), without=[BUDGET.name])


@pytest.mark.parametrize(("version", "is_evicted"), [("apps/v1", False), ("apps.kruise.io/v1alpha1", True)])
def test_only_a_daemon_set_of_kubernetes_keeps_its_pods(version: str, is_evicted: bool) -> None:
    answer = recorded("pods")
    answer["items"][0]["metadata"]["ownerReferences"] = [
        {"apiVersion": version, "kind": "DaemonSet", "controller": True}
    ]
    assert bool(pods_to_evict(parse_pods(answer))) == is_evicted
