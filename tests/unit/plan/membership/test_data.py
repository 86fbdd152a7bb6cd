"""Differences that a deploy must not act on: membership and versions."""

from __future__ import annotations

from dataclasses import replace

import pytest

from nornir_etcd.etcd.answers import HashKv, MemberInfo
from nornir_etcd.plan.members.order import ACTIONS
from tests.mentions import Mentions
from tests.refusal_lines import as_lines
from tests.unit.builders import ABSENT, EMPTY, World, deployed, differ
from tests.unit.checks.seen import found as finding
from tests.unit.commands import CERTS, MEMBERS, command_of
from tests.unit.refused import Refused

STRANGER = MemberInfo(0x77, "old-4", ("https://192.0.2.99:2380",), ("https://192.0.2.99:2379",), is_learner=False)


def test_a_host_that_is_not_in_the_live_list_is_refused_with_the_runbook() -> None:
    world = deployed(5)
    world.unlisted = frozenset({"master-5"})
    world[5].up = False
    refusals = world.plan().refusals
    assert (
        Refused("member.not_listed", "master-5", "https://192.0.2.15:2380", "`nornir-etcd members apply`") in refusals
    )


def test_deploy_does_not_add_again_what_others_have_removed_from_their_cluster(monkeypatch: pytest.MonkeyPatch) -> None:
    """`kubeadm reset` leaves a host as if it was new."""
    world = deployed()
    node = world[3]
    node.data = EMPTY
    node.manifest = None
    node.up = False
    world.unlisted = frozenset({"master-3"})
    monkeypatch.setattr(type(world.cluster), "managed", property(lambda _: False))
    assert Refused("member.not_listed", "master-3", "https://192.0.2.13:2380", "if others") in world.plan().refusals


def test_a_host_with_the_data_of_a_removed_member_may_be_gone_for_good_or_join_again() -> None:
    world = deployed()
    world.unlisted = frozenset({"master-3"})
    world[3].up = False
    refusals = world.plan().refusals
    assert Refused("data.obsolete", "master-3", "removed", "inventory", "`nornir-etcd members apply") in refusals


def test_a_live_member_that_is_not_in_the_inventory_is_to_be_adopted() -> None:
    world = deployed()
    world.more = (STRANGER,)
    refusals = world.plan().refusals
    assert (
        Refused("member.unlisted", "example", "old-4", "https://192.0.2.99:2380", "to keep it", "`nornir-etcd adopt")
        in refusals
    )


def test_a_live_member_without_a_name_is_identified_by_its_id() -> None:
    world = deployed()
    world.more = (replace(STRANGER, name="", client_urls=()),)
    assert "member 77 (https://192.0.2.99:2380)" in world.refusals()


def test_members_are_matched_by_exact_peer_url_and_never_by_name() -> None:
    world = deployed()
    world.entries["master-3"] = replace(world.entry(world[3]), peer_urls=("https://192.0.2.130:2380",))
    moved = Refused("member.moved", "master-3", "192.0.2.13", "https://192.0.2.130:2380", "`nornir-etcd members apply`")
    assert world.plan().refusals[0] == moved
    world[3].data = EMPTY
    refusals = world.plan().refusals
    assert Refused("member.not_listed", "master-3", "https://192.0.2.13:2380") in refusals
    assert Refused("member.unlisted", "example", "master-3", "https://192.0.2.130:2380") in refusals


def test_another_name_in_the_live_list_is_no_difference_of_membership() -> None:
    world = deployed()
    world.entries["master-3"] = replace(world.entry(world[3]), name="formerly")
    assert not world.plan().refusals


def test_a_learner_that_the_inventory_does_not_have_is_waited_for() -> None:
    world = deployed()
    world.more = (replace(STRANGER, is_learner=True),)
    assert Refused("member.unlisted", "example", "wait", "`nornir-etcd adopt`") in world.plan().refusals


def test_a_learner_of_ours_is_taken_up_and_no_other_difference_before_it() -> None:
    world = deployed()
    world.entries["master-3"] = replace(world.entry(world[3]), is_learner=True)
    world[3].up = False
    differ(world[1])
    assert [step.id for step in world.plan().steps] == [
        "master-3/start-learner",
        "master-3/promote-member",
        "master-3/await-member",
    ]


