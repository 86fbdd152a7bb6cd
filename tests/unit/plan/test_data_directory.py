"""Data that are lost, foreign or doubtful: named and never started from."""

from __future__ import annotations

import pytest

from nornir_etcd.model.ids import hexadecimal
from nornir_etcd.model.observation import DataDirectory
from nornir_etcd.unknown import Unknown
from tests.refusal_lines import as_lines
from tests.unit.builders import ABSENT, EMPTY, World, deployed, differ
from tests.unit.refused import Refused

FOREIGN = DataDirectory("member", 0xAAA, 0xBBB, ("member",))


def stopped(size: int = 3) -> World:
    """Return a deployed cluster of which no member runs."""
    world = deployed(size)
    for node in world.nodes.values():
        node.up = False
    return world


@pytest.mark.parametrize("lost", [ABSENT, EMPTY])
def test_the_only_member_that_lost_its_data_is_refused(lost: DataDirectory) -> None:
    world = stopped(1)
    world[1].data = lost
    refusals = world.plan(accept_downtime=True).refusals
    assert refusals[0] == Refused("data.lost", "master-1", "/var/lib/etcd", "has a manifest")


@pytest.mark.parametrize("lost", [ABSENT, EMPTY])
def test_members_that_have_all_lost_their_data_are_refused(lost: DataDirectory) -> None:
    world = stopped()
    for node in world.nodes.values():
        node.data = lost
    assert world.refusals().count("it lost its data") == 3
    assert world.refusals().count("restore a backup with `nornir-etcd restore`") == 3
    for node in world.nodes.values():
        node.manifest = None
    assert world.plan().steps, "the remedy for a new cluster works"


@pytest.mark.parametrize("manifest", [False, True])
@pytest.mark.parametrize("lost", [ABSENT, EMPTY])
def test_a_member_that_a_live_cluster_knows_is_not_started_without_its_data(
    lost: DataDirectory, *, manifest: bool
) -> None:
    world = deployed()
    world[2].up = False
    world[2].data = lost
    if not manifest:
        world[2].manifest = None
    refusals = world.plan().refusals
    assert (
        Refused(
            "data.lost",
            "master-2",
            "/var/lib/etcd",
            "master-2 (",
            "old ID",
            "`nornir-etcd members apply --hosts master-2 --yes",
        )
        in refusals
    )
    assert not any("master-1" in line for line in as_lines(refusals))


def test_a_guard_made_by_hand_does_not_let_a_known_member_start_empty() -> None:
    world = deployed()
    world[2].up = False
    world[2].data = DataDirectory("guard", content=("member",))
    assert "it lost its data" in world.refusals()


def test_a_lost_member_is_refused_whatever_is_selected() -> None:
    world = deployed()
    world[2].up = False
    world[2].data = ABSENT
    assert "it lost its data" in world.refusals({"master-1"})


@pytest.mark.parametrize("others_lost_too", [False, True])
def test_a_lost_member_is_refused_if_no_quorum_answers(*, others_lost_too: bool) -> None:
    world = stopped()
    world[1].data = ABSENT
    if others_lost_too:
        world[2].data = ABSENT
    assert world.refusals().count("it lost its data") == 1 + others_lost_too


@pytest.mark.parametrize("life", ["new", "live", "down"])
@pytest.mark.parametrize("wrong", ["cluster", "member", "both"])
def test_foreign_data_are_refused_and_named(life: str, wrong: str) -> None:
    world = {"new": World, "live": deployed, "down": stopped}[life]()
    own = world[2].bootstrapped(world.cluster)
    found = {
        "cluster": own._replace(cluster_id=FOREIGN.cluster_id),
        "member": own._replace(node_id=world[1].bootstrapped(world.cluster).node_id),
        "both": FOREIGN,
    }[wrong]
    world[2].data = found
    world[2].up = False
    refusals = world.plan().refusals
    member = f"member {hexadecimal(found.node_id)} of cluster {hexadecimal(found.cluster_id)}"
    assert Refused("data.foreign", "master-2", "/var/lib/etcd", member, "should have", "untouched") in refusals


