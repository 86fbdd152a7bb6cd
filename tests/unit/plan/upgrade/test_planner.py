"""The plan of a change of version: order, margins, snapshot, what was begun before, and what is refused."""

from __future__ import annotations

from dataclasses import replace
from datetime import timedelta
from typing import TYPE_CHECKING
from unittest.mock import ANY

import pytest

from nornir_etcd.apply.actions import CONDITIONS
from nornir_etcd.etcd.versions import Version
from nornir_etcd.model.paths import layout
from nornir_etcd.model.refusal import Refusal
from nornir_etcd.model.state import cluster_state
from nornir_etcd.pki.store_content import Pair
from nornir_etcd.plan.deployment.releases import downgrade_refusal, tag_of
from nornir_etcd.plan.quorum import Margin
from nornir_etcd.plan.step import Plan, Step
from nornir_etcd.plan.upgrade.planner import MAX_BACKUP_AGE, evaluate_upgrade
from nornir_etcd.plan.upgrade.rollback import manual_rollback_advice, undo_definition
from nornir_etcd.unknown import NOT_READ, Unknown
from tests.mentions import Mentions
from tests.refusal_lines import as_lines
from tests.unit.builders import NOW, World, deployed, empty_store
from tests.unit.commands import MEMBERS, ROTATE, UPGRADE, desired_by
from tests.unit.plan.rollout import End, planned, run
from tests.unit.plan.upgrade.clusters import NEW, OLD, done, upgrading
from tests.unit.refused import Refused

if TYPE_CHECKING:
    from collections.abc import Collection

    from nornir_etcd.engine.command import Command

HOUR = timedelta(hours=1)


def ids(plan: Plan) -> list[str]:
    """Return the IDs of the steps, without rehearsals: see test_rehearsal.py."""
    return [step.id.removeprefix("master-") for step in plan.steps if not step.action.startswith("rehearse")]


def steps(world: World, *scope: str) -> list[str]:
    """Return the IDs of the plan's steps; it must not be refused."""
    found = planned(world, scope or None)
    assert not found.refusals
    return ids(found)


def refused(
    world: World, scope: Collection[str] | None = None, *, accept_downtime: bool = False
) -> tuple[Refusal, ...]:
    """Return the planner's own refusals, without those of preflight."""
    found = world.plan(scope, command=UPGRADE, accept_downtime=accept_downtime)
    assert found.refusals
    return found.refusals


def step(plan: Plan, name: str) -> Step:
    return next(one for one in plan.steps if one.id == name)


@pytest.mark.parametrize(("size", "leader"), [(3, 1), (3, 2), (3, 3), (5, 1), (5, 4)])
def test_followers_first_and_the_leader_last_when_another_member_leads(size: int, leader: int) -> None:
    world = upgrading(size)
    world.leads = f"master-{leader}"
    followers = [number for number in range(1, size + 1) if number != leader]
    assert steps(world) == [
        *(f"{number}/upgrade-member" for number in followers),
        f"{leader}/move-leader",
        f"{leader}/upgrade-member",
    ]


def test_the_image_is_pulled_and_a_backup_saved_from_a_follower_before_any_member_is_stopped() -> None:
    world = deployed(3, etcd_version=OLD)
    world.want(etcd_version=NEW)
    found = planned(world)
    assert [sorted(one.id for one in wave) for wave in found.waves[:2]] == [
        [f"master-{number}/pull-image" for number in (1, 2, 3)],
        ["master-1/save-backup"],
    ]
    assert [one.action for one in found.steps[4:8]] == [*3 * ["rehearse-upgrade"], "upgrade-member"]
    assert found.notes[0] == "upgrade path: 3.5.30 -> 3.5.37"


@pytest.mark.parametrize(("size", "margin"), [(3, "keep the quorum"), (5, "survives 1 more failure")])
def test_every_step_has_a_reason_and_an_undo_and_those_that_stop_a_member_name_who_stays(
    size: int, margin: str
) -> None:
    world = upgrading(size, "3.6.14-0", "3.5.37-0")
    world.backups = ()
    world[1].images = frozenset({world[1].image})
    found = planned(world)
    assert {one.action for one in found.steps} == {
        *("pull-image", "save-backup", "enable-downgrade", "move-leader", "upgrade-member"),
        *("rehearse-upgrade", "rehearse-again"),
    }
    for one in found.steps:
        assert all((one.reason, *CONDITIONS[one.action].values()))
        assert (margin in one.margin) == one.disruptive == (one.action == "upgrade-member")
    world = done(1, size=size)
    world.write(world[2])
    mended = step(planned(world), "master-2/finish-upgrade")
    assert margin in mended.margin
    assert CONDITIONS[mended.action]["undo"]


