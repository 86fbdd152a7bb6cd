"""Members that run in another form of deployment than expected are moved, one at a time, on their own data."""

from __future__ import annotations

from dataclasses import replace

import pytest

from nornir_etcd.model.state import cluster_state
from nornir_etcd.plan.deployment import moves
from nornir_etcd.plan.step import Step
from tests.mentions import Mentions
from tests.refusal_lines import as_lines
from tests.unit.builders import World, deployed
from tests.unit.commands import UPGRADE
from tests.unit.plan.deployments import FILE, NONE, POD, UNIT, served_by_services, service
from tests.unit.refused import Refused

UNIT_MOVING = "/etc/systemd/etcd.service.moving"
UNIT_FORMER = "/etc/systemd/etcd.service.former"


def interrupted(world: World, name: str, *, placed: bool) -> None:
    """Leave a host as a controller does that was killed after the service had stopped, or the manifest was placed."""
    assert world.seen is not None
    host = world.seen.hosts[name]
    manifest = world.expected[name]
    files = host.files | {UNIT: NONE, UNIT_MOVING: FILE, UNIT_FORMER: FILE, POD: FILE if placed else NONE}
    texts = {path: text for path, text in host.texts.items() if path not in {UNIT, POD}}
    texts |= {UNIT_FORMER: service(manifest)} | ({POD: manifest} if placed else {})
    world.seen.hosts[name] = replace(host, files=files, texts=texts, containers=(), listeners=())
    world.nodes[name].up = False
    world.seen.endpoints.update({name: world.observe().endpoints[name]})


def test_services_are_moved_one_at_a_time_after_a_backup_with_the_leader_last() -> None:
    planned = served_by_services().plan()
    assert [[step.id for step in wave] for wave in planned.waves] == [
        ["master-1/save-backup"],
        ["master-1/move-member"],
        ["master-3/move-member"],
        ["master-2/move-leader"],
        ["master-2/move-member"],
    ]
    step = planned.waves[1][0]
    assert (step.disruptive, step.margin[:14]) == (True, "2 of 3 voters ")
    assert step.reason == Mentions("etcd.service", "to a static Pod", "keeps its data", "follower")


def test_a_dry_run_shows_what_is_stopped_and_the_whole_new_text() -> None:
    world = served_by_services(1)
    _, step = world.plan().steps
    lines = step.diff.splitlines()
    assert lines[0] == Mentions("#", "etcd.service", "stopped", "disabled", UNIT, f"as {UNIT_FORMER}")
    assert [line[1:] for line in lines if line.startswith("+") and not line.startswith("+++")] == world.expected[
        "master-1"
    ].splitlines()
    assert Mentions("example", "go back", "etcd_deploy_mode to systemd", "`nornir-etcd deploy`") in world.plan().notes


@pytest.mark.parametrize("placed", [False, True])
def test_an_interrupted_move_is_finished_before_another_member_is_stopped(placed: bool) -> None:
    world = served_by_services()
    interrupted(world, "master-3", placed=placed)
    steps = [step.id for step in world.plan().steps if step.action != "move-leader"]
    assert steps == ["master-3/move-member", "master-1/move-member", "master-2/move-member"]
    assert not world.plan().steps[0].disruptive


def test_a_member_that_does_not_come_up_is_moved_back_and_one_that_answers_is_not() -> None:
    world = served_by_services()
    assert "the move had not begun" in str(way_back(world, "master-3"))
    interrupted(world, "master-3", placed=True)
    back = way_back(world, "master-3")
    assert isinstance(back, Step)
    assert (back.action, back.reason) == ("move-back", Mentions("back to", "etcd.service"))
    world.nodes["master-3"].up = True
    assert world.seen is not None
    world.seen.endpoints.update(world.observe().endpoints)
    assert "it now answers" in str(way_back(world, "master-3"))


def way_back(world: World, host: str) -> Step | str:
    assert world.seen is not None
    return moves.undo_move(cluster_state(world.cluster, world.seen), host)


@pytest.mark.parametrize(
    ("flags", "refusal"),
    [
        ({"wal-dir": "/wal"}, Refused("data.elsewhere", "master-1", "WAL", "/wal", "stop etcd")),
        ({"config-file": "/etc/etcd.yml"}, Refused("move.impossible", "master-1", "settings", "/etc/etcd.yml")),
        ({"data-dir": "/srv/etcd"}, Refused("data.elsewhere", "master-1", "/var/lib/etcd", "in /srv/etcd")),
    ],
)
def test_a_service_that_a_static_pod_cannot_replace_is_left_alone(flags: dict[str, str], refusal: Refused) -> None:
    assert refusal in served_by_services(**flags).plan().refusals


def test_the_service_of_another_tool_is_left_alone_without_its_settings() -> None:
    world = served_by_services(**{"cert-file": "/etc/ssl/etcd/ssl/member-node1.pem"})
    assert world.seen is not None
    for name, host in world.seen.hosts.items():
        text = host.texts[UNIT].replace("TrustedCA=x\n", "")
        world.seen.hosts[name] = replace(host, texts=host.texts | {UNIT: text})
    assert f"{UNIT} was written by another tool" in "\n".join(as_lines(world.plan().refusals))


def test_a_cluster_is_moved_before_an_upgrade() -> None:
    world = served_by_services(1)
    planned = world.plan(command=UPGRADE)
    assert planned.refusals == (
        Refused("move.pending", "master-1", "etcd_deploy_mode", UNIT, "to systemd", "`nornir-etcd deploy`"),
    )


def test_a_unit_that_another_tool_has_written_again_starts_a_second_etcd() -> None:
    world = deployed()
    seen = world.observe()
    name = "master-1"
    host = seen.hosts[name]
    for flags, twice in ({}, True), ({"data-dir": "/var/lib/etcd-events"}, False):
        texts = host.texts | {UNIT: service(world.expected[name], **flags)}
        seen.hosts[name] = replace(host, files=host.files | {UNIT: FILE}, texts=texts)
        assert cluster_state(world.cluster, seen).member(name).starts_twice == twice
