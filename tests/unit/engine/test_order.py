"""The order in which a runbook may name tasks: as the planners have it, and refused before any host is read."""

import ast

import pytest
from hypothesis import given
from hypothesis import strategies as st

import nornir_etcd
from nornir_etcd import load_workspace, runbook, tasks
from nornir_etcd.apply.turns import list_in_turns
from nornir_etcd.readings import read_cluster
from nornir_etcd.runbooks.custom.order import ORDERS, WORK, Position
from nornir_etcd.runbooks.custom.source import LOOP, Named
from nornir_etcd.tasks import check_hosts, check_members, create_ca, move_leader, pull_image, replace_manifest
from tests.mentions import Mentions
from tests.unit.builders import World, deployed, differ
from tests.unit.commands import CERTS, DEPLOY, UPGRADE
from tests.unit.plan.upgrade.clusters import upgrading
from tests.unit.program import RUNBOOKS
from tests.unreachable_fleet import write_fleet


@pytest.fixture
def nr(tmp_path):
    return load_workspace(write_fleet(tmp_path, [""]))


@pytest.mark.parametrize("name", ["certs", "deploy", "upgrade", "verify"])
def test_a_shipped_file_names_every_task_of_its_command_in_order(name):
    calls = [node for node in ast.walk(ast.parse((RUNBOOKS / f"{name}.py").read_text())) if isinstance(node, ast.Call)]
    applies = sorted(
        (call for call in calls if ast.unparse(call.func).endswith(".apply")), key=lambda call: call.lineno
    )
    assert [call.args[0].id for call in applies] == [task.__name__ for part in ORDERS[name] for task in part]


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
    stops = list(list_in_turns(world.cluster, world.plan(command=command)))
    assert any(stop.ahead for stop in stops)
    for stop in stops:
        names = order.turn if stop.turn else order.first
        ranks = [rank for work in stop.ahead for rank, task in enumerate(names) if work in WORK[task]]
        assert list(dict.fromkeys(ranks)) == sorted(set(ranks))


DEPLOY_NAMES = [*ORDERS["deploy"].first, LOOP, *ORDERS["deploy"].turn, *ORDERS["deploy"].checks]


@given(st.lists(st.sampled_from(DEPLOY_NAMES), unique=True))
def test_any_selection_is_accepted_exactly_if_it_is_in_order(names):
    position = Position("deploy")
    refusals = [position.move_to(Named(name, name in ORDERS["deploy"].turn, "a.py line 1")) for name in names]
    assert (not any(refusals)) == (names == sorted(names, key=DEPLOY_NAMES.index))


def swapped(run):
    plan = run.plan(nornir_etcd.deploy)
    plan.apply(tasks.pull_image)
    run.read(task=print)
    plan.apply(create_ca)


def swapped_in_a_turn(run):
    plan = run.plan(nornir_etcd.deploy)
    for member in plan.one_at_a_time():
        try:
            member.apply(replace_manifest)
            member.apply(move_leader)
        finally:
            member.run(task=print)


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
        (all_at_once, 2, ("member.apply(replace_manifest)",)),
        (in_each_turn, 3, ("plan.apply(pull_image)",)),
        (of_another_command, 2, ("not a task of certs", "create_ca", "run.on_all_hosts")),
        (decided_at_run_time, 3, ("check_hosts comes after check_members",)),
    ],
)
def test_a_wrong_name_is_refused_with_its_line(nr, steps, line, words):
    (cluster,) = runbook(steps)(nr).clusters
    place = f"test_order.py line {steps.__code__.co_firstlineno + line}: "
    assert (cluster.refusals, cluster.plan) == ([Mentions(place, *words, lines=1)], [])
    assert cluster.refused[0].code == "runbook.order"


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

    report = twice(nr)
    assert (report.clusters[0].refusals, report.exit_code, report.failed) == ([], 1, True)
    assert [finding.code for finding in report.findings] == [
        finding.code for finding in nornir_etcd.verify(nr).findings
    ]