def test_the_only_member_is_stopped_only_if_downtime_is_accepted() -> None:
    world = upgrading(1)
    assert refused(world) == (Refused("quorum.lost", "master-1", "only member", "accept_downtime=True"),)
    assert ids(planned(world, accept_downtime=True)) == ["1/upgrade-member"]


def test_a_cluster_of_two_is_refused_whatever_is_accepted() -> None:
    refusals = refused(upgrading(2), accept_downtime=True)
    assert refusals.count(Refused("quorum.lost", ANY, Margin(1, 2))) == 2


def test_a_cluster_without_quorum_is_refused() -> None:
    world = upgrading()
    world[1].up = world[3].up = False
    assert refused(world) == (Refused("quorum.none", "example", "`nornir-etcd verify`"),)


def test_a_member_that_was_down_before_is_named() -> None:
    world = upgrading()
    world[3].up = False
    refusals = refused(world)
    assert refusals[0] == Refused("version.unknown", "master-3", "refuses connections")
    assert [refusal.host for refusal in refusals[1:]] == ["master-1", "master-2"], "nor could those be stopped"
    assert Refused("member.unhealthy", "master-3") in planned(world).refusals


def test_a_member_that_answers_no_read_is_no_voter_that_stays() -> None:
    """It tells its version, so the policy lets it through; preflight does not, and the margins do not count it."""
    world = upgrading()
    seen = world.observe()
    seen.endpoints["master-3"] = seen.endpoints["master-3"]._replace(read_seconds=Unknown("deadline exceeded"))
    world.seen = seen
    assert refused(world).count(Refused("quorum.lost", ANY, Margin(1, 3))) == 2
    assert Refused("member.unhealthy", "master-3") in planned(world).refusals


@pytest.mark.parametrize(
    ("members", "ages", "taken"),
    [
        ((), (), True),
        ((), (MAX_BACKUP_AGE - timedelta(seconds=1),), False),
        ((), (MAX_BACKUP_AGE,), True),
        ((), (25 * HOUR, MAX_BACKUP_AGE / 2), False),
        ((1,), (23 * HOUR,), False),
        ((1,), (24 * HOUR,), True),
        ((), (-HOUR,), True),
    ],
    ids=["none", "young", "old", "the youngest counts", "of this upgrade", "of another one", "from the future"],
)
def test_a_backup_is_saved_unless_there_is_one_of_this_upgrade(
    members: tuple[int, ...], ages: tuple[timedelta, ...], *, taken: bool
) -> None:
    world = done(*members)
    world.backups = tuple(NOW - age for age in ages)
    assert ("1/save-backup" in steps(world)) == taken
    assert "1/save-backup" not in steps(done(1, 2, 3)), "nothing is to be done"


def test_a_backup_that_was_saved_before_the_last_change_is_of_another_upgrade() -> None:
    world = upgrading()
    world.backups = (NOW - MAX_BACKUP_AGE / 2,)
    assert "1/save-backup" not in steps(world)
    world[3].manifest_age = world[3].late = MAX_BACKUP_AGE.total_seconds() / 4
    assert "1/save-backup" in steps(world)


def test_a_backup_is_saved_from_a_healthy_member_if_no_leader_is_known() -> None:
    world = upgrading()
    world.backups = ()
    seen = world.observe()
    for name, one in seen.endpoints.items():
        assert not isinstance(one.status, Unknown)
        seen.endpoints[name] = one._replace(status=one.status._replace(leader=99))
    world.seen = seen
    assert world.plan(command=UPGRADE).steps[0].id == "master-1/save-backup"


def test_only_the_hosts_that_differ_are_changed() -> None:
    assert steps(done(1)) == ["3/upgrade-member", "2/move-leader", "2/upgrade-member"]
    assert steps(done(1, 2)) == ["3/upgrade-member"]


