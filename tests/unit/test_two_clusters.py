"""A cluster was recovered on some hosts, and the others start the lost one again beside it."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING

import pytest

from nornir_etcd.etcd.answers import MemberInfo, MemberList
from nornir_etcd.model.cluster import quorum
from nornir_etcd.model.observation import DataDirectory
from nornir_etcd.model.state import cluster_state, discard_replaced_answers
from nornir_etcd.plan.data.restoration import REVISION_BUMP
from nornir_etcd.report.members import member_reports
from nornir_etcd.report.model import ClusterReport, Outcome
from nornir_etcd.report.problems import headline
from nornir_etcd.unknown import Unknown
from tests.mentions import Mentions
from tests.refusal_lines import as_lines
from tests.unit.builders import NOW, World, deployed
from tests.unit.checks.seen import explained
from tests.unit.commands import BACKUP, MEMBERS

if TYPE_CHECKING:
    from collections.abc import Collection

    from nornir_etcd.model.state import ClusterState
    from nornir_etcd.plan.step import Plan

LOST = 0x105


def returned(  # noqa: PLR0913 - one keyword for each situation
    size: int = 3,
    back: Collection[int] = (2, 3),
    *,
    off: Collection[int] = (),
    kept: bool = True,
    left: bool = False,
    stopped: bool = False,
) -> World:
    """Return a recovered cluster, and a lost one that runs again on the hosts in `back`.

    Args:
        size: the members of the lost cluster.
        back: its members that run again.
        off: its hosts that are still without power.
        kept: whether the data that the recovery has replaced is still on its hosts.
        left: whether the hosts of the recovered cluster have left the lost one in order.
        stopped: whether the recovered members do not run, and have no manifest.
    """
    world = deployed(size)
    away = {f"master-{number}" for number in (*back, *off)}
    world.unlisted = frozenset(away)
    world.leads = next(name for name in world.nodes if name not in away)
    entries = tuple(
        MemberInfo(number, name, (node.member.peer_url,), (node.member.client_url,), is_learner=False)
        for number, (name, node) in enumerate(world.nodes.items(), 1)
        if not left or name in away
    )
    for number, name in enumerate(world.nodes, 1):
        data = world[number].data
        assert isinstance(data, DataDirectory)
        world[number].data = (
            DataDirectory("member", number, LOST, ("member",))
            if name in away
            else data._replace(former=((number, LOST),) if kept else ())
        )
        if stopped and name not in away:
            world[number].up = False
            world[number].manifest = None
        if number in off:
            world[number].up = False
            world[number].error = Unknown(f"{name}: no route to host")
    seen = world.observe()
    for name, endpoint in seen.endpoints.items():
        if not isinstance(endpoint.status, Unknown):  # a recovery raises the revision
            seen.endpoints[name] = endpoint._replace(status=endpoint.status._replace(revision=REVISION_BUMP + 7))
    has_quorum = len(back) >= quorum(size)
    for number in back:
        name = f"master-{number}"
        endpoint = seen.endpoints[name]
        assert not isinstance(endpoint.status, Unknown)
        leader = min(back) if has_quorum else 0
        status = endpoint.status._replace(cluster_id=LOST, member_id=number, leader=leader, revision=900)
        seen.endpoints[name] = endpoint._replace(
            status=status,
            members=MemberList(LOST, number, entries),
            read_seconds=0.004 if has_quorum else Unknown("context deadline exceeded"),
        )
    world.seen = replace(seen, endpoints=discard_replaced_answers(seen.hosts, seen.endpoints))
    return world


def state(world: World) -> ClusterState:
    assert world.seen is not None
    return cluster_state(world.cluster, world.seen)


def report(world: World, outcome: Outcome = Outcome.CHECKED, planned: Plan | None = None) -> ClusterReport:
    assert world.seen is not None
    rows = member_reports(world.cluster, world.seen, changed=(), now=NOW)
    refusals = list(as_lines(planned.refusals)) if planned else []
    return ClusterReport(name="example", outcome=outcome, members=rows, findings=explained(world), refusals=refusals)


@pytest.mark.parametrize(("size", "back"), [(3, (2,)), (3, (2, 3)), (7, (4, 5, 6, 7))])
def test_the_first_line_names_both_clusters_and_one_command(size: int, back: tuple[int, ...]) -> None:
    off = [number for number in range(2, size + 1) if size == 3 and number not in back]
    found = report(returned(size, back, off=off))
    word, text = headline(found)
    names = ", ".join(f"master-{number}" for number in back)
    own = ", ".join(f"master-{number}" for number in range(1, size + 1) if number not in (*back, *off))
    assert word == "critical"
    assert text.startswith("two clusters run: ")
    assert Mentions(f"{own} is the recovered", f"105 on {names}", "former") in text.splitlines()
    (split,) = (one for one in found.findings if one.code == "cluster.split")
    command = f"nornir-etcd members apply --hosts {names.replace(', ', ',')} --yes"
    assert split.remedy.startswith(f"run `{command}`")
    assert [row.name for row in found.members if row.healthy] == own.split(", ")


def test_a_refused_run_also_begins_with_both_clusters() -> None:
    world = returned()
    planned = world.plan()
    assert all(one == Mentions("105", "replaced", "nornir-etcd members") for one in as_lines(planned.refusals)[-2:])
    assert headline(report(world, Outcome.REFUSED, planned))[1].startswith("two clusters run: ")


@pytest.mark.parametrize(("back", "own"), [((2, 3), "master-1"), ((1, 2), "master-3")])
def test_a_backup_comes_from_the_recovered_cluster(back: tuple[int, ...], own: str) -> None:
    """Whatever the order of the hosts."""
    assert [step.id for step in returned(3, back).plan(command=BACKUP).steps] == [f"{own}/save-backup"]


def test_only_members_of_the_recovered_cluster_are_a_quorum() -> None:
    assert state(returned(7, (4, 5, 6, 7))).healthy == {"master-1", "master-2", "master-3"}


def test_the_others_join_again_after_a_yes_and_all_of_them_stop_before_the_first_joins() -> None:
    planned = returned().plan(command=MEMBERS)
    steps = [(step.host, step.action.value) for step in planned.steps if step.action.touches in {"data", "membership"}]
    assert steps[:3] == [
        ("master-2", "set-data-aside"),
        ("master-3", "set-data-aside"),
        ("master-2", "add-learner"),
    ]
    assert {(one.kind, one.subject) for one in planned.consents} >= {("repair", "master-2"), ("repair", "master-3")}


def test_without_the_replaced_data_it_is_unclear_which_one_to_keep_and_nothing_is_done() -> None:
    world = returned(kept=False)
    for command in (MEMBERS, BACKUP):
        (refused,) = as_lines(world.plan(command=command).refusals)
        assert refused == Mentions("example:", "two clusters", "unclear")
        assert refused == Mentions("both", "deploy_name")
    assert headline(report(world))[1] == Mentions("two clusters", "unclear")
    assert not any(row.healthy for row in report(world).members)


def test_one_member_that_serves_alone_does_not_outweigh_another_cluster_without_a_quorum() -> None:
    """kubeadm's first member begins such a cluster if it has lost its data. The other may have the only copy."""
    world = returned(back=(3,), off=(2,), kept=False)
    for command in (MEMBERS, BACKUP):
        assert Mentions("example:", "two clusters", "unclear") in as_lines(world.plan(command=command).refusals)