def joining() -> World:
    """Return three members, which a fourth and a fifth host shall join."""
    world = deployed(5)
    for number in (4, 5):
        world[number].data = ABSENT
        world[number].manifest = None
        world[number].up = False
        world[number].placed = None
    world.unlisted = frozenset({"master-4", "master-5"})
    return world


def test_hosts_that_are_new_join_a_cluster_that_lives() -> None:
    planned = joining().plan()
    assert [(step.host, step.action) for step in planned.steps] == [
        ("master-4", "place-files"),
        ("master-5", "place-files"),
        *(
            (host, action)
            for host in ("master-4", "master-5")
            for action in ("add-learner", "start-learner", "promote-member", "await-member")
        ),
    ]
    assert planned.again
    assert planned.horizon == 1, "membership is planned from what is seen when the files are there"
    assert not any(step.disruptive for step in planned.steps)


def test_what_differs_on_the_members_comes_before_hosts_join_them() -> None:
    world = joining()
    differ(world[1])
    planned = world.plan()
    assert [step.id for step in planned.steps] == ["master-1/replace-manifest"]
    assert planned.again
    assert planned.notes == ("master-4, master-5 will join after that",)


def test_a_member_that_is_down_without_a_manifest_is_started_before_hosts_join() -> None:
    world = joining()
    world[1].manifest = None
    world[1].up = False
    planned = world.plan()
    assert [step.id for step in planned.steps] == ["master-1/start-member"]
    assert planned.again


def test_no_host_joins_if_anything_else_of_the_membership_differs() -> None:
    world = joining()
    world.more = (STRANGER,)
    refusals = world.plan().refusals
    assert Refused("member.not_listed", "master-4", "https://192.0.2.14:2380") in refusals
    assert Refused("member.unlisted", "example", "old-4", "https://192.0.2.99:2380") in refusals


def test_hosts_that_are_not_selected_do_not_join() -> None:
    world = joining()
    planned = world.plan({"master-1", "master-4"})
    assert {step.host for step in planned.steps} == {"master-4"}
    assert planned.notes == (Mentions("example", "selection", "master-5", without=["master-4"]),)
    planned = world.plan({"master-1"})
    assert not planned.steps
    assert planned.notes == (Mentions("example", "selection", "master-4, master-5", without=["master-3"]),)


def test_no_host_joins_beside_a_learner_that_is_not_selected() -> None:
    world = joining()
    world.unlisted = frozenset({"master-5"})
    world.entries["master-4"] = replace(world.entry(world[4]), name="", client_urls=(), is_learner=True)
    refusals = world.plan({"master-5"}).refusals
    assert refusals == (Refused("selection.partial", "master-5", "master-4", "not selected", "learner"),)


def test_a_member_of_another_version_is_joined_by_nobody() -> None:
    world = deployed(4, etcd_version="3.5.30-0")
    world[4].data = ABSENT
    world[4].manifest = None
    world[4].up = False
    world.unlisted = frozenset({"master-4"})
    for number in (1, 2, 3):
        world[number].version = "3.5.16"
    refusals = world.plan().refusals
    assert Refused("version.differs", "master-1", "has 3.5.16", "`nornir-etcd upgrade --to 3.5.30-0`") in refusals
    assert not any("master-4" in line for line in as_lines(refusals))
    assert world.plan(command=MEMBERS).refusals == refusals


def test_certificates_are_still_renewed_if_membership_differs() -> None:
    world = deployed()
    world.more = (STRANGER,)
    assert not world.plan(command=CERTS).refusals


def behind() -> World:
    """Return a cluster of which a member has an older release than the others and the inventory."""
    world = deployed(etcd_version="3.5.30-0")
    node = world[2]
    node.version = "3.5.16"
    for one in (world[1], world[3]):
        one.version = "3.5.30"
    assert node.manifest is not None
    node.manifest = node.manifest.replace("etcd:3.5.30-0", "etcd:3.5.16-0")
    return world