@pytest.mark.parametrize("name", ["master-1", "master-3"])
def test_a_selected_member_in_the_middle_is_the_only_one_that_changes(name: str) -> None:
    world = deployed(3, etcd_version=OLD)
    world.want(etcd_version=NEW)
    found = planned(world, {name})
    own = [f"{name}/rehearse-upgrade", f"{name}/upgrade-member"]
    assert [one.id for one in found.steps] == [f"{name}/pull-image", "master-1/save-backup", *own]
    assert "2 of 3 voters stay" in found.steps[-1].margin


def test_a_run_that_has_nothing_to_do_reports_that() -> None:
    assert planned(done(1, 2, 3)) == Plan(notes=("every member runs 3.5.37-0 already",))
    assert planned(deployed(1)) == Plan(notes=("every member runs 3.5.16-0 already",))
    world = done(1)
    assert planned(world, {"master-1"}) == Plan(
        notes=(Mentions("3.5.37-0", "selected", "master-2 runs 3.5.30", "master-3 runs 3.5.30", without=["master-1"]),)
    )
    world[3].up = False
    assert planned(world, {"master-1"}).notes == (
        Mentions("3.5.37-0", "selected", "master-2 runs 3.5.30", "master-3 does not report", without=["master-1"]),
    )


def test_a_certificate_that_is_due_does_not_matter_if_nothing_is_to_be_done() -> None:
    world = done(1, 2, 3)
    world.store = world.store._replace(client=Pair())
    assert planned(world).notes == ("every member runs 3.5.37-0 already",)


# Back to an older release


@pytest.mark.parametrize(
    ("old", "new", "members"),
    [
        ("3.5.37-0", "3.5.30-0", ()),
        ("3.6.18-0", "3.5.37-0", ()),
        ("3.5.37-0", "3.5.30-0", (1,)),  # a downgrade was interrupted, or an upgrade that was begun with --to
        ("3.5.37-0", "3.5.30-0", (1, 2)),
    ],
)
def test_an_older_release_must_be_named(old: str, new: str, members: tuple[int, ...]) -> None:
    world = done(*members, old=old, new=new)
    world.names_version = False
    assert refused(world) == (
        Refused(
            "version.older",
            "example",
            f"newer {old[:-2]}",
            f"etcd_version to {old}",
            f"downgrade to {new}",
            "with to",
        ),
    )
    world.names_version = True
    found = planned(world)
    changes = [one for one in found.steps if one.action == "upgrade-member"]
    assert len(changes) == 3 - len(members)
    assert all(one.reason.startswith(f"downgrade to {new} (") for one in changes)
    assert found.notes[0] == f"downgrade path: {old[:-2]} -> {new[:-2]}"
    assert run(world) == End("done")


def test_a_downgrade_that_was_interrupted_is_finished_without_naming_the_release_again() -> None:
    world = upgrading(old="3.7.5-0", new="3.6.18-0")
    world.carry_out(planned(world), waves=2)
    world.names_version = False
    assert world.downgrade == Version(3, 6, 0)
    assert downgrade_refusal(world.state) == Refused(
        "version.older", "example", "`nornir-etcd upgrade --to 3.6.18-0`", "downgrade"
    )
    assert run(world) == End("done")
    assert {node.version for node in world.nodes.values()} == {"3.6.18"}


def test_the_release_that_runs_is_kept_once_the_inventory_has_it() -> None:
    world = done(1, 2)  # upgrade --to was interrupted
    world.names_version = False
    world.want(etcd_version=OLD)
    assert Refused("version.older", "example", f"etcd_version to {NEW}") in refused(world)
    world.want(etcd_version=NEW)
    assert run(world) == End("done")
    assert {node.version for node in world.nodes.values()} == {NEW[:-2]}


# What a run that was ended has left


def test_a_manifest_that_was_written_is_seen_through_before_the_next_member_is_stopped() -> None:
    world = done(1)
    world.write(world[3])
    assert steps(world) == ["3/finish-upgrade", "2/move-leader", "2/upgrade-member"]


def test_the_margin_counts_a_member_that_its_kubelet_is_about_to_restart() -> None:
    world = upgrading()
    world.write(world[3])
    assert "keep the quorum" in step(planned(world), "master-3/finish-upgrade").margin
    refusals = refused(world, {"master-1"})
    assert Refused("quorum.lost", "master-1", Margin(1, 3)) in refusals, "nobody waits for master-3"


