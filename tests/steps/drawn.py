"""The scenarios and cases that run. FAULT_SEED and FAULT_CASES draw others."""

from __future__ import annotations

from tests.steps.boundaries import recorded
from tests.steps.cases import DRAWN, SEED, all_cases, drawn
from tests.steps.scenarios import SCENARIOS
from tests.steps.strikes import FAULTS

CASES = drawn(all_cases({name: recorded().get(name, []) for name in SCENARIOS}, FAULTS), SEED, DRAWN)
WITH_KUBERNETES = [name for name, scenario in SCENARIOS.items() if scenario.hosts == "kubernetes"]
"""They run in tests/kubernetes, where a test has the machine to itself."""
OTHERS = [name for name in SCENARIOS if name not in WITH_KUBERNETES]
