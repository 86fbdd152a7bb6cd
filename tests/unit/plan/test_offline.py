"""When `maintain` stops a member for its defragmentation, and when it must not."""

from __future__ import annotations

from dataclasses import replace

import pytest

from nornir_etcd.etcd.versions import parse_version
from nornir_etcd.model.definition import command_flags
from nornir_etcd.model.observation import FileState, Kubelet, Manifests
from nornir_etcd.model.state import cluster_state
from nornir_etcd.offline.base import StartReading, tools_of
from nornir_etcd.plan.actions import Action
from nornir_etcd.plan.data.backup_reason import OwnBackups
from nornir_etcd.plan.data.maintenance import Maintenance, hosts_to_stop, step_refusal
from nornir_etcd.plan.data.offline import stop_obstacle
from nornir_etcd.plan.step import Step
from nornir_etcd.unknown import Unknown
from tests.refusal_lines import as_line, as_lines
from tests.unit.builders import NOW, World, deployed, more_authorities
from tests.unit.checks.seen import found, host
from tests.unit.plan.test_maintenance import COMPACTION, IN_TURN, QUOTA, cluster, desired, ids, planned

STOPS = [step.replace("defragment", "defragment-offline") for step in IN_TURN]
POD = "pid 7\ntool etcdutl\n"
SERVICE = "pid 7\nLoadState loaded\nActiveState active\n"
MARK = {"/var/lib/etcd/member/snap/.defragmenting": FileState("directory")}


def old(*, full: bool = False, size: int = 3, **data: object) -> World:
    return cluster(QUOTA if full else 1000, 300, alarm=full, world=deployed(size, etcd_version="3.5.16-0", **data))


def obstacle(world: World, text: str | None) -> str:
    member = cluster_state(world.cluster, world.seen).member("master-1")
    return as_line(stop_obstacle(member, None if text is None else StartReading.parse(text)))


def test_free_space_is_only_worth_a_restart_if_that_is_asked_and_a_backup_comes_first() -> None:
    assert ids(old()) == []
    assert "accept" in planned(old()).notes[0]
    assert ids(old(), Maintenance(accept_restart=True), OwnBackups((NOW,))) == ["master-1/save-backup", *STOPS]


def test_a_full_database_is_repaired_unasked() -> None:
    world = old(full=True)
    assert ids(world) == [*COMPACTION, *STOPS, "master-2/disarm-nospace"]


def test_only_hosts_whose_members_would_stop_are_read() -> None:
    for world, hosts in ((old(), set()), (old(full=True), old().names), (cluster(QUOTA, 300, alarm=True), set())):
        assert hosts_to_stop(desired(world), cluster_state(world.cluster, world.seen)) == hosts


@pytest.mark.parametrize("size", [1, 2])
def test_one_or_two_members_need_accepted_downtime(size: int) -> None:
    world = old(full=True, size=size)
    assert "downtime" in as_lines(planned(world).refusals)[0]
    assert sum(step.endswith("offline") for step in ids(world, accept_downtime=True)) == size


def test_one_member_that_may_not_start_again_refuses_a_whole_repair_but_not_the_others_free_space() -> None:
    starts = {"master-3": Unknown("no route")}
    (refusal,) = as_lines(planned(old(full=True), Maintenance(starts=starts)).refusals)
    assert refusal.endswith("it is not known whether it would start again: no route")
    assert ids(old(), Maintenance(accept_restart=True, starts=starts)) == ["master-1/save-backup", STOPS[0], *STOPS[2:]]


def test_a_member_that_went_back_to_an_old_release_since_the_plan_is_not_defragmented_while_it_runs() -> None:
    world = old(full=True)
    step = Step("master-1", Action.DEFRAGMENT, "")
    assert "another release" in as_line(step_refusal(step, cluster_state(world.cluster, world.seen), desired(world)))


@pytest.mark.parametrize(
    ("release", "tools"), [("3.4.23", ("etcdctl",)), ("3.5.6", ("etcdutl", "etcdctl")), ("3.6.4", ("etcdutl",))]
)
def test_each_release_has_its_tools(release: str, tools: tuple[str, ...]) -> None:
    assert tools_of(parse_version(release)) == tools


@pytest.mark.parametrize(
    ("text", "cause"),
    [
        ("", "no etcd has /var/lib/etcd/member/snap/db open; correct etcd_data_dir"),
        ("pid 7", "no etcdutl or etcdctl of 3.5.16 could be run from "),
        (f"{POD}missing /pki/ca.crt", "/pki/ca.crt is missing"),
        (f"{POD}denied /pki/ca.crt", "can no longer open /pki/ca.crt"),
        (f"{POD}link /db", "/db is a link"),
    ],
)
def test_what_the_host_shows_keeps_a_static_pod_running(text: str, cause: str) -> None:
    assert obstacle(old(), POD) == ""
    assert cause in obstacle(old(), text)