@pytest.mark.parametrize("seconds", [0.0, 3 * 86400.0])
def test_a_member_that_crashes_with_the_expected_manifest_is_finished_first(seconds: float) -> None:
    world = upgrading()
    world.write(world[1])
    world.crash(world[1])
    world.pass_by(world[1], seconds)
    assert steps(world) == ["1/finish-upgrade", "3/upgrade-member", "2/move-leader", "2/upgrade-member"]
    assert steps(world, "master-1") == ["1/finish-upgrade"]


def test_a_member_that_crashes_and_is_left_out_stops_the_others_from_being_changed() -> None:
    world = upgrading()
    world.write(world[1])
    world.crash(world[1])
    found = planned(world, {"master-3"})
    assert "master-1: its version is not known" in "\n".join(as_lines(found.refusals))
    assert Refused("quorum.lost", "master-3", Margin(1, 3)) in found.refusals


def test_a_container_of_the_former_image_that_the_kubelet_leaves_is_seen_through() -> None:
    world = upgrading()
    world.write(world[1])
    world.pass_by(world[1], 600)
    assert steps(world)[0] == "1/finish-upgrade"


def test_a_member_that_is_up_and_fine_is_not_looked_at_again() -> None:
    world = upgrading()
    world.write(world[1])
    world.settle()
    assert steps(world)[0] == "3/upgrade-member"


def test_two_builds_of_one_release_are_distinguished() -> None:
    world = upgrading(3, "3.5.16-0", "3.5.16-1")
    found = planned(world)
    assert ids(found) == ["1/upgrade-member", "3/upgrade-member", "2/move-leader", "2/upgrade-member"]
    assert not any(note.startswith("the way") for note in found.notes)
    assert "to 3.5.16-1" in found.steps[-1].reason
    world.write(world[1])
    world.pass_by(world[1], 600)
    assert steps(world)[0] == "1/finish-upgrade"
    world.settle()
    assert steps(world)[0] == "3/upgrade-member"


def test_an_image_under_two_tags_is_one_image() -> None:
    world = upgrading(1, "3.5.16-0", "3.5.16-1")
    world.write(world[1])
    world.pass_by(world[1], 600)
    seen = world.observe()
    images = seen.hosts["master-1"].images
    assert not isinstance(images, Unknown)
    seen.hosts["master-1"] = replace(seen.hosts["master-1"], images=dict.fromkeys(images, f"sha256:{world[1].image}"))
    world.seen = seen
    assert planned(world).notes == ("every member runs 3.5.16-1 already",)


@pytest.mark.parametrize(("crashes", "disruptive"), [(True, False), (False, True)])
def test_another_manifest_for_a_member_that_was_begun_is_written_before_others_are_stopped(
    *, crashes: bool, disruptive: bool
) -> None:
    """As where a flag was wrong, and was corrected in the inventory after the controller was killed."""
    world = upgrading()
    world.write(world[1])
    assert world[1].manifest is not None
    world[1].manifest = world[1].manifest.replace("--snapshot-count=10000", "--snapshot-count=wrong")
    if crashes:
        world.crash(world[1])
    found = planned(world)
    assert ids(found)[:2] == ["1/upgrade-member", "3/upgrade-member"]
    first = found.steps[0]
    assert first.disruptive == disruptive
    assert "--snapshot-count=wrong" in first.diff
    assert "2 of 3 voters stay" in first.margin
    former = world[1].former
    assert run(world) == End("done")
    assert world[1].former == former, "what runs again is the way back, not what crashed"


def test_a_member_that_may_serve_is_not_stopped_for_another_manifest_below_quorum() -> None:
    world = upgrading()
    world.write(world[1])
    assert world[1].manifest is not None
    world[1].manifest = world[1].manifest.replace("--snapshot-count=10000", "--snapshot-count=5000")
    world[3].up = False
    assert Refused("quorum.lost", "master-1", Margin(1, 3)) in refused(world, {"master-1"})


def test_a_hand_edited_manifest_with_the_former_image_is_replaced_and_shown() -> None:
    world = upgrading()
    assert world[1].manifest is not None
    world[1].manifest = world[1].manifest.replace("--snapshot-count=10000", "--snapshot-count=5000")
    assert "--snapshot-count=5000" in step(planned(world), "master-1/upgrade-member").diff


