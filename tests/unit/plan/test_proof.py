"""Advice that moves data away or rebuilds a cluster needs proof, and "" or 0 for an unknown value is none."""

from __future__ import annotations

from dataclasses import replace
from unittest.mock import ANY

import pytest

from nornir_etcd.deployment.runtimes.container import Container
from nornir_etcd.exceptions import AuthenticationFailed
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.observation import DataDirectory, FileState, HostObservation
from nornir_etcd.model.state import cluster_state
from nornir_etcd.observe.host import with_binary_as_image
from nornir_etcd.plan.live import leader_of
from nornir_etcd.unknown import Unknown
from tests.mentions import Mentions
from tests.unit.builders import ABSENT, World, deployed, make_cluster
from tests.unit.checks.seen import DEAD, OK, UNKNOWN, endpoint, findings, found, host, status
from tests.unit.commands import MEMBERS
from tests.unit.refused import Refused

KUBEADM = {"etcd_preset": "kubeadm"}
UNIT = "/etc/systemd/system/etcd.service"


def of_other_ids(stopped: int, **data: str) -> World:
    """Return a cluster whose IDs are not those of a bootstrap. The manifests of the last members are moved out."""
    world = deployed()
    world.cluster = make_cluster(**data)
    world._ids = (world.cluster, (0xC, {f"master-{number}": number for number in (1, 2, 3)}))
    for number, node in enumerate(world.nodes.values(), 1):
        node.member = world.cluster.member(node.name)
        node.data = DataDirectory("member", number, 0xC, ("member",))
        node.placed = node.placed if world.cluster.managed else None
        if number > 3 - stopped:
            node.up = False
            node.manifest = None
    return world


def advice(world: World) -> str:
    """Return all that verify reports as a problem."""
    return "\n".join(f"{one.message}; {one.remedy}" for one in findings(world).values() if one.severity is not OK)


@pytest.mark.parametrize("stopped", [2, 3])
def test_our_own_members_start_again_after_a_restore_has_changed_their_ids(stopped: int) -> None:
    world = of_other_ids(stopped)
    assert [step.action for step in world.plan().steps] == ["start-member"] * stopped
    assert not any(word in advice(world) for word in ("foreign", "away", "recover"))


@pytest.mark.parametrize("stopped", [1, 2, 3])
def test_the_manifests_of_another_tool_are_to_be_put_back(stopped: int) -> None:
    world = of_other_ids(stopped, **KUBEADM)
    remedy = found(world, "container.down", "master-3").remedy
    assert remedy.startswith("put the file back at /etc/kubernetes/manifests/etcd.yaml; ")
    assert ("nornir-etcd deploy" in remedy) == (stopped < 3)
    assert not any(word in advice(world) for word in ("foreign", "away", "recover"))


def test_no_manifest_is_made_up_for_a_cluster_of_another_tool() -> None:
    assert of_other_ids(3, **KUBEADM).plan().refusals.count(Refused("file.missing", ANY, "no other member")) == 3


def test_only_the_host_that_differs_from_a_quorum_of_disks_is_named() -> None:
    world = of_other_ids(3)
    world[3].data = DataDirectory("member", 3, 0xD, ("member",))
    (refusal,) = world.plan().refusals
    assert refusal == Refused(
        "data.foreign", "master-3", "/var/lib/etcd", "member 3 of cluster d", "cluster c", "nothing shows"
    )


def test_of_two_disks_that_differ_neither_is_called_foreign() -> None:
    world = of_other_ids(3)
    world[2].data = ABSENT
    world[3].data = DataDirectory("member", 3, 0xD, ("member",))
    assert "foreign" not in world.refusals()
    assert world.refusals().count("nothing shows which data is right") == 2


def test_data_that_a_stopped_member_needs_is_not_to_be_moved_away() -> None:
    world = deployed(5)
    world[4].up = world[5].up = False
    world[4].data, world[5].data = world[5].data, world[4].data
    assert "member master-5 may need it" in world.refusals()
    assert "away" not in world.refusals()


def test_a_member_that_is_only_stopped_keeps_its_data() -> None:
    world = deployed()
    world[3].up = False
    (note,) = world.plan(command=MEMBERS).notes
    assert note == Mentions("has its data", "not healthy")
    assert "away" not in note


@pytest.mark.parametrize(
    ("lost", "remedy"),
    [
        (0, Mentions("start etcd", "master-2, master-3", without=["master-1"])),
        (1, Mentions("start etcd", "master-2", without=["master-1", "master-3"])),
        (2, Mentions("too few", "`nornir-etcd recover`")),
    ],
)
def test_a_recovery_is_only_advised_if_too_few_members_have_data(lost: int, remedy: Mentions) -> None:
    world = deployed()
    world[2].up = world[3].up = False
    for number in range(4 - lost, 4):
        world[number].data = ABSENT
    assert found(world, "cluster.quorum", "example").remedy == remedy
    assert ("recover" in advice(world)) == (lost == 2)


