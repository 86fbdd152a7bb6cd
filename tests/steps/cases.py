"""The cases of the matrix: each boundary of each scenario with each fault, and those that a seed draws. Pure."""

from __future__ import annotations

import os
from collections import Counter
from itertools import product
from random import Random
from typing import TYPE_CHECKING, NamedTuple

from tests.steps.boundaries import Boundary, boundaries_of

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping, Sequence

SEED = os.environ.get("FAULT_SEED", "1")
DRAWN = int(os.environ.get("FAULT_CASES", "330"))


class Case(NamedTuple):
    scenario: str
    fault: str
    boundary: Boundary

    def __str__(self) -> str:
        return f"{self.scenario}-{self.fault}-{self.boundary}".replace(" ", "_")


def all_cases(steps: Mapping[str, Sequence[str]], faults: Iterable[str]) -> list[Case]:
    """Return every case, from the actions of each scenario's steps."""
    pairs = product(steps, faults)
    return [Case(name, fault, boundary) for name, fault in pairs for boundary in boundaries_of(steps[name])]


def drawn(cases: Sequence[Case], seed: str, count: int) -> list[Case]:
    """Draw each pair of scenario and fault, then each action, and then what was tried least. The order stays."""
    left = list(cases)
    Random(seed).shuffle(left)  # noqa: S311 - no secret
    tried: Counter[object] = Counter()

    def traits(case: Case) -> tuple[object, ...]:
        side, action, _ = case.boundary
        return (case.scenario, case.fault), (action, side), (action, case.fault)

    def repetition(case: Case) -> tuple[int, ...]:
        pair, boundary, with_fault = (tried[trait] for trait in traits(case))
        return pair > 0, boundary > 0, with_fault, pair

    chosen = set()
    for _ in range(min(count, len(left))):
        case = min(left, key=repetition)
        left.remove(case)
        chosen.add(case)
        tried.update(traits(case))
    return [case for case in cases if case in chosen]