def test_a_hand_edited_manifest_of_a_member_that_runs_the_expected_image_is_left_to_deploy() -> None:
    world = done(1, 2, 3)
    assert world[1].manifest is not None
    world[1].manifest = world[1].manifest.replace("--snapshot-count=10000", "--snapshot-count=5000")
    assert planned(world).notes == ("every member runs 3.5.37-0 already",)


def test_a_member_without_a_manifest_is_refused() -> None:
    world = upgrading()
    world[1].manifest = None
    path = layout(world[1].member.settings).definition
    assert Refused("file.missing", "master-1", path, "`nornir-etcd deploy`") in refused(world)


@pytest.mark.parametrize("torn", ["written", "replaced"])
def test_the_only_member_is_seen_through_although_nobody_answers(torn: str) -> None:
    world = upgrading(1)
    world.write(world[1])
    if torn == "replaced":
        world.crash(world[1])
    assert steps(world) == ["1/finish-upgrade"], "nothing is stopped that has not been"
    world.want(etcd_version="3.5.32-0")
    if torn == "replaced":
        assert Refused("quorum.none", "example", "quorum") in refused(world)


def test_an_only_member_that_lost_its_data_is_not_waited_for() -> None:
    world = upgrading(1)
    world.write(world[1])
    world.crash(world[1])
    world[1].data = deployed(1).nodes["master-1"].bootstrapped(world.cluster)._replace(state="empty")
    assert Refused("data.lost", "master-1") in refused(world)


# The policy, and what has to be in order besides


def test_every_refusal_and_every_warning_is_reported_once() -> None:
    world = upgrading(3, "3.5.16-0", "3.6.11-0")
    world.auth = True
    found = world.plan(command=UPGRADE)
    assert len(found.refusals) == 1
    assert found.refusals[0] == Refused("upgrade.patch_first", "master-1, master-2, master-3", "3.5.16", "3.6")
    assert as_lines(found.refusals)[0].endswith("upgrade to 3.5.37 or later first")
    assert "master-1, master-2, master-3" in as_lines(found.refusals)[0]
    assert sum("the newest patch" in note for note in found.notes) == 2
    assert found.notes[0] == "upgrade path: 3.5.16 -> 3.5.37 -> 3.6.11"


def test_authentication_keeps_3_4_from_3_5() -> None:
    world = upgrading(3, "3.4.35-0", "3.5.37-0")
    assert not planned(world).refusals
    world.auth = True
    assert refused(world)[0] == Refused("upgrade.authentication", "", "must be off")
    world.auth = NOT_READ
    assert Refused("upgrade.authentication", "", "must be off") in refused(world)


def test_a_minor_follows_when_the_one_before_has_settled() -> None:
    world = upgrading(3, "3.5.37-0", "3.6.14-0")
    world.speaks = (3, 4)
    assert refused(world)[0] == Refused("upgrade.cluster_version", "", "3.4.0", "runs 3.5")


def test_certificates_that_are_due_are_refused_with_the_runbook() -> None:
    world = upgrading()
    world.store = world.store._replace(leaves={**world.store.leaves, "master-3": Pair()})
    assert refused(world) == (
        Refused("certificate.due", "example", "master-3", "missing", "`nornir-etcd certs renew`"),
    )
    world.store = empty_store()._replace(ca=world.store.ca, leaves=world.store.leaves)
    assert refused(world)[0] == Refused("certificate.due", "example", "controller")


def test_files_that_differ_on_a_host_are_refused_with_the_runbook() -> None:
    world = upgrading()
    world[1].placed = None
    refusals = refused(world)
    assert refusals[0] == Refused("certificate.due", "example", "master-1", "`nornir-etcd certs renew`")
    assert world.plan({"master-3"}, command=UPGRADE).steps, "what is not selected is not looked at"


def test_a_host_that_cannot_be_asked_is_refused_only_if_it_is_selected() -> None:
    world = upgrading()
    world[3].error = Unknown("master-3: no SSH session")
    assert Refused("host.unreadable", "master-3", "no SSH session", without=["master-3: master-3"]) in refused(world)
    assert ids(world.plan({"master-1"}, command=UPGRADE)) == ["1/upgrade-member"]


