"""CI fails if any of its parts does, and runs the same cells of the matrix for the same commit."""

from __future__ import annotations

import pytest

from tests.matrix.cells import CELLS
from tests.matrix.sample import KINDS_OF_A_RUN, sample
from tests.unit.program import ROOT, run


@pytest.mark.parametrize(("end", "code"), [("true", 0), ("exit 3", 1), ("kill -KILL $$", 1)])
def test_every_lane_runs_to_its_end_and_one_failure_is_enough(end: str, code: int) -> None:
    done = run(str(ROOT / ".ci/lanes"), "first", end, "second", "sleep 0.2; echo finished", cwd=ROOT)
    results = {line.split()[0]: line.split()[-1] for line in done.out.splitlines()[-2:]}
    assert (done.code, results) == (code, {"first": "FAILED" if code else "passed", "second": "passed"})
    assert "second | finished\n" in done.out


def test_the_cause_of_an_early_failure_stands_at_the_end_of_the_log() -> None:
    done = run(str(ROOT / ".ci/lanes"), "first", "echo cause; exit 1", "second", "sleep 0.2; seq 500", cwd=ROOT)
    assert "first | cause" in done.out.splitlines()[-6:]
    assert "the end of second" not in done.out


def test_a_commit_always_draws_the_same_cells_and_others_reach_the_rest() -> None:
    assert sample(CELLS, "commit") == sample(CELLS, "commit")
    assert len(sample(CELLS, "commit")) == KINDS_OF_A_RUN
    drawn = {cell for number in range(2000) for cell in sample(CELLS, str(number))}
    kinds = {cell.kind for cell in drawn}
    assert drawn == {cell for cell in CELLS if cell.kind in kinds}
