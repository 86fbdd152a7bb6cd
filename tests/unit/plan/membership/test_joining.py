"""What holds for every change of membership, wherever the controller is killed and whatever does not come up."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from nornir_etcd.etcd.answers import MemberInfo
from nornir_etcd.model.observation import DataDirectory
from tests.effort import APART, examples
from tests.mentions import Mentions
from tests.unit.builders import ABSENT, EMPTY, differ
from tests.unit.commands import DEPLOY, MEMBERS
from tests.unit.plan.joining import End, Kill, Numbers, World, assert_there, run, through

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from nornir_etcd.engine.command import Command

FOREIGN = MemberInfo(0xF0, "backup", ("https://192.0.2.200:2380",), ("https://192.0.2.200:2379",), is_learner=True)


def grow(voters: int, to: int) -> World:
    return World(voters, tuple(range(1, to + 1)))


def shrink() -> World:
    return World(5, (1, 2, 3, 4, 5), absent=(4, 5))


def replace_host() -> World:
    world = World(3, (1, 2, 3, 4), absent=(3,))
    world[3].up = False
    return world


def replace_healthy() -> World:
    return World(3, (1, 2, 3, 4), absent=(3,))


def empty_disk() -> World:
    world = World(3, (1, 2, 3))
    node = world[3]
    node.up = False
    node.data = ABSENT
    node.manifest = None
    node.placed = None
    node.ca = None
    node.images = frozenset()
    world.idle.pop(node.name)
    return world


def lost_data() -> World:
    world = World(3, (1, 2, 3))
    world[3].up = False
    world[3].data = EMPTY
    world.idle.pop("master-3")
    return world


def moved() -> World:
    return World(3, (1, 2, 3), moved=(3,))


def moved_and_down() -> World:
    world = moved()
    world[3].up = False
    return world


def beside_a_foreign_learner() -> World:
    return World(4, (1, 2, 3, 4), absent=(4,), foreign=(FOREIGN,))


def all_at_once() -> World:
    """Return five of which one has moved, one is dead and replaced, one leaves for a new one."""
    world = World(5, (1, 2, 3, 4, 5, 6, 7), absent=(4, 5), moved=(3,))
    world[5].up = False
    return world


SCENARIOS: dict[str, tuple[Callable[[], World], Command]] = {
    "1 to 3": (lambda: grow(1, 3), MEMBERS),
    "3 to 5": (lambda: grow(3, 5), MEMBERS),
    "1 to 3 by deploy": (lambda: grow(1, 3), DEPLOY),
    "3 to 5 by deploy": (lambda: grow(3, 5), DEPLOY),
    "5 to 3": (shrink, MEMBERS),
    "a dead host by another": (replace_host, MEMBERS),
    "a healthy host by another": (replace_healthy, MEMBERS),
    "the same host with an empty disk": (empty_disk, MEMBERS),
    "a member that lost its data": (lost_data, MEMBERS),
    "another address": (moved, MEMBERS),
    "another address, down": (moved_and_down, MEMBERS),
    "beside a foreign learner": (beside_a_foreign_learner, MEMBERS),
    "all at once": (all_at_once, MEMBERS),
}

kills = st.lists(
    st.builds(Kill, after=st.integers(0, 25), acts=st.booleans(), seconds=st.sampled_from([5.0, 30.0, 7200.0])),
    max_size=5,
)


@pytest.mark.parametrize("name", SCENARIOS)
def test_undisturbed_it_comes_to_the_inventory_and_a_second_run_does_nothing(name: str) -> None:
    make, command = SCENARIOS[name]
    world = make()
    assert run(world, None, command) == End("done")
    assert_there(world, command)
    done = len(world.done)
    assert run(world, None, command) == End("done")
    assert len(world.done) == done


def killed_everywhere(make: Callable[[], World], command: Command, *, acts: bool) -> Iterator[tuple[World, int]]:
    """Yield worlds in which a run was ended, one for each part of each step before which it may be."""
    for after in range(0, 1000, APART):
        world = make()
        if run(world, Kill(after, acts=acts), command).how != "killed":
            assert after > 1
            return
        yield world, after
    raise AssertionError("it goes in circles")


@pytest.mark.costly
@pytest.mark.parametrize("acts", [True, False], ids=["kubelets act", "kubelets sleep"])
@pytest.mark.parametrize("name", SCENARIOS)
def test_a_controller_killed_once_at_every_boundary_and_within_every_step_resumes(name: str, *, acts: bool) -> None:
    make, command = SCENARIOS[name]
    for world, after in killed_everywhere(make, command, acts=acts):
        assert run(world, None, command) == End("done"), after
        assert_there(world, command)


def test_a_host_that_is_not_cleared_yet_is_reported_as_such() -> None:
    world = shrink()
    for after in range(20):
        world = shrink()
        assert run(world, Kill(after)) == End("killed")
        if len(world.live) == 4:
            break
    step = world.planned(MEMBERS).steps[0]
    assert step.id == "master-4/clear-member"
    assert step.reason == Mentions("no longer a member", "files")


@pytest.mark.costly
@pytest.mark.parametrize("name", SCENARIOS)
@pytest.mark.parametrize("leads", [3, 4])
def test_the_leader_is_stopped_or_removed_only_when_another_one_leads(name: str, leads: int) -> None:
    """The world asserts that, at each step."""
    make, command = SCENARIOS[name]
    world = make()
    world.leads = f"master-{leads}"
    led = world.leader == world.leads
    gone = {("remove-member", False), ("update-peer-url", False)}
    assert run(world, None, command) == End("done")
    assert_there(world, command)
    affected = {step.host for step in world.done if (step.action, step.peer_url == "") in gone}
    moved_away = [step.host for step in world.done if step.action == "move-leader"]
    assert moved_away == ([f"master-{leads}"] if led and f"master-{leads}" in affected else [])


@pytest.mark.costly
@given(st.sampled_from(sorted(SCENARIOS)), kills, st.booleans(), st.integers(1, 5))
@examples(80)
def test_however_often_it_is_killed_the_same_command_resumes(
    name: str, killed: list[Kill], order: bool, leads: int
) -> None:
    make, command = SCENARIOS[name]
    world = make()
    world.certificates_first = order
    world.leads = f"master-{leads}"
    assert through(world, tuple(killed), command) == End("done")
    assert_there(world, command)


# A host on which the member never comes up.

BROKEN: dict[str, tuple[Callable[[], World], Command, str]] = {
    "1 to 3": (lambda: grow(1, 3), MEMBERS, "master-2"),
    "3 to 5": (lambda: grow(3, 5), MEMBERS, "master-4"),
    "3 to 5 by deploy": (lambda: grow(3, 5), DEPLOY, "master-4"),
    "a healthy host by another": (replace_healthy, MEMBERS, "master-4"),
}
FAILS = ["without data", "with data", "before it has published", "when it has published"]


def broken(name: str, fails: str) -> tuple[World, Command, dict[int, MemberInfo]]:
    make, command, host = BROKEN[name]
    world = make()
    world.fails[host] = fails
    return world, command, dict(world.live)


def assert_as_before(world: World, live: dict[int, MemberInfo], host: str) -> None:
    assert world.live == live
    node = world.nodes[host]
    assert (node.manifest, node.up, node.data) == (None, False, ABSENT)


@pytest.mark.costly
@pytest.mark.parametrize("fails", FAILS)
@pytest.mark.parametrize("name", BROKEN)
def test_a_learner_that_does_not_come_up_is_removed_again_and_the_cluster_is_as_before(name: str, fails: str) -> None:
    world, command, live = broken(name, fails)
    host = BROKEN[name][2]
    end = run(world, None, command)
    assert end.how == "failed"
    assert host in end.why
    assert_as_before(world, live, host)
    assert [step.action for step in world.done if step.host == host][-2:] == ["set-data-aside", "remove-member"]
    assert run(world, None, command) == end, "the same command does the same"
    assert_as_before(world, live, host)
    world.fails.clear()
    assert run(world, None, command) == End("done"), "and when the host is mended, it joins"
    assert_there(world, command)


@pytest.mark.costly
@pytest.mark.parametrize("acts", [True, False], ids=["kubelets act", "kubelets sleep"])
@pytest.mark.parametrize("fails", FAILS)
@pytest.mark.parametrize("name", BROKEN)
def test_a_withdrawal_that_is_ended_anywhere_is_taken_up_by_the_same_command(
    name: str, fails: str, *, acts: bool
) -> None:
    _, command, live = broken(name, fails)
    for world, after in killed_everywhere(lambda: broken(name, fails)[0], command, acts=acts):
        assert run(world, None, command).how == "failed", after
        assert_as_before(world, live, BROKEN[name][2])
        world.fails.clear()
        assert run(world, None, command) == End("done"), after
        assert_there(world, command)


@pytest.mark.costly
@pytest.mark.parametrize("fails", FAILS)
@pytest.mark.parametrize("name", ["1 to 3", "3 to 5 by deploy"])
@pytest.mark.parametrize("acts", [True, False], ids=["kubelets act", "kubelets sleep"])
def test_a_host_that_is_repaired_while_its_learner_is_withdrawn_joins(name: str, fails: str, *, acts: bool) -> None:
    """What comes up late, and has no manifest any more, must not be made a voter."""
    for after in range(0, 100, APART):
        world, command, _ = broken(name, fails)
        end = run(world, Kill(after, acts=acts), command)
        world.fails.clear()
        world.come_up_late(BROKEN[name][2])
        assert run(world, None, command) == End("done"), after
        assert_there(world, command)
        if end.how != "killed":
            return


@pytest.mark.costly
@example("1 to 3", "when it has published", [Kill(11, acts=False), Kill(3, acts=False)], [])
@given(st.sampled_from(sorted(BROKEN)), st.sampled_from(FAILS), kills, kills)
@examples(80)
def test_however_often_a_join_that_fails_is_killed_it_is_withdrawn_or_resumed(
    name: str, fails: str, first: list[Kill], later: list[Kill]
) -> None:
    world, command, live = broken(name, fails)
    assert through(world, tuple(first), command).how == "failed"
    assert_as_before(world, live, BROKEN[name][2])
    for kill in later:
        run(world, kill, command)
    world.fails.clear()
    assert through(world, (), command) == End("done")
    assert_there(world, command)


# What is nobody's business.


@pytest.mark.parametrize("command", [MEMBERS, DEPLOY], ids=["members", "deploy"])
@pytest.mark.parametrize("numbers", [(1, 2, 3), (1, 2, 3, 6)], ids=["alone", "beside a new host"])
def test_members_that_the_inventory_does_not_name_stay(numbers: Numbers, command: Command) -> None:
    world = World(5, numbers)
    live = dict(world.live)
    run(world, None, command)
    assert live.items() <= world.live.items()


@pytest.mark.parametrize("command", [MEMBERS, DEPLOY], ids=["members", "deploy"])
@pytest.mark.parametrize(
    "data",
    [
        DataDirectory("other", content=("photos",)),
        DataDirectory("member", 0x77, 0xBAD, ("member",)),
    ],
    ids=["no data of etcd's", "another cluster's"],
)
def test_a_host_with_other_data_is_refused_and_nothing_is_touched(data: DataDirectory, command: Command) -> None:
    world = grow(3, 5)
    world[5].data = world.untouched["master-5"] = data
    live = dict(world.live)
    end = run(world, None, command)
    assert end.how == "refused"
    assert "master-5" in end.why
    assert world.live == live
    assert not world.done


@pytest.mark.costly
def test_a_former_member_comes_back_only_by_members_apply_and_its_data_are_kept() -> None:
    world = grow(3, 5)
    data = world[5].data = DataDirectory("member", 0x77, world.cluster_id, ("member",))
    refused = run(world, None, DEPLOY)
    assert (refused.how, world[5].data) == ("refused", data)
    assert "run `nornir-etcd members apply --hosts master-5 --yes`" in refused.why
    assert through(world, (), MEMBERS) == End("done")
    assert world.aside == [("master-5", data)]
    assert_there(world, MEMBERS)


@pytest.mark.parametrize("command", [MEMBERS, DEPLOY], ids=["members", "deploy"])
@pytest.mark.parametrize("numbers", [(1, 2, 3, 4), (1, 2, 4)], ids=["beside it", "in its place"])
def test_a_host_with_a_copy_of_a_members_data_is_refused_and_nothing_is_touched(
    numbers: tuple[int, ...], command: Command
) -> None:
    world = World(3, numbers)
    data = world[3].data
    assert isinstance(data, DataDirectory)
    world[4].data = world.untouched["master-4"] = data._replace()
    live = dict(world.live)
    end = run(world, None, command)
    assert end.how == "refused"
    assert "master-4" in end.why
    assert world.live == live
    assert not world.done


@pytest.mark.parametrize("command", [MEMBERS, DEPLOY], ids=["members", "deploy"])
def test_nobody_is_added_beside_a_foreign_learner(command: Command) -> None:
    world = World(3, (1, 2, 3, 4), foreign=(FOREIGN,))
    end = run(world, None, command)
    assert end.how == "refused"
    assert "is a learner" in end.why or "not in the inventory" in end.why
    assert not world.done


def test_deploy_leaves_every_other_difference_of_membership_to_members() -> None:
    for name in (
        "a dead host by another",
        "a healthy host by another",
        "another address",
        "a member that lost its data",
    ):
        world = SCENARIOS[name][0]()
        end = run(world, None, DEPLOY)
        assert end.how == "refused"
        assert "run `nornir-etcd members apply" in end.why
        assert not world.done


# Deploy, on members whose manifests differ besides.


def differing() -> World:
    world = grow(3, 5)
    for number in (1, 2, 3):
        differ(world[number])
    world.idle.clear()
    return world


@pytest.mark.costly
def test_deploy_rolls_the_members_that_differ_before_hosts_join_them() -> None:
    world = differing()
    assert run(world, None, DEPLOY) == End("done")
    assert_there(world, DEPLOY)
    actions = [step.action for step in world.done]
    assert max(i for i, one in enumerate(actions) if one == "replace-manifest") < actions.index("add-learner")
    assert actions.count("replace-manifest") == 3


@pytest.mark.costly
@pytest.mark.parametrize("acts", [True, False], ids=["kubelets act", "kubelets sleep"])
def test_deploy_that_rolls_and_joins_resumes_wherever_it_is_killed(*, acts: bool) -> None:
    for world, after in killed_everywhere(differing, DEPLOY, acts=acts):
        assert through(world, (), DEPLOY) == End("done"), after
        assert_there(world, DEPLOY)


@pytest.mark.costly
def test_no_member_is_stopped_while_there_is_a_learner() -> None:
    for after in range(30):
        world = grow(3, 5)
        assert run(world, Kill(after), DEPLOY) == End("killed")
        if any(info.is_learner for info in world.live_list()):
            break
    for number in (1, 2, 3):
        differ(world[number])
    world.idle.clear()
    done = len(world.done)
    assert run(world, None, DEPLOY) == End("done")
    actions = [step.action for step in world.done[done:]]
    assert actions.index("promote-member") < actions.index("replace-manifest") < actions.index("add-learner")
    assert_there(world, DEPLOY)
