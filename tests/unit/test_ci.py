"""CI fails if any of its parts does, and the matrix leaves out no pair of values."""

from __future__ import annotations

from itertools import combinations

import pytest

from tests.matrix.cells import CELLS, PAIRWISE, Cell
from tests.unit.program import ROOT, run


@pytest.mark.costly
@pytest.mark.parametrize(("end", "code"), [("true", 0), ("exit 3", 1), ("kill -KILL $$", 1)])
def test_every_lane_runs_to_its_end_and_one_failure_is_enough(end: str, code: int) -> None:
    done = run(str(ROOT / ".ci/lanes"), "first", end, "second", "sleep 0.2; echo finished", cwd=ROOT)
    results = {line.split()[0]: line.split()[-1] for line in done.out.splitlines()[-2:]}
    assert (done.code, results) == (code, {"first": "FAILED" if code else "passed", "second": "passed"})
    assert "second | finished\n" in done.out


@pytest.mark.costly
def test_the_cause_of_an_early_failure_stands_at_the_end_of_the_log() -> None:
    done = run(str(ROOT / ".ci/lanes"), "first", "echo cause; exit 1", "second", "sleep 0.2; seq 500", cwd=ROOT)
    assert "first | cause" in done.out.splitlines()[-6:]
    assert "the end of second" not in done.out


def test_the_matrix_has_every_pair_of_values_in_a_fifth_of_its_cells() -> None:
    def pairs(cells: list[Cell]) -> set[object]:
        return {pair for cell in cells for pair in combinations(cell._asdict().items(), 2)}

    assert pairs(PAIRWISE) == pairs(CELLS)
    assert len(PAIRWISE) * 5 == len(CELLS)
