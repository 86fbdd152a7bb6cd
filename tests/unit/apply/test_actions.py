"""Every action has exactly one function, which declares what it needs, what proves it and what undoes it."""

from __future__ import annotations

import sys
from pathlib import Path

import pytest

from nornir_etcd.apply.actions import CONDITIONS, FUNCTIONS
from nornir_etcd.apply.steps import step_report
from nornir_etcd.plan.actions import Action
from nornir_etcd.plan.step import Step
from tests.mentions import Mentions
from tests.unit.program import run


def test_every_action_has_a_function_of_its_own() -> None:
    assert set(FUNCTIONS) == set(Action)
    assert len(set(FUNCTIONS.values())) == len(Action)


@pytest.mark.parametrize("action", Action)
def test_reports_show_its_precondition_proof_and_undo(action: Action) -> None:
    report = step_report(Step("node-1", action, "a reason"))
    assert report.model_dump(include={"precondition", "proof", "undo"}) == CONDITIONS[action]
    assert all(CONDITIONS[action].values())


@pytest.mark.costly
def test_they_are_also_shown_if_python_drops_docstrings(tmp_path: Path) -> None:
    code = (
        "from nornir_etcd.apply.steps import Action, step_report; from nornir_etcd.plan.step import Step\n"
        "step = step_report(Step('node-1', Action.MOVE_LEADER, 'a reason'))\n"
        "print(step.precondition, step.proof, step.undo, sep='|')"
    )
    expected = [Mentions("caught up"), Mentions("leads"), Mentions("none needed")]
    assert run(sys.executable, "-OO", "-c", code, cwd=tmp_path).out.split("|") == expected