@pytest.mark.parametrize("size", [1, 3])
def test_foreign_data_on_every_host_are_no_cluster_to_be_started(size: int) -> None:
    """Hosts that are used again, with the data of a former cluster on each."""
    world = World(size)
    for number in range(1, size + 1):
        world[number].data = FOREIGN._replace(node_id=number)
    assert world.refusals().count("holds foreign data") == size


def test_members_whose_data_were_swapped_are_refused() -> None:
    world = stopped()
    world[1].data, world[2].data = world[2].data, world[1].data
    said = world.refusals()
    assert "master-1: /var/lib/etcd holds foreign data" in said
    assert "master-2: /var/lib/etcd holds foreign data" in said


def test_a_cluster_that_has_grown_since_its_bootstrap_is_known_by_its_own_agreement() -> None:
    world = stopped()
    world[1].data = world[1].bootstrapped(world.cluster)._replace(cluster_id=0xC)
    world[2].data = DataDirectory("member", 0x2, 0xC, ("member",))
    world[3].data = DataDirectory("member", 0x3, 0xC, ("member",))
    assert not world.plan().refusals
    world[3].data = DataDirectory("member", 0x2, 0xC, ("member",))
    assert "holds foreign data" in world.refusals()


def test_data_of_a_host_that_the_live_cluster_does_not_know_are_foreign() -> None:
    world = deployed()
    world.unlisted = frozenset({"master-3"})
    world[3].up = False
    world[3].data = FOREIGN
    refusals = world.plan().refusals
    assert Refused("data.foreign", "master-3", "/var/lib/etcd", "not a member") in refusals
    assert Refused("member.not_listed", "master-3") in refusals


@pytest.mark.parametrize("life", ["new", "live"])
def test_a_directory_with_something_else_in_it_is_refused(life: str) -> None:
    world = {"new": World, "live": deployed}[life]()
    world[2].up = False
    world[2].data = DataDirectory("other", content=("backup.tar", "notes"))
    refusals = world.plan().refusals
    assert Refused("data.foreign", "master-2", "/var/lib/etcd", "backup.tar, notes") in refusals


@pytest.mark.parametrize("life", ["new", "live", "down"])
def test_a_directory_that_could_not_be_read_is_refused(life: str) -> None:
    world = {"new": World, "live": deployed, "down": stopped}[life]()
    world[2].data = Unknown("/var/lib/etcd could not be listed")
    refusals = world.plan().refusals
    assert Refused("data.unreadable", "master-2", "/var/lib/etcd could not be listed") in refusals


def test_own_data_are_started_from_without_being_prepared() -> None:
    world = stopped()
    for node in world.nodes.values():
        node.manifest = None
    assert {step.action for step in world.plan().steps} == {"start-member"}
    world.carry_out(world.plan())
    assert not world.plan().steps


def test_a_cluster_that_is_down_is_started_side_by_side() -> None:
    """None of its members could answer alone."""
    world = stopped()
    for node in world.nodes.values():
        differ(node)
    (wave,) = world.plan().waves
    assert [step.action for step in wave] == ["start-member"] * 3
    world.carry_out(world.plan())
    assert not world.plan().steps


def test_a_first_start_that_was_broken_off_is_left_to_the_kubelet_and_reported() -> None:
    world = deployed()
    world[2].up = False
    world[2].data = DataDirectory("other", content=("member", "member/snap"))
    said = world.refusals()
    assert said.startswith("master-2: /var/lib/etcd has member/snap but no usable member/wal")
    assert "move it away" not in said


def test_data_without_a_log_and_a_manifest_are_treated_as_foreign() -> None:
    world = deployed()
    world[2].up = False
    world[2].manifest = None
    world[2].data = DataDirectory("other", content=("member", "member/snap"))
    assert "find out what needs it" in world.refusals()


@pytest.mark.parametrize("lost", [ABSENT, EMPTY, DataDirectory("other", content=("member", "member/snap"))])
def test_the_last_data_of_a_grown_cluster_are_not_called_foreign(lost: DataDirectory) -> None:
    """The remedy was to move them away."""
    world = stopped()
    world[1].data = DataDirectory("member", 0x100, 0x77, ("member",))
    world[2].data = world[3].data = lost
    assert "master-1:" not in world.refusals()
