"""The list of checks, and how its width and colours follow the environment."""

from __future__ import annotations

from itertools import pairwise
from typing import TYPE_CHECKING

import pytest

from nornir_etcd.engine.checks_list import catalogue
from tests.unit.program import PROGRAM, run

if TYPE_CHECKING:
    from pathlib import Path


@pytest.mark.costly
def test_a_log_has_each_check_in_one_line_with_question_and_settings(tmp_path: Path) -> None:
    lines = run(PROGRAM, "checks", cwd=tmp_path).out.splitlines()
    for entry in catalogue():
        (line,) = (line for line in lines if line.split()[:1] == [entry.code])
        assert line.split()[1] == entry.worst
        assert entry.asks in line
        assert all(f"{name}={default}" in line for name, default in entry.settings.items())


@pytest.mark.costly
def test_the_checks_of_one_subject_stand_together(tmp_path: Path) -> None:
    lines = run(PROGRAM, "checks", cwd=tmp_path).out.partition("\n\n")[0].splitlines()
    subjects = [line.partition(".")[0] for line in lines]
    assert len(subjects) == len(catalogue())
    changes = sum(subject != after for subject, after in pairwise(subjects))
    assert changes == len(set(subjects)) - 1


@pytest.mark.costly
@pytest.mark.parametrize("width", [80, 130])
def test_columns_set_the_width_without_a_terminal_too(tmp_path: Path, width: int) -> None:
    lines = run(PROGRAM, "checks", cwd=tmp_path, env={"COLUMNS": str(width)}).out.splitlines()
    assert width - 10 < max(map(len, lines)) <= width


@pytest.mark.costly
@pytest.mark.parametrize(
    ("environment", "coloured"),
    [({}, False), ({"FORCE_COLOR": "1"}, True), ({"FORCE_COLOR": "1", "TERM": "dumb"}, False)],
)
def test_without_a_terminal_there_are_colours_only_if_forced(
    tmp_path: Path, environment: dict[str, str], *, coloured: bool
) -> None:
    done = run(PROGRAM, "checks", cwd=tmp_path, env={"TERM": "xterm", **environment})
    assert ("\x1b[" in done.out) is coloured
    assert max(map(len, done.out.splitlines())) > 200, "lines stay whole"