@pytest.mark.parametrize(
    ("revision", "least_index", "is_unclear"),
    [(5, 9000, True), (5, 0, False), (8000, 9000, False)],
    ids=["began again", "others were removed", "restored by hand"],
)
def test_a_lone_member_is_only_doubted_if_it_began_empty_and_others_have_a_longer_log(
    revision: int, least_index: int, is_unclear: bool
) -> None:
    world = deployed(3)
    world.unlisted = frozenset({"master-2", "master-3"})
    for number in (2, 3):
        world[number].up = False
        world[number].data = world[number].data._replace(least_index=least_index)
    seen = world.observe()
    lone = seen.endpoints["master-1"]
    seen.endpoints["master-1"] = lone._replace(status=lone.status._replace(revision=revision, raft_index=9))
    world.seen = seen
    for command in (MEMBERS, BACKUP):
        refusals = as_lines(world.plan(command=command).refusals)
        assert (Mentions("master-1 began empty", "master-2, master-3 has a longer history") in refusals) == is_unclear


def test_a_cluster_that_a_host_has_left_was_not_replaced() -> None:
    """The host has kept its data of the other cluster, which runs elsewhere and does not list the host any more."""
    assert not any(member.replaced_cluster for member in state(returned(left=True)).members)


def test_a_recovered_cluster_that_does_not_run_is_started_and_never_the_lost_one() -> None:
    world = returned(stopped=True)
    assert state(world).member_list is None
    assert headline(report(world))[1] == Mentions("former cluster 105", "master-2, master-3", "runs again")
    assert [step.id for step in world.plan().steps] == ["master-1/start-member"]


def test_one_host_comes_home_while_another_is_still_without_power() -> None:
    world = returned(back=(2,), off=(3,))
    assert as_lines(world.plan(command=MEMBERS).refusals)[0] == Mentions(
        "master-3:", "not added", "data directory could"
    )
    steps = world.plan({"master-2"}, command=MEMBERS).steps
    assert {step.host for step in steps} == {"master-2"}
    assert [step.action.value for step in steps][-1] == "await-member"