def test_each_stage_of_a_long_path_is_judged_as_an_upgrade_of_its_own() -> None:
    world = upgrading(3, "3.4.35-0", "3.6.14-0")
    seen = world.observe()
    way = evaluate_upgrade(
        desired_by(UPGRADE, world.cluster, world.expected, world.names, NOW), cluster_state(world.cluster, seen)
    ).stages
    assert way == (Version(3, 4, 35), Version(3, 5, 37), Version(3, 6, 14))
    assert Refused("upgrade.too_far", "", "3.4.35 -> 3.5.37 -> 3.6.14") in refused(world)
    assert tag_of(cluster_state(world.cluster, seen), way[1]) == "3.5.37-0"


def test_a_stage_is_the_image_that_hosts_have() -> None:
    world = upgrading(3, "3.4.35-0", "3.6.14-0")
    for node, tag in zip(world.nodes.values(), ("3.5.34-2", "3.5.34-3", "3.5.2-0"), strict=True):
        assert not isinstance(node.images, Unknown)
        node.images |= {node.member.settings.etcd_image.replace("3.6.14-0", tag)}
    seen = world.observe()
    stop = evaluate_upgrade(
        desired_by(UPGRADE, world.cluster, world.expected, world.names, NOW), cluster_state(world.cluster, seen)
    ).stages[1]
    assert stop == Version(3, 5, 34)
    assert tag_of(cluster_state(world.cluster, seen), stop) == "3.5.34-3"


def test_a_downgrade_within_a_minor_asks_etcd_for_nothing() -> None:
    world = upgrading(3, "3.6.14-0", "3.6.11-0")
    assert steps(world) == ["1/upgrade-member", "3/upgrade-member", "2/move-leader", "2/upgrade-member"]


@pytest.mark.costly
def test_etcd_is_asked_once_before_members_go_down_to_another_minor() -> None:
    world = upgrading(3, "3.6.14-0", "3.5.37-0")
    first, *waiting = steps(world)[:3]
    rest = steps(world)[3:]
    assert [first, *waiting] == [f"{number}/enable-downgrade" for number in (2, 1, 3)]
    world.carry_out(planned(world), waves=1)
    assert steps(world) == [*waiting, *rest], "it is enabled, and the others have yet to convert their storage"
    world.carry_out(planned(world), waves=1)
    assert steps(world) == rest
    world.carry_out(planned(world), waves=2)
    assert steps(world) == rest[1:], "members have gone down"
    world.write(world[3])
    world.crash(world[3])
    assert steps(world) == ["3/finish-upgrade", *rest[2:]]


def test_a_downgrade_of_a_selected_member_is_asked_of_the_leader() -> None:
    world = upgrading(3, "3.6.14-0", "3.5.37-0")
    assert steps(world, "master-1")[0] == "2/enable-downgrade"
    assert steps(world, "master-1")[3:] == ["1/upgrade-member"]


def test_a_downgrade_that_was_given_up_is_reported() -> None:
    world = upgrading(3, "3.6.14-0", "3.5.37-0")
    world.carry_out(planned(world), waves=1)
    world.want(etcd_version="3.6.14-0")
    assert planned(world).notes == (
        "every member runs 3.6.14-0 already",
        Mentions("3.5.0", "enabled", "etcdctl downgrade cancel"),
    )


def test_a_minor_that_was_begun_is_taken_back_without_asking_etcd() -> None:
    world = done(1, old="3.5.37-0", new="3.6.14-0")
    world.want(etcd_version="3.5.37-0")
    assert steps(world) == ["1/upgrade-member"]


# The way back


def failed(size: int = 3, number: int = 1, old: str = OLD, new: str = NEW, done_before: tuple[int, ...] = ()) -> World:
    """Return a cluster of which one member does not come up with the expected version."""
    world = done(*done_before, size=size, old=old, new=new)
    world.write(world[number])
    world.crash(world[number])
    return world


def back(world: World, number: int = 1) -> Step | str:
    return undo_definition(
        cluster_state(world.cluster, world.seen or world.observe()), world.expected, f"master-{number}"
    )


