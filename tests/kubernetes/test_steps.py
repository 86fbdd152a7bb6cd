"""The cases of tests/steps that need a real control plane."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from tests.steps.boundaries import assert_recorded
from tests.steps.conftest import labs, tried
from tests.steps.drawn import CASES, WITH_KUBERNETES

if TYPE_CHECKING:
    from collections.abc import Callable

    from tests.steps.cases import Case
    from tests.steps.trial import Trial

__all__ = ["labs", "tried"]

pytestmark = pytest.mark.lab


@pytest.mark.parametrize("name", WITH_KUBERNETES, ids=lambda name: name.replace(" ", "_"))
def test_without_a_fault_a_scenario_has_the_recorded_steps(name: str, tried: Callable[..., Trial]) -> None:
    assert_recorded(name, tried(name).actions)


@pytest.mark.parametrize("case", [case for case in CASES if case.scenario in WITH_KUBERNETES], ids=str)
def test_a_fault_loses_nothing_and_the_same_command_completes(case: Case, tried: Callable[..., Trial]) -> None:
    tried(case.scenario, case)