@pytest.mark.parametrize(
    ("details", "cause"),
    [
        ({"kubelets": ()}, "no kubelet runs"),
        ({"kubelets": Unknown("denied")}, "not known whether a kubelet runs"),
        ({"kubelets": (Kubelet(1, "other", "a flag", "/elsewhere"),)}, "no kubelet is known to run static Pods"),
        ({"manifests": Manifests(("etcd.bak",), ("etcd.bak",))}, "another Pod or container named etcd: etcd.bak"),
    ],
)
def test_a_static_pod_needs_its_kubelet(details: dict[str, object], cause: str) -> None:
    world = old()
    host(world, "master-1", host_details=world.seen.hosts["master-1"].host_details._replace(**details))
    assert cause in obstacle(world, None)


def test_a_static_pod_needs_the_image_that_runs_without_a_registry() -> None:
    world = old()
    seen = world.seen.hosts["master-1"]
    paths = world.state.member("master-1").paths
    host(world, "master-1", images={})
    assert "no longer has the image" in obstacle(world, None)
    host(world, "master-1", images=dict.fromkeys(seen.images, "sha256:other"))
    assert "is not the image that runs" in obstacle(world, None)
    always = seen.texts[paths.pod].replace("IfNotPresent", "Always")
    host(world, "master-1", images=seen.images, texts=seen.texts | {paths.pod: always})
    assert "at every start" in obstacle(world, None)


def test_a_manifest_that_is_newer_than_its_container_must_have_the_flags_that_run() -> None:
    world = old()
    seen = world.seen.hosts["master-1"]
    host(world, "master-1", containers=(replace(seen.container, created_ns=10**9),))
    words = "".join(f"word --{name}={value}\n" for name, value in command_flags(world[1].manifest).items())
    assert obstacle(world, POD + words) == ""
    assert "--name in " in obstacle(world, POD + words.replace("--name=", "--name=other"))
    assert "--log-level in " in obstacle(world, f"{POD}{words}word --log-level=info")


def test_a_ca_that_was_replaced_on_the_disk_would_shut_the_member_out() -> None:
    world = old()
    seen = world.seen.hosts["master-1"]
    paths = world.state.member("master-1").paths
    other = more_authorities()[0].pem.decode()
    for text, cause in ((other, "no CA in "), ("garbage", "no readable certificate")):
        host(world, "master-1", texts=seen.texts | {paths.peer_trusted_ca: text})
        assert cause in obstacle(world, None)


@pytest.mark.parametrize(
    ("line", "cause"),
    [
        ("LoadState not-found", "systemd has not loaded etcd.service (not-found)"),
        ("ActiveState inactive", "is not run by etcd.service"),
        ("outside yes", "is not run by etcd.service"),
        ("Transient yes", "is transient"),
        ("RefuseManualStart yes", "has RefuseManualStart=yes"),
        ("bound patroni.service", "patroni.service would stop"),
        ("replaced /usr/bin/etcd", "/usr/bin/etcd is no longer the program that runs"),
        ("pulls etcd:3", "no longer has the image that runs as etcd:3"),
        ("unset ETCD_NAME", "etcd runs with ETCD_NAME"),
        ("changed /etc/default/etcd", "/etc/default/etcd was changed after etcd started"),
    ],
)
def test_what_systemd_shows_keeps_a_service_running(line: str, cause: str) -> None:
    world = old(etcd_deploy_mode="systemd")
    fine = f"{SERVICE}tool /usr/bin/etcdutl"
    assert obstacle(world, fine) == ""
    assert cause in obstacle(world, f"{line}\n{fine}")


def test_a_service_gets_a_missing_tool_only_from_the_programs_that_the_inventory_names() -> None:
    starts = {"master-3": StartReading.parse(SERVICE)}
    assert (
        "set etcd_programs"
        in as_lines(planned(old(full=True, etcd_deploy_mode="systemd"), Maintenance(starts=starts)).refusals)[0]
    )
    world = old(full=True, etcd_deploy_mode="systemd", etcd_programs="/srv/etcd")
    assert ids(world, Maintenance(starts=starts))[:3] == ["master-3/pull-image", *COMPACTION]
    assert "the host has no etcdutl" in obstacle(world, SERVICE), "right before the stop, it must be there"


@pytest.mark.parametrize("size", [1, 3])
def test_a_member_that_a_run_has_stopped_is_started_first_even_without_a_quorum(size: int) -> None:
    world = deployed(size, etcd_version="3.5.16-0")
    world[1].up = False
    world[1].manifest = None
    world[1].files = MARK | {"/etc/kubernetes/etcd.yaml.out": FileState("file")}
    assert (ids(world), planned(world).again) == (["master-1/finish-defragmentation"], True)
    for code in ("container.down", "manifest.drift"):
        assert "stopped for a defragmentation" in found(world, code).message
        assert "`nornir-etcd maintain`" in found(world, code).remedy


def test_a_member_that_people_have_stopped_stays_stopped() -> None:
    world = deployed(etcd_version="3.5.16-0")
    world[1].up = False
    world[1].manifest = None
    world[1].files = MARK
    assert ids(world) == []
