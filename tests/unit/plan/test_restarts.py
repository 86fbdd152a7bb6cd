"""What is decided from the API servers' endpoints: how a member restarts, who gets all members, and who may stop."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING

import pytest
import yaml
from hypothesis import given
from hypothesis import strategies as st

from nornir_etcd.checks.deployment.apiserver import check
from nornir_etcd.checks.facts import ClusterFacts
from nornir_etcd.deployment.runtimes.container import Container
from nornir_etcd.etcd.answers import Alarm
from nornir_etcd.model.kubeadm_config import etcd_servers, with_etcd_servers
from nornir_etcd.model.observation import ApiServerState, FileState
from nornir_etcd.model.state import cluster_state
from nornir_etcd.plan.apiserver.endpoints import EndpointOptions
from nornir_etcd.plan.apiserver.planner import apiserver_downtime_warning
from nornir_etcd.plan.deployment.restart_method import restart_method
from nornir_etcd.plan.gate.question import Question
from nornir_etcd.plan.quorum import Margin
from nornir_etcd.plan.safe_to_stop import evaluate_stop
from nornir_etcd.unknown import Unknown
from tests.mentions import Mentions
from tests.refusal_lines import as_lines
from tests.unit.builders import NOW, World, deployed, differ
from tests.unit.commands import APISERVERS
from tests.unit.plan.apiservers import ALL, BALANCER, M1, M2, M3, OWN, with_apiservers
from tests.unit.plan.gate.situations import ENABLED, with_host

if TYPE_CHECKING:
    from nornir_etcd.model.state import ClusterState
    from nornir_etcd.plan.step import Plan


def state_of(world: World) -> ClusterState:
    return cluster_state(world.cluster, world.seen or world.observe())


def method(world: World) -> str:
    state = state_of(world)
    return restart_method(state.members[0], state)


@pytest.mark.parametrize(
    ("servers", "expected"),
    [
        ((), "take-out"),
        ((ALL, ALL, ALL), "take-out"),
        ((f"{OWN},{M2}", OWN), "take-out"),
        ((OWN, ALL, ALL), "end-apiserver"),
        ((f"{OWN},{M1}",), "end-apiserver"),
        ((ALL, M1), "replace"),
        (("", M1), "replace"),
        ((BALANCER,), "replace"),
        ((f"{OWN},{BALANCER}",), "replace"),
    ],
)
def test_a_manifest_is_taken_out_only_if_no_api_server_needs_its_member(
    servers: tuple[str, ...], expected: str
) -> None:
    assert method(with_apiservers(deployed(), *servers)) == expected


def test_an_endpoint_that_is_down_is_none() -> None:
    world = deployed(5)
    world[2].up = False
    assert method(with_apiservers(world, f"{OWN},{M2}")) == "end-apiserver"


def test_a_manifest_is_replaced_in_place_if_in_doubt_or_on_request() -> None:
    unread = deployed()
    unread[1].apiserver = Unknown("no answer")
    assert [method(world) for world in (unread, deployed(1), deployed(etcd_restart_pause_ms=0))] == 3 * ["replace"]


@pytest.mark.parametrize(
    ("ages", "expected"),
    [
        ((30,), "end-apiserver"),
        ((30, 90), "end-apiserver"),
        ((30, 90, 9000), "replace"),
        ((30, 700, 9000), "end-apiserver"),
    ],
)
def test_an_api_server_is_not_ended_a_third_time_during_its_back_off(ages: tuple[int, ...], expected: str) -> None:
    world = with_apiservers(deployed(), OWN)
    assert world.seen is not None
    host = world.seen.hosts["master-1"]
    assert isinstance(host.apiserver, ApiServerState)
    containers = tuple(
        Container(str(age), "CONTAINER_RUNNING", "", len(ages) - number, "", int(NOW.timestamp() - age) * 10**9)
        for number, age in enumerate(ages, 1)
    )
    world.seen.hosts["master-1"] = replace(host, apiserver=host.apiserver._replace(containers=containers))
    assert method(world) == expected


def test_a_manifest_that_is_still_out_is_put_back_before_anything_else_but_not_during_a_restore() -> None:
    world = deployed()
    differ(world[2])
    world[1].manifest = None
    world[1].up = False
    world[1].files = {"/etc/kubernetes/etcd.yaml.out": FileState("file")}
    plan = world.plan()
    assert ([step.id for step in plan.steps], plan.again) == (["master-1/put-manifest-back"], True)
    world[1].files["/etc/kubernetes/etcd.yaml.stopped"] = FileState("file")
    assert [refusal.code for refusal in world.plan().refusals] == ["restore.interrupted"]


def differing(**data: str) -> World:
    world = deployed(**data)
    for node in world.nodes.values():
        differ(node)
    return with_apiservers(world, OWN, OWN, ALL)


def changed(plan: Plan) -> list[str]:
    return [step.host for step in plan.steps if step.action == "replace-etcd-servers"]


@pytest.mark.parametrize(("setting", "is_suggested"), [("ask", True), ("keep", False)])
def test_a_deploy_changes_no_endpoints_unasked(setting: str, *, is_suggested: bool) -> None:
    world = differing(etcd_apiserver_endpoints=setting)
    plan = world.plan()
    state = state_of(world)
    assert changed(plan) == []
    notice = Mentions("API servers", "master-1, master-2", "20 s", without=["master-3"])
    assert (apiserver_downtime_warning(plan, state) == notice) == is_suggested
    findings = [(finding.subject, finding.severity) for finding in check(ClusterFacts(state, {}, NOW))]
    assert findings == [("master-1", "advice"), ("master-2", "advice"), ("master-3", "ok")] * is_suggested
    world.inputs = (EndpointOptions(all_members=True),)
    assert changed(world.plan()) == ["master-1", "master-2"] * is_suggested


def test_with_the_setting_api_servers_get_all_members_before_one_restarts() -> None:
    world = differing(etcd_apiserver_endpoints="all")
    plan = world.plan()
    assert [wave[0].action for wave in plan.waves[:3]] == [*2 * ["replace-etcd-servers"], "replace-manifest"]
    assert f"+    - --etcd-servers={OWN},{M1},{M3}\n" in plan.steps[1].diff
    assert apiserver_downtime_warning(plan, state_of(world)) == ""


def test_the_command_needs_healthy_members_and_leaves_a_load_balancer_alone() -> None:
    world = with_apiservers(deployed(), M1, BALANCER, ALL)
    plan = world.plan(command=APISERVERS)
    assert changed(plan) == ["master-1"]
    assert plan.notes == (Mentions("master-2", "unchanged", BALANCER),)
    world[3].up = False
    assert (
        "not all members are healthy: master-3;"
        in as_lines(with_apiservers(world, M1).plan(command=APISERVERS).refusals)[0]
    )


CONFIG = "apiVersion: kubeadm.k8s.io/{version}\netcd:\n  local: {{}}  # stays\n"
SECTIONS = st.sampled_from([None, {}, {"certSANs": ["on", "10.0.0.1"]}, {"timeoutForControlPlane": "4m0s"}])
ARGUMENTS = st.dictionaries(st.sampled_from(["etcd-servers", "v", "a"]), st.text(max_size=12), max_size=3)


@given(SECTIONS, ARGUMENTS, st.sampled_from(["v1beta3", "v1beta4"]), st.booleans())
def test_kubeadms_configuration_gets_the_members_and_keeps_all_else(
    section: dict[str, object] | None,
    arguments: dict[str, str],
    version: str,
    is_first: bool,
) -> None:
    def as_written(values: dict[str, str]) -> object:
        return values if version == "v1beta3" else [{"name": name, "value": value} for name, value in values.items()]

    present = {**(section or {}), "extraArgs": as_written(arguments)} if arguments else section
    parts = ["" if present is None else yaml.safe_dump({"apiServer": present}), CONFIG.format(version=version)]
    edited = with_etcd_servers("".join(parts if is_first else parts[::-1]), [M1, M2])
    expected = {**(section or {}), "extraArgs": as_written(arguments | {"etcd-servers": f"{M1},{M2}"})}
    assert yaml.safe_load(edited)["apiServer"] == expected
    assert parts[1] in edited
    assert (etcd_servers(edited), with_etcd_servers(edited, [M2, M1])) == ([M1, M2], edited)


@pytest.mark.parametrize("text", ["etcd: {external: {}}", "apiServer: 5", "apiServer: {extraArgs: [a]}", "{a: b}", "["])
def test_a_configuration_that_cannot_take_them_is_refused_in_one_line(text: str) -> None:
    with pytest.raises(
        ValueError, match=r"^(ClusterConfiguration has|apiServer\.extraArgs in|cannot add|not valid YAML)[^\n]*$"
    ):
        with_etcd_servers(text, [M1, M2])


def may_stop(world: World, number: int = 1) -> tuple[bool | None, str]:
    seen = world.seen or world.observe()
    for name in world.names:
        with_host(seen, name, boot=ENABLED, other_etcds=())
    question = Question("machine", cluster_state(world.cluster, seen), f"master-{number}")
    return evaluate_stop(question, accept_unknown=False)


@pytest.mark.parametrize(
    ("servers", "is_safe"),
    [((), True), ((OWN, OWN), True), (("", ALL), True), ((ALL,), False), ((OWN, M1), False), (("", M1), False)],
)
def test_a_host_may_stop_if_an_api_server_works_without_it(servers: tuple[str, ...], *, is_safe: bool) -> None:
    assert may_stop(with_apiservers(deployed(), *servers))[0] is is_safe


@given(st.sampled_from([1, 2, 3, 5]), st.sets(st.integers(1, 5)))
def test_a_host_may_stop_exactly_if_the_others_are_a_quorum(size: int, down: set[int]) -> None:
    world = deployed(size)
    for number in down & set(range(1, size + 1)):
        world[number].up = False
    safe, reason = may_stop(world)
    assert safe is (len(world.running - {"master-1"}) > size // 2)
    assert len(reason.splitlines()) == 1


def test_no_host_may_stop_beside_corrupt_data_or_a_member_that_is_about_to_restart() -> None:
    corrupt = deployed()
    restarting = deployed()
    corrupt.alarms = (Alarm(1, "CORRUPT"),)
    restarting.write(restarting[2])
    assert may_stop(corrupt) == (False, Mentions("CORRUPT", "`nornir-etcd members apply`"))
    assert may_stop(restarting) == (False, Mentions(Margin(1, 3), "master-2 restarts", "`nornir-etcd verify`"))