def test_a_member_that_does_not_come_up_gets_its_former_manifest_again() -> None:
    world = failed()
    found = back(world)
    assert isinstance(found, Step)
    assert (found.id, found.reason) == (
        "master-1/roll-back-member",
        Mentions("3.5.37", "back to 3.5.30", "/etc/kubernetes/etcd.yaml.former"),
    )
    assert "2 of 3 voters stay" in found.margin
    assert "+    image: " in found.diff
    assert "3.5.30-0" in found.diff
    assert CONDITIONS[found.action]["undo"] == "run the same command again"


def test_a_former_manifest_with_other_data_is_not_used_again() -> None:
    world = failed()
    world.seen = world.observe()
    host = world.seen.hosts["master-1"]
    former = "/etc/kubernetes/etcd.yaml.former"
    host.texts[former] = host.texts[former].replace("/var/lib/etcd", "/srv/etcd")
    assert back(world) == Mentions("not rolled back", "/var/lib/etcd", "other data")


def test_within_a_minor_the_last_member_may_always_go_back() -> None:
    assert isinstance(back(failed(number=2, done_before=(1, 3)), 2), Step)
    assert isinstance(back(failed(1)), Step)


@pytest.mark.parametrize("done_before", [(), (3,), (2, 3)])
def test_over_a_minor_a_member_goes_back_while_the_cluster_speaks_the_former_one(done_before: tuple[int, ...]) -> None:
    world = failed(old="3.5.37-0", new="3.6.14-0", done_before=done_before)
    assert world.speaks == (3, 5)
    assert isinstance(back(world), Step)
    world.speaks = (3, 6)
    said = back(world)
    assert said == Mentions("not rolled back", "3.6.14 to 3.5.37", "no member", "downgrade", "snapshot")


def test_one_member_that_speaks_the_next_minor_already_is_believed() -> None:
    world = failed(old="3.5.37-0", new="3.6.14-0", done_before=(2, 3))
    world.seen = world.observe()
    world.seen.endpoints["master-3"] = world.seen.endpoints["master-3"]._replace(cluster_version="3.6.0")
    assert str(back(world)) == Mentions("not rolled back", "3.6.14 to 3.5.37")


@pytest.mark.parametrize(("done_before", "allowed"), [((), True), ((3,), True), ((2, 3), False)])
def test_if_the_clusters_version_is_unknown_a_member_of_the_former_minor_shows_it(
    done_before: tuple[int, ...], *, allowed: bool
) -> None:
    world = failed(old="3.5.37-0", new="3.6.14-0", done_before=done_before)
    world.seen = world.observe()
    for name, one in world.seen.endpoints.items():
        world.seen.endpoints[name] = one._replace(cluster_version=NOT_READ)
    assert isinstance(back(world), Step) == allowed


def test_a_member_that_does_not_come_up_in_a_downgrade_is_upgraded_again() -> None:
    world = upgrading(3, "3.6.14-0", "3.5.37-0")
    world.carry_out(planned(world), waves=1)
    world.write(world[1])
    world.crash(world[1])
    assert isinstance(back(world), Step)


def test_no_rollback_is_shown_once_all_members_run_the_next_minor() -> None:
    """The leader raises the cluster's version a few seconds after the last one has started."""
    hosts = ["master-1", "master-2", "master-3"]
    half = done(1, 2, old="3.6.14-0", new="3.7.5-0")
    half.speaks = (3, 6)
    assert manual_rollback_advice(half.state, hosts) == Mentions("go back", "on master-1, master-2, one")
    whole = done(1, 2, 3, old="3.6.14-0", new="3.7.5-0")
    whole.speaks = (3, 6)
    assert manual_rollback_advice(whole.state, hosts) == ""


def test_the_only_member_does_not_go_back_over_a_minor() -> None:
    assert "no member still runs 3.5" in str(back(failed(1, old="3.5.37-0", new="3.6.14-0")))
    assert "restore the snapshot" in str(back(failed(1, old="3.4.35-0", new="3.5.37-0")))


def test_a_host_that_cannot_be_asked_is_left() -> None:
    world = failed()
    world[1].error = Unknown("master-1: no SSH session")
    assert back(world) == Mentions("not rolled back", "master-1: no SSH session", "same command")


