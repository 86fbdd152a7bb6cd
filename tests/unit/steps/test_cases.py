"""The matrix follows the tables of commands and actions."""

from __future__ import annotations

import inspect
import re
from itertools import product

import pytest

from nornir_etcd.plan.actions import Action
from nornir_etcd.runbooks.catalogue import commands
from tests.reliability import PAGE
from tests.steps.boundaries import SIDES, Boundary, action_of, boundaries_of, recorded
from tests.steps.cases import all_cases, drawn
from tests.steps.drawn import AT_STEPS, CASES
from tests.steps.scenarios import OWN_RUNBOOK, SCENARIOS
from tests.steps.strikes import FAULTS

STRUCK = {action for actions in recorded().values() for action in actions}


def test_each_command_that_can_be_a_dry_run_has_a_scenario() -> None:
    changing = {name for name, command in commands().items() if "dry_run" in inspect.signature(command).parameters}
    assert {scenario.command for scenario in SCENARIOS.values()} == changing | {OWN_RUNBOOK, "diagnose"}


def test_each_scenario_has_recorded_steps() -> None:
    assert {name for name, actions in recorded().items() if actions or SCENARIOS[name].inside} == SCENARIOS.keys()


def test_each_action_is_in_a_scenario_or_the_page_says_that_it_is_not() -> None:
    text = PAGE.read_text(encoding="utf-8").partition("- These actions")[2].partition("\n- ")[0]
    assert set(re.findall(r"`(.+?)`", text)) == {action.value for action in Action} - STRUCK


def test_the_cases_have_each_scenario_with_each_fault_and_both_sides_of_each_action() -> None:
    assert len(set(map(str, CASES))) >= 300
    assert {(case.scenario, case.fault) for case in CASES} == set(product(SCENARIOS, FAULTS))
    assert {case.boundary[:2] for case in AT_STEPS} == set(product(SIDES.values(), STRUCK))


@pytest.mark.parametrize("count", [4, 1000])
def test_a_seed_always_draws_the_same_cases(count: int) -> None:
    cases = all_cases({"one": ["a", "b", "a"], "other": ["c"] * 5}, ["x", "y"])
    assert drawn(cases, "1", count) == drawn(cases, "1", count)
    assert (drawn(cases, "1", count) == drawn(cases, "2", count)) == (count >= len(cases))


def test_a_boundary_is_known_by_its_action_and_not_by_its_host() -> None:
    actions = map(action_of, ["node-2/reboot", "node-1/reboot-2"])
    assert boundaries_of(actions)[1:3] == [Boundary("after", "reboot", 1), Boundary("before", "reboot", 2)]
