"""Holds, saves and loads the times of each case."""

from __future__ import annotations

from dataclasses import asdict, dataclass, field
from statistics import median
from typing import TYPE_CHECKING

from benchmarks.commands.cases import NAMES
from benchmarks.figures import read, save

if TYPE_CHECKING:
    from pathlib import Path

COMMAND_LINE = "command line"
FUNCTION = "function"


@dataclass
class Timings:
    """The results of one case.

    Attributes:
        title: the case, as the table names it.
        setting: the date, the machine, the version and the seed.
        seconds: the wall time of each run, by row and side.
        failures: the rows that have failed. They keep the runs before the failure.
    """

    title: str
    setting: str
    seconds: dict[str, dict[str, list[float]]] = field(default_factory=dict)
    failures: list[str] = field(default_factory=list)

    def add(self, row: str, side: str, seconds: float) -> None:
        """Store the time of a run, and print it."""
        self.seconds.setdefault(row, {}).setdefault(side, []).append(seconds)
        print(f"{self.title}: {row}, {side}: {seconds:.2f} s", flush=True)

    def median(self, row: str, side: str) -> float | None:
        """Return the median of a row's side; None if it was not measured."""
        runs = self.seconds.get(row, {}).get(side)
        return median(runs) if runs else None


def keep(case: str, timings: Timings, folder: Path, *, is_whole: bool) -> None:
    """Save the results of a case. Single rows only join saved results of the same setting, so that ratios hold."""
    if not timings.seconds and not timings.failures:
        return
    saved = load(folder).get(case)
    if saved and not is_whole:
        if (saved.title, saved.setting) != (timings.title, timings.setting):
            print(f"{timings.title}: not saved, because the other rows are of {saved.title}, {saved.setting}")
            return
        repeated = {*timings.seconds, *timings.failures}
        seconds = {row: sides for row, sides in saved.seconds.items() if row not in repeated}
        failures = [row for row in saved.failures if row not in repeated]
        timings = Timings(timings.title, timings.setting, seconds | timings.seconds, failures + timings.failures)
    save(f"commands-{case}", asdict(timings), folder)


def load(folder: Path) -> dict[str, Timings]:
    """Return the saved results by case, in the order of the table."""
    cases = [case for case in NAMES if (folder / f"commands-{case}.json").exists()]
    return {case: Timings(**read(f"commands-{case}", folder)) for case in cases}