def test_a_member_whose_manifest_was_not_written_is_left_as_it_is() -> None:
    """As where there was no space for it: what lies beside is of an earlier upgrade."""
    world = done(1, 2, 3)
    world.want(etcd_version="3.5.34-0")
    assert world[1].former is not None
    assert back(world) == Mentions("nothing to roll back", "/etc/kubernetes/manifests/etcd.yaml")


def test_a_member_that_has_come_up_meanwhile_is_left() -> None:
    world = failed()
    world.settle()
    assert back(world) == Mentions("not rolled back", "now answers", "same command")


@pytest.mark.parametrize("former", ["none", "expected", "nonsense", "latest", "of an earlier upgrade", "a day ago"])
def test_a_former_manifest_that_is_unfit_for_a_rollback_is_left(former: str) -> None:
    world = failed()
    node = world[1]
    assert node.manifest is not None
    if former == "none":
        node.former = None
    elif former == "expected":
        node.former = node.manifest + "# by hand\n"
    elif former == "nonsense":
        node.former = "kind: [\n"
    elif former == "latest":
        node.former = node.manifest.replace("etcd:3.5.37-0", "etcd:latest")
    elif former == "of an earlier upgrade":
        node.former_age += 3600
    else:
        world.pass_by(node, 86401)
    assert back(world) == Mentions("not rolled back", "/etc/kubernetes/etcd.yaml.former", "no usable")


def test_a_member_that_may_serve_the_others_is_not_stopped_below_quorum() -> None:
    """It answers its peers and not the controller, and another member has died meanwhile."""
    world = failed()
    world[1].up = True
    world[1].version = "3.5.37"
    world[3].up = False
    world.seen = world.observe()
    world.seen.endpoints["master-1"] = world.seen.endpoints["master-1"]._replace(
        read_seconds=Unknown("deadline exceeded")
    )
    assert str(back(world)) == Mentions("not rolled back", "master-1", Margin(1, 3))
    world[3].up = True
    world.seen = replace(
        world.seen, endpoints=world.seen.endpoints | {"master-3": world.observe().endpoints["master-3"]}
    )
    assert isinstance(back(world), Step)


def test_a_member_that_is_put_back_is_changed_by_another_target() -> None:
    world = upgrading()
    world.leads = "master-1"
    world.broken = {("master-1", world[1].member.settings.etcd_image)}
    assert run(world) == End("rolled back"), "the leader was the last"
    assert (world[2].version, world[3].version, world[1].version) == ("3.5.37", "3.5.37", "3.5.30")
    assert steps(world)[-1] == "1/upgrade-member"
    world.want(etcd_version="3.5.34-0")
    assert run(world) == End("done")
    assert {node.version for node in world.nodes.values()} == {"3.5.34"}


@pytest.mark.parametrize("command", [UPGRADE, MEMBERS, ROTATE])
def test_a_cluster_that_only_the_controller_cannot_ask_is_not_called_unhealthy(command: Command) -> None:
    """It has no client certificate, and "mend it" would be said of what is in order."""
    world = deployed(etcd_ca="dedicated")
    seen = world.observe()
    why = Unknown("certs/example: expected a CA and a client certificate of the controller, found none; run certs")
    nothing = dict.fromkeys(("status", "read_seconds", "members", "alarms", "blind"), why)
    for name, endpoint in seen.endpoints.items():
        seen.endpoints[name] = endpoint._replace(**nothing)  # type: ignore[arg-type]  # by name
    world.seen = seen
    assert world.plan(command=command).refusals == (
        Refused("etcd.unreachable", "example", why.reason, without=["healthy"]),
    )


@pytest.mark.costly
@pytest.mark.parametrize("old", ["3.6.18-0", "3.7.0-0", "3.7.1-0"])
def test_the_releases_of_kubeadm_1_37_can_be_left_or_skipped(old: str) -> None:
    assert {"1/upgrade-member", "2/upgrade-member", "3/upgrade-member"} <= set(steps(upgrading(3, old, "3.7.5-0")))


@pytest.mark.costly
def test_a_value_that_the_next_minor_version_only_learns_later_is_refused() -> None:
    world = upgrading(3, NEW, "3.6.4-0")
    world.want(etcd_version="3.6.4-0", etcd_extra_args="{v2-deprecation: write-only-skip-check}")
    assert Refused("flag.rejected", "master-1, master-2, master-3", "3.6.13") in refused(world)