def test_another_version_is_refused_with_the_runbook() -> None:
    refusals = behind().plan().refusals
    assert refusals == (Refused("cluster.unfinished", "example", "master-2", "`nornir-etcd upgrade --to 3.5.30-0`"),)


def test_a_member_that_is_down_with_an_older_release_starts_with_that_of_the_others() -> None:
    """`upgrade` needs all members, so nothing else would start it."""
    world = behind()
    world[2].up = False
    assert [step.id for step in world.plan().steps] == ["master-2/start-member"]
    for one in (world[1], world[3]):
        one.version = "3.5.16"
    assert world.refusals().endswith("run `nornir-etcd upgrade --to 3.5.30-0`"), "no other member runs it"


def test_a_member_is_repaired_during_an_upgrade() -> None:
    world = behind()
    world[3].hash = HashKv(1, 7, 3)
    planned = world.plan(command=MEMBERS)
    assert {f"master-3/{action}" for action in ACTIONS["add"]} <= {step.id for step in planned.steps}
    assert "run `nornir-etcd members apply --hosts" in finding(world, "cluster.hash", "example").remedy


@pytest.mark.parametrize("found", ["3.5.36", "3.6.17"])
def test_no_member_starts_with_an_older_release_than_the_others_run(found: str) -> None:
    world = deployed(etcd_version="3.5.30-0")
    for node in world.nodes.values():
        node.version = found
    older = Refused("version.older", "example", "3.5.30-0", f"newer {found}", f"etcd_version to {found}-0")
    assert world.plan().refusals == (older,)
    assert finding(world, "member.version").remedy == Mentions(f"etcd_version to {found}-0", "`nornir-etcd upgrade`")
    world[3].data = ABSENT
    world[3].up = False
    assert world.plan(command=MEMBERS).refusals[0] == older


def test_an_upgrade_that_a_power_failure_has_interrupted_is_continued_by_the_start() -> None:
    world = behind()
    for node in world.nodes.values():
        node.up = False
    assert "start-member" in {step.action for step in world.plan().steps if step.host == "master-2"}


def test_a_cluster_that_is_down_starts_with_its_release_before_it_is_upgraded() -> None:
    world = deployed()
    world.want(etcd_version="3.5.30-0")
    for node in world.nodes.values():
        node.up = False
    assert world.plan().refusals[0] == Refused(
        "version.differs", "master-1", "3.5.30-0", "etcd_version to 3.5.16-0", "`nornir-etcd upgrade`"
    )


def test_a_version_that_cannot_be_determined_is_refused() -> None:
    """A manifest made by hand, of a member that is down: its data may be of any version."""
    for image in ("registry:5000/etcd", "etcd:latest", "etcd@sha256:0123456789abcdef"):
        world = deployed()
        node = world[2]
        node.up = False
        assert node.manifest is not None
        node.manifest = node.manifest.replace(node.member.settings.etcd_image, image)
        assert Refused("version.differs", "master-2", "3.5.16-0", image) in world.plan().refusals


def test_another_build_of_the_same_release_is_no_other_version() -> None:
    world = deployed(etcd_version="3.5.16-1")
    assert world[1].manifest is not None
    world[1].manifest = world[1].manifest.replace("3.5.16-1", "3.5.16-0")
    assert [step.id for step in world.plan().steps] == ["master-1/replace-manifest"]


def test_another_registry_is_no_other_version() -> None:
    world = deployed(registry="mirror.example:5000")
    for node in world.nodes.values():
        assert node.manifest is not None
        node.manifest = node.manifest.replace("mirror.example:5000/", "registry.ikubeops.local/")
        node.images = frozenset()
    planned = world.plan()
    assert [wave[0].action for wave in planned.waves] == [
        "pull-image",
        "replace-manifest",
        "replace-manifest",
        "move-leader",
        "replace-manifest",
    ]
    world.carry_out(planned)
    assert not world.plan().steps


def test_a_first_start_may_be_of_any_version() -> None:
    world = World(etcd_version="3.4.23-0")
    world.carry_out(world.plan())
    assert world.running == world.names


def test_what_verify_may_act_on_is_nothing() -> None:
    verify = command_of("verify")
    assert verify.plans is None
    assert not verify.changes_hosts
