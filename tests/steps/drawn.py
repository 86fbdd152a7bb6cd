"""The scenarios and cases that run. FAULT_SEED and FAULT_CASES draw others."""

from __future__ import annotations

from tests.steps.boundaries import recorded
from tests.steps.cases import DRAWN, SEED, Case, all_cases, drawn
from tests.steps.scenarios import SCENARIOS
from tests.steps.strikes import FAULTS

AT_STEPS = drawn(all_cases({name: recorded().get(name, []) for name in SCENARIOS}, FAULTS), SEED, DRAWN)
INSIDE = [Case(name, fault, it.inside) for name, it in SCENARIOS.items() if it.inside for fault in FAULTS]
CASES = sorted(AT_STEPS + INSIDE, key=lambda case: list(SCENARIOS).index(case.scenario))
"""In this order, a lab is seldom replaced by one of another kind."""
WITH_KUBERNETES = [name for name, scenario in SCENARIOS.items() if scenario.hosts == "kubernetes"]
"""They run in tests/kubernetes, where a test has the machine to itself."""
OTHERS = [name for name in SCENARIOS if name not in WITH_KUBERNETES]
