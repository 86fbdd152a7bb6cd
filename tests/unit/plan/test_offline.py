"""When `maintain` stops a member for its defragmentation, and when it must not."""

from __future__ import annotations

import pytest

from nornir_etcd.etcd.versions import parse_version
from nornir_etcd.model.observation import FileState
from nornir_etcd.model.rows import ScriptRows
from nornir_etcd.model.state import cluster_state
from nornir_etcd.plan.actions import Action
from nornir_etcd.plan.data.backup_reason import OwnBackups
from nornir_etcd.plan.data.maintenance import Maintenance, hosts_to_stop, step_refusal
from nornir_etcd.plan.data.offline import tool_obstacle
from nornir_etcd.plan.step import Step
from nornir_etcd.plan.stop_start.base import tools_of
from nornir_etcd.unknown import Unknown
from tests.mentions import Mentions
from tests.refusal_lines import as_line, as_lines
from tests.unit.builders import NOW, World, deployed
from tests.unit.checks.seen import explained
from tests.unit.plan.maintenance import COMPACTION, IN_TURN, QUOTA, cluster, desired, ids, planned
from tests.unit.refused import Refused

STOPS = [step.replace("defragment", "defragment-offline") for step in IN_TURN]
POD = "pid 7\ntool etcdutl\n"
SERVICE = "pid 7\n"
MARK = {"/var/lib/etcd/member/snap/.defragmenting": FileState("directory")}


def old(*, full: bool = False, size: int = 3, **data: object) -> World:
    return cluster(QUOTA if full else 1000, 300, alarm=full, world=deployed(size, etcd_version="3.5.16-0", **data))


def obstacle(world: World, text: str | None) -> str:
    member = cluster_state(world.cluster, world.seen).member("master-1")
    return as_line(tool_obstacle(member, None if text is None else ScriptRows.parse(text)))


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


def test_one_member_that_cannot_be_stopped_refuses_a_whole_repair_but_not_the_others_free_space() -> None:
    tools = {"master-3": Unknown("no route")}
    (refusal,) = planned(old(full=True), Maintenance(tools=tools)).refusals
    assert refusal == Refused("defragment.unsafe", "master-3", "not known", "tool", "no route")
    assert ids(old(), Maintenance(accept_restart=True, tools=tools)) == ["master-1/save-backup", STOPS[0], *STOPS[2:]]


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
        ("", Mentions("/var/lib/etcd/member/snap/db", "open", "etcd_data_dir")),
        ("pid 7", Mentions("etcdutl", "etcdctl", "3.5.16")),
        (f"{POD}link /db", Mentions("/db is a link")),
    ],
)
def test_what_the_host_shows_keeps_a_static_pod_running(text: str, cause: Mentions) -> None:
    assert obstacle(old(), POD) == ""
    assert obstacle(old(), text) == cause


def test_a_service_gets_a_missing_tool_only_from_the_programs_that_the_inventory_names() -> None:
    tools = {"master-3": ScriptRows.parse(SERVICE)}
    assert (
        "set etcd_programs"
        in as_lines(planned(old(full=True, etcd_deploy_mode="systemd"), Maintenance(tools=tools)).refusals)[0]
    )
    world = old(full=True, etcd_deploy_mode="systemd", etcd_programs="/srv/etcd")
    assert ids(world, Maintenance(tools=tools))[:3] == ["master-3/pull-image", *COMPACTION]
    assert "the host has no etcdutl" in obstacle(world, SERVICE), "right before the stop, it must be there"


@pytest.mark.parametrize("size", [1, 3])
def test_a_member_that_a_run_has_stopped_is_started_first_even_without_a_quorum(size: int) -> None:
    world = deployed(size, etcd_version="3.5.16-0")
    world[1].up = False
    world[1].manifest = None
    world[1].files = MARK | {"/etc/kubernetes/etcd.yaml.out": FileState("file")}
    assert (ids(world), planned(world).again) == (["master-1/finish-defragmentation"], True)
    remedies = {one.code: one.remedy for one in explained(world) if one.subject in {"example", "master-1"}}
    for code in ("cluster.unfinished", "container.down", "manifest.drift"):
        assert "`nornir-etcd maintain`" in remedies[code]
    assert [step.id for step in world.plan().steps] == ["master-1/finish-defragmentation"], "deploy continues it too"


def test_a_member_that_people_have_stopped_stays_stopped() -> None:
    world = deployed(etcd_version="3.5.16-0")
    world[1].up = False
    world[1].manifest = None
    world[1].files = MARK
    assert ids(world) == []