def test_no_host_is_given_up_while_a_quorum_has_its_data() -> None:
    world = deployed()
    world[2].up = world[3].up = False
    world[3].error = DEAD
    assert "recover" not in advice(world)


def test_a_host_that_refuses_the_login_is_not_lost() -> None:
    world = deployed()
    for number in (2, 3):
        world[number].up = False
        world[number].error = DEAD
    for name in ("master-2", "master-3"):
        host(world, name, refusal=AuthenticationFailed("login"))
    assert found(world, "cluster.quorum", "example").remedy == Mentions("data", "master-2, master-3", "could not")


def test_an_etcd_that_is_not_the_member_is_no_reason_to_replace_it() -> None:
    world = deployed()
    endpoint(world, "master-3", hash=world[3].hash._replace(hash=1))
    status(world, "master-3", cluster_id=0xD)
    assert "members apply" not in found(world, "cluster.hash", "example").remedy


@pytest.mark.parametrize(
    ("unit", "mask", "command"),
    [
        (UNIT, UNIT, "systemctl unmask etcd.service"),
        ("/usr/lib/systemd/system/etcd.service", UNIT, "systemctl unmask etcd.service"),
        ("/lib/systemd/system/etcd.service", "/run/systemd/system/etcd.service", "systemctl unmask --runtime etcd."),
    ],
)
def test_a_masked_unit_is_named(unit: str, mask: str, command: str) -> None:
    world = of_other_ids(1, etcd_deploy_mode="systemd", etcd_unit_path=unit)
    assert mask in world.state.member("master-3").paths.observed
    world[3].files[mask] = FileState("link", 0o666, "0:0", target="/dev/null")
    finding = found(world, "container.down", "master-3")
    assert finding.message == Mentions("etcd.service", "masked")
    assert finding.remedy.startswith(f"on master-3, run `{command}")


def test_a_stopped_service_has_no_program_to_compare() -> None:
    member = make_cluster(etcd_preset="found", etcd_deploy_mode="systemd", etcd_version="3.5.30").members[0]
    text = f"### {UNIT}\n[Service]\nExecStart=/usr/bin/etcd\n### /usr/bin/etcd\netcd Version: 3.5.30\n"
    stopped = HostObservation(
        member.name,
        files={UNIT: FileState("file")},
        texts={UNIT: text},
        containers=(Container("1", "CONTAINER_EXITED", "", 0, "", 1),),
        images={},
    )
    assert with_binary_as_image(stopped, member).images == {}


def test_a_program_that_could_not_be_read_is_not_another_one() -> None:
    world = deployed()
    host(world, "master-3", containers=(replace(world[3].containers()[0], image_id=""),))
    assert found(world, "container.image", "master-3").severity is UNKNOWN
    assert found(world, "image.digest", "example").severity is OK


def test_programs_that_differ_are_not_to_be_pulled() -> None:
    world = deployed()
    for number, node in enumerate(world.nodes.values()):
        digests = {node.member.settings.etcd_image: frozenset({f"5eed{number}"})}
        host(world, node.name, host_details=node.host_details({})._replace(digests=digests))
    assert found(world, "image.digest", "example").remedy.startswith("install the same build of etcd")


def test_a_member_that_is_cut_off_does_not_hide_the_leader() -> None:
    world = deployed()
    status(world, "master-1", leader=0, raft_term=99)
    endpoint(world, "master-1", read_seconds=Unknown("no answer"))
    state = cluster_state(world.cluster, world.seen)
    assert state.leader == "master-2"
    assert leader_of(state) == world.entry(world[2]).id


def test_a_clock_that_could_not_be_read_does_not_show_a_crash() -> None:
    world = deployed()
    restarted = replace(world[1].containers()[0], attempt=1)
    observed = replace(world.observe().hosts["master-1"], clock=0.0, containers=(restarted,))
    assert not MemberState.of(world[1].member, observed).is_surely_down


def test_a_start_without_a_time_is_not_older_than_the_manifest() -> None:
    world = deployed()
    world[1].former = "another manifest"
    host(world, "master-1", containers=(replace(world[1].containers()[0], created_ns=0, attempt=1),))
    member = cluster_state(world.cluster, world.seen).member("master-1")
    assert (member.is_older_than_definition, member.is_overdue) == (False, False)
    assert "1970" not in found(world, "container.restarts").message
