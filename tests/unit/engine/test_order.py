"""The order in which a runbook may name tasks: as the planners have it, and refused with the line that breaks it."""

import re

import pytest
from hypothesis import given
from hypothesis import strategies as st

import nornir_etcd
from nornir_etcd import runbook, tasks
from nornir_etcd.apply.turns import turn_host
from nornir_etcd.readings import read_cluster
from nornir_etcd.runbooks.custom.order import LOOP, ORDERS, WORK, Position
from nornir_etcd.tasks import check_hosts, check_members, create_ca, move_leader, pull_image, replace_manifest
from tests.mentions import Mentions
from tests.unit.builders import World, deployed, differ
from tests.unit.commands import CERTS, DEPLOY, UPGRADE
from tests.unit.plan.upgrade.clusters import upgrading
from tests.unit.program import RUNBOOKS
from tests.unit.simulation.harness import Harness


@pytest.fixture
def nr(tmp_path):
    with Harness(tmp_path) as harness:
        harness.set(etcd_snapshot_count=20000)
        yield harness.nr


@pytest.mark.parametrize("name", ["certs", "deploy", "upgrade", "verify"])
def test_a_shipped_file_names_every_task_of_its_command_in_order(name):
    named = re.findall(r"\.apply\((\w+)\)", (RUNBOOKS / f"{name}.py").read_text())
    assert named == [task for task in ORDERS[name].names if task != LOOP]


def drifted():
    world = deployed(3)
    for node in world.nodes.values():
        differ(node)
    return world


@pytest.mark.parametrize(
    ("command", "build"),
    [
        (DEPLOY, lambda: World(3, etcd_ca="intermediate")),
        (CERTS, lambda: World(3)),
        (DEPLOY, drifted),
        (UPGRADE, upgrading),
    ],
)
def test_the_planners_order_is_the_one_that_is_accepted(command, build):
    world = build()
    order = ORDERS[command.name]
    ranks = {}
    for wave in world.plan(command=command).waves:
        turn = turn_host(world.cluster, wave)
        names = order.turn if turn else order.first
        ranks.setdefault(turn, []).extend(rank for rank, name in enumerate(names) if wave[0].action in WORK[name])
    assert any(ranks.values())
    assert all(found == sorted(found) for found in ranks.values())


DEPLOY_NAMES = ORDERS["deploy"].names


@given(st.lists(st.sampled_from(DEPLOY_NAMES), unique=True))
def test_any_selection_is_accepted_exactly_if_it_is_in_order(names):
    position = Position("deploy")
    refusals = [position.move_to(name, is_in_turn=name in ORDERS["deploy"].turn) for name in names]
    assert (not any(refusals)) == (names == sorted(names, key=DEPLOY_NAMES.index))


def own_namesake(run):
    def pull_image(_task):
        pass

    run.plan(nornir_etcd.deploy).apply(pull_image)


def swapped(run):
    plan = run.plan(nornir_etcd.deploy)
    plan.apply(tasks.pull_image)
    run.read(task=id)
    plan.apply(create_ca)


def swapped_in_a_turn(run):
    plan = run.plan(nornir_etcd.deploy)
    for member in plan.one_at_a_time():
        try:
            member.apply(replace_manifest)
            member.apply(move_leader)
        finally:
            member.read(task=id)


def all_at_once(run):
    plan = run.plan(nornir_etcd.deploy)
    plan.apply(replace_manifest)


def in_each_turn(run):
    plan = run.plan(nornir_etcd.deploy)
    for member in plan.one_at_a_time():
        member.apply(pull_image)


def of_another_command(run):
    plan = run.plan(nornir_etcd.certs)
    plan.apply(pull_image)


def decided_at_run_time(run):
    plan = run.plan(nornir_etcd.verify)
    for task in (check_members, check_hosts):
        plan.apply(task)


@pytest.mark.parametrize(
    ("steps", "line", "words"),
    [
        (swapped, 4, ("create_ca comes after pull_image", "move this line up")),
        (swapped_in_a_turn, 5, ("move_leader comes after replace_manifest",)),
        (own_namesake, 4, ("your own pull_image", "run.on_all_hosts")),
        (all_at_once, 2, ("member.apply(replace_manifest)",)),
        (in_each_turn, 3, ("plan.apply(pull_image)",)),
        (of_another_command, 2, ("not a task of certs", "create_ca", "run.on_all_hosts")),
        (decided_at_run_time, 3, ("check_hosts comes after check_members",)),
    ],
)
@pytest.mark.costly
def test_a_wrong_name_is_refused_with_its_line(nr, steps, line, words):
    (cluster,) = runbook(steps)(nr).clusters
    place = f"test_order.py line {steps.__code__.co_firstlineno + line}: "
    assert cluster.refusals == [Mentions(place, *words, lines=1)]
    assert cluster.refused[0].code == "runbook.order"


@pytest.mark.costly
def test_branches_and_a_second_plan_are_no_wrong_order(nr):
    @runbook(reads_only=True)
    def twice(run):
        plan = run.plan(nornir_etcd.verify)
        if run.dry_run:
            plan.apply(check_members)
        else:
            plan.apply(read_cluster)
        plan.apply(check_hosts)
        plan = run.plan(nornir_etcd.verify)
        plan.apply(read_cluster)
        plan.apply()

    report = twice(nr)
    assert (report.clusters[0].refusals, report.exit_code) == ([], 0)
    assert [finding.code for finding in report.findings] == [
        finding.code for finding in nornir_etcd.verify(nr).findings
    ]
