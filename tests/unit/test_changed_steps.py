"""Which of our own steps report that they have changed something."""

from __future__ import annotations

from typing import Any

import pytest

from nornir_etcd.apply.steps import _RunningStep, step_report
from nornir_etcd.plan.actions import Action
from nornir_etcd.plan.step import Step
from nornir_etcd.report.model import StepStatus

CONTEXT: Any = None
"""A step needs it to run, not to report."""


@pytest.mark.parametrize(
    ("action", "changed"),
    [
        (Action.REPLACE_MANIFEST, True),
        (Action.ADD_LEARNER, True),
        (Action.MAKE_CA, True),
        (Action.AWAIT_MEMBER, False),
        (Action.SAVE_BACKUP, False),
        (Action.REHEARSE_UPGRADE, False),
    ],
)
def test_only_a_step_that_is_done_knows_whether_it_has_changed_something(action: Action, *, changed: bool) -> None:
    step = Step("node-1", action, "a reason")
    assert _RunningStep(step, CONTEXT, StepStatus.DONE).report().changed is changed
    assert _RunningStep(step, CONTEXT, StepStatus.FAILED).report().changed is None
    assert step_report(step).changed is None
