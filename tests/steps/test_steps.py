"""Every command that changes something meets every fault, at the boundaries between its steps, while clients write.

docs/project/reliability.md describes the judgement. FAULT_SEED and FAULT_CASES draw other cases.
"""

from __future__ import annotations

import fcntl
import json
import os
from typing import TYPE_CHECKING

import pytest

from tests.steps.boundaries import RECORDED, recorded
from tests.steps.cases import DRAWN, SEED, Case, all_cases, drawn
from tests.steps.scenarios import SCENARIOS
from tests.steps.strikes import FAULTS
from tests.steps.trial import Trial

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

    from tests.steps.conftest import Labs

pytestmark = [pytest.mark.lab, pytest.mark.long]

STEPS = {name: recorded().get(name, []) for name in SCENARIOS}
CASES = drawn(all_cases(STEPS, FAULTS), SEED, DRAWN)


@pytest.fixture
def tried(
    labs: Labs, tmp_path: Path, tmp_path_factory: pytest.TempPathFactory, request: pytest.FixtureRequest
) -> Callable[..., Trial]:
    """Run a scenario, and fail with all that is wrong."""

    def run(name: str, case: Case | None = None) -> Trial:
        scenario = SCENARIOS[name]
        trial = Trial(scenario, labs.stage(scenario.hosts, tmp_path, tmp_path_factory), tmp_path, case)
        if case:
            trial.figures |= {"command": scenario.words, "scenario": name, "fault": case.fault}
        try:
            trial.run()
            assert not trial.wrong, "\n".join(trial.wrong)
        except BaseException:
            if not trial.is_whole:
                labs.discard()
            print(*trial.transcript, sep="\n\n")  # noqa: T201 - pytest adds it to the failure
            raise
        finally:
            request.node.user_properties += trial.figures.items()
        return trial

    return run


@pytest.mark.parametrize("name", SCENARIOS, ids=lambda name: name.replace(" ", "_"))
def test_without_a_fault_a_scenario_has_the_recorded_steps(name: str, tried: Callable[..., Trial]) -> None:
    actions = tried(name).actions
    if os.environ.get("RECORD_STEPS"):
        with RECORDED.open("r+", encoding="utf-8") as file:
            fcntl.flock(file, fcntl.LOCK_EX)
            steps = json.load(file) | {name: actions}
            file.seek(0)
            file.truncate()
            lines = (f" {json.dumps(name)}: {json.dumps(steps[name])}" for name in SCENARIOS if name in steps)
            file.write("{\n" + ",\n".join(lines) + "\n}\n")
    assert actions == recorded().get(name), "if that is meant, run this test with RECORD_STEPS=1"


@pytest.mark.parametrize("case", CASES, ids=str)
def test_a_fault_loses_nothing_and_the_same_command_completes(case: Case, tried: Callable[..., Trial]) -> None:
    tried(case.scenario, case)
