"""Runs the rows of one case."""

from __future__ import annotations

import json
import time
from typing import TYPE_CHECKING, NamedTuple

from benchmarks.commands.results import COMMAND_LINE, FUNCTION
from benchmarks.commands.site import new_site
from benchmarks.cost import RunFailed
from benchmarks.figures import BY_HAND

if TYPE_CHECKING:
    from collections.abc import Sequence

    from benchmarks.commands.cases import Case
    from benchmarks.commands.results import Timings
    from benchmarks.commands.row import Row
    from benchmarks.commands.site import Site

QUICK_SECONDS = 4
QUICK_RUNS = 3
"""A run that changes no cluster and takes less than QUICK_SECONDS is repeated at least this often."""
LONG_SECONDS = 12
"""If a command takes longer, only a thorough run calls its function, which mainly saves the start."""


class Effort(NamedTuple):
    """How much is measured: the rounds of each row, and whether the cells that take long are included."""

    rounds: int
    is_thorough: bool


def measure(case: Case, rows: Sequence[Row], timings: Timings, effort: Effort, seed: int) -> None:
    """Time those rows that belong to a case, and add the results to `timings`. A failure only ends its own row."""
    rows = [row for row in rows if case.name in row.cases and (effort.is_thorough or case.name not in row.long_in)]
    if not rows:
        return
    began = time.monotonic()
    try:
        with new_site(case, seed) as site:
            for row in rows:
                if row.needs_clusters and not site.is_ready:
                    site.build()
                _try_row(site, row, timings, effort)
    except Exception as error:  # noqa: BLE001 - the other cases are still measured
        print(f"{case.title}: the set-up has failed: {type(error).__name__}: {error}", flush=True)
        timings.failures += [row.name for row in rows if row.name not in {*timings.seconds, *timings.failures}]
    print(f"{case.title}: {time.monotonic() - began:.0f} s in all", flush=True)


def _try_row(site: Site, row: Row, timings: Timings, effort: Effort) -> None:
    try:
        _time_row(site, row, timings, effort)
    except Exception as error:  # noqa: BLE001 - the other rows are still measured
        print(f"{timings.title}: {row.name} has failed: {type(error).__name__}: {error}", flush=True)
        timings.failures.append(row.name)
        site.stop_python()
        if row.step:  # Unfinished work would refuse the next commands.
            site.is_ready = False


def _time_row(site: Site, row: Row, timings: Timings, effort: Effort) -> None:
    """Let the sides take turns, so that a change of the machine's load affects all of them."""
    sides = [COMMAND_LINE]
    _time_run(site, row, COMMAND_LINE, timings)
    (seconds,) = timings.seconds[row.name][COMMAND_LINE]
    if row.function and (effort.is_thorough or seconds < LONG_SECONDS):
        sides.append(FUNCTION)
    if row.by_hand_for(site.case.name):
        sides.append(BY_HAND)
    rounds = effort.rounds
    if not row.step and seconds < QUICK_SECONDS:
        rounds = max(rounds, QUICK_RUNS)
    for side in (sides * rounds)[1:]:
        _time_run(site, row, side, timings)


def _time_run(site: Site, row: Row, side: str, timings: Timings) -> None:
    """Prepare a run, time it, and check that it has done its work."""
    if side == FUNCTION:
        site.start_python()  # Its first call needs the clusters, which the preparation may break.
    row.before(site)
    site.report.unlink(missing_ok=True)
    seconds = _seconds(site, row, side)
    if row.step and side != BY_HAND:
        _check_step(site, row.step)
    row.after(site)
    timings.add(row.name, side, seconds)


def _seconds(site: Site, row: Row, side: str) -> float:
    if side == FUNCTION:
        return site.start_python().call(row.function, site.filled_in(row.arguments), site.variables)
    if side == BY_HAND and row.by_hand:
        return row.by_hand(site)
    words = row.command_words(site.values)
    if row.step:
        words += ["--output", str(site.report)]
    return row.program(site, words)


def _check_step(site: Site, action: str) -> None:
    """Raise `RunFailed` unless the run has carried out an action in every cluster of its report."""
    for cluster in json.loads(site.report.read_text(encoding="utf-8"))["clusters"]:
        actions = [step["action"] for step in cluster["plan"] if step["status"] == "done"]
        if action not in actions:
            raise RunFailed(f"{cluster['name']}: expected the step {action}, found {', '.join(actions) or 'none'}")
