"""No member is started with an address for its metrics that it cannot bind, and kubeadm gets one for all hosts."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import pytest

from nornir_etcd.engine.preflight import run_preflight
from nornir_etcd.model.cluster import load_clusters
from nornir_etcd.model.in_place import edited_in_place
from nornir_etcd.model.observation import ClusterObservation, HostObservation, Listener
from nornir_etcd.model.refusal import Refusal
from nornir_etcd.model.state import cluster_state
from nornir_etcd.plan.apiserver.planner import KubeadmConfig
from nornir_etcd.plan.deployment.metrics import with_kubeadm_metrics
from nornir_etcd.plan.deployment.other_tools import tool_notes
from nornir_etcd.plan.ports import conflicts
from nornir_etcd.plan.step import Plan
from nornir_etcd.settings import HostVariables
from nornir_etcd.unknown import Maybe, Unknown
from tests.refusal_lines import as_lines
from tests.unit.builders import NOW, deployed, make_cluster
from tests.unit.commands import DEPLOY, command_of, desired_by
from tests.unit.deployment.files.pod_samples import KUBEADM_ETCD
from tests.unit.deployment.modes.members import member
from tests.unit.refused import Refused

SECOND = "198.51.100.7"
EXPORTER = Listener(2381, SECOND, 4711, "exporter")
CONFIGURATION = "apiVersion: kubeadm.k8s.io/v1beta4\netcd:\n  local:\n    dataDir: /var/lib/etcd\n"


def refusals(value: str, *listeners: Listener, **seen: Any) -> list[Refusal]:
    """Why a running cluster does not get a value, if its first host has further listeners."""
    world = deployed()
    world.want(etcd_metrics_address=value)
    observation = world.observe()
    host = observation.hosts["master-1"]
    assert not isinstance(host.listeners, Unknown)
    hosts = {**observation.hosts, "master-1": replace(host, listeners=(*host.listeners, *listeners), **seen)}
    desired = desired_by(DEPLOY, world.cluster, world.expected, world.names, NOW)
    plan, _ = run_preflight(DEPLOY.preflight, desired, replace(observation, hosts=hosts), world.plan())
    assert bool(plan.steps) != bool(plan.refusals)
    return list(plan.refusals)


@pytest.mark.costly
def test_an_address_that_the_host_lacks_is_refused() -> None:
    assert refusals(SECOND, addresses=frozenset({"192.0.2.11", SECOND})) == []
    assert refusals(SECOND, addresses=Unknown("ip is missing")) == []
    (refusal,) = refusals(SECOND, addresses=frozenset({"192.0.2.11"}))
    assert refusal == Refused("metrics.address", "master-1", "etcd_metrics_address", SECOND, "not an address")


@pytest.mark.parametrize(("value", "is_taken"), [("all", True), (SECOND, True), ("member", False)])
def test_a_port_that_another_program_has_is_refused_although_the_member_is_healthy(
    value: str, *, is_taken: bool
) -> None:
    taken = Refused("metrics.address", "master-1", "2381", SECOND, "exporter")
    assert refusals(value, EXPORTER) == [taken] * is_taken
    one = make_cluster(etcd_metrics_address=value).members[0]
    assert conflicts([EXPORTER, EXPORTER._replace(port=2379)], one) == [EXPORTER] * is_taken


def test_the_members_own_socket_is_no_obstacle() -> None:
    assert refusals("all", Listener(2381, "127.0.0.1")) == []


def planned(*values: str | None, config: Maybe[str] | None = CONFIGURATION, again: bool = False) -> Plan:
    """What `deploy --update-kubeadm-config` adds to a plan, for hosts with these values."""
    data = [{"etcd_preset": "kubeadm"} | ({"etcd_metrics_address": value} if value else {}) for value in values]
    hosts = [HostVariables(f"cp{at}", f"192.0.2.{at}", (("data", each),)) for at, each in enumerate(data, 1)]
    (cluster,), _ = load_clusters(hosts)
    seen = {host.name: HostObservation(host.name) for host in hosts}
    desired = desired_by(command_of("deploy", update_kubeadm_config=True), cluster, {}, frozenset(), NOW)
    desired = desired.with_inputs(desired.get(KubeadmConfig)._replace(text=config))
    return with_kubeadm_metrics(Plan(again=again), desired, cluster_state(cluster, ClusterObservation(0.0, seen, {})))


def test_kubeadm_gets_all_addresses_in_the_last_round() -> None:
    (step,) = planned("all", "::", "all").steps
    assert step.id == "cp1/update-kubeadm-metrics"
    assert "http://0.0.0.0:2381" in step.diff
    assert not planned("all", again=True).steps
    assert planned("127.0.0.1") == Plan()


@pytest.mark.parametrize(
    ("values", "config", "problem"),
    [
        (["member"], CONFIGURATION, "one value for all hosts"),
        (["all", "all", None], CONFIGURATION, "one value for all hosts"),
        ([None], CONFIGURATION, "etcd_metrics_address is not set"),
        (["all"], "etcd: {external: {}}\n", "has no etcd.local"),
        (["all"], Unknown("kubectl is missing"), "kubectl is missing"),
        (["all"], None, "kubeadm did not build this cluster"),
    ],
)
def test_what_kubeadm_cannot_keep_is_refused(values: list[str | None], config: Maybe[str] | None, problem: str) -> None:
    (refusal,) = as_lines(planned(*values, config=config).refusals)
    assert problem in refusal


@pytest.mark.parametrize(
    ("value", "updates", "remedies"),
    [
        ("all", False, ["to keep it, run `nornir-etcd deploy --update-kubeadm-config`"]),
        ("all", True, []),
        ("member", False, ["run `nornir-etcd deploy` after it"]),
    ],
)
def test_a_note_shows_how_to_keep_it(value: str, remedies: list[str], *, updates: bool) -> None:
    found = member(KUBEADM_ETCD, etcd_metrics_address=value)
    command = command_of("deploy", update_kubeadm_config=updates)
    notes = tool_notes([found], desired_by(command, make_cluster(), {"cp1": edited_in_place(found)}, frozenset(), NOW))
    assert len(notes) == len(remedies)
    assert all(remedy in note for remedy, note in zip(remedies, notes, strict=True))
