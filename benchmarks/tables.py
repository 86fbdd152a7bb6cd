"""The tables of docs/project/performance.md. Pure: no I/O."""

from __future__ import annotations

from collections import Counter
from statistics import median
from typing import TYPE_CHECKING

from benchmarks.figures import CASES, FIRST, FLEET, IMPORTS, MODES, OURS, PROGRAMS, Figures

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

UNITS = {"wall": 1000, "cpu": 1000, "memory": 1024}
"""From seconds to ms, and from MiB to KiB."""


def markdown(columns: Sequence[str], rows: Iterable[Sequence[object]]) -> str:
    """Return a table."""
    return "\n".join(f"| {' | '.join(map(str, row))} |" for row in (columns, ["---"] * len(columns), *rows))


def spread(values: Sequence[float], digits: int = 2) -> str:
    """Return the median, with the lowest and the highest value if there are several."""
    middle, low, high = (f"{value:.{digits}f}" for value in (median(values), min(values), max(values)))
    return f"{middle} ({low} to {high})" if len(values) > 1 else middle


def comparison(figures: Figures) -> str:
    """Return the figures for one number of hosts."""
    columns = ["case", "program", "wall, s", "ratio", "CPU, s", "ratio"]
    columns += ["beyond imports, ms/host", "hosts' CPU, s", "commands/host"]
    parts = (
        f"### {figures.hosts} hosts",
        f"{figures.setting}. Rounds: {len(figures.runs[FIRST][OURS])}. {_discarded(figures.failures)}",
        markdown(columns, (_row(figures, case, who) for case in CASES for who in PROGRAMS)),
    )
    return "\n\n".join(parts)


def scale(sizes: Sequence[Figures]) -> str:
    """Return the figures for inventories of these sizes, smallest first."""
    columns = ["verify", "hosts", "runs", "wall, s", "CPU, s", "peak RSS, MiB"]
    columns += ["wall, ms/host", "CPU, ms/host", "RSS, KiB/host"]
    rows = [
        [mode, f"{size.hosts:,}", len(size.runs[mode][FLEET])]
        + [spread(size.values(mode, FLEET, quantity), 1) for quantity in UNITS]
        + [f"{median(size.per_host(mode, quantity)) * unit:.1f}" for quantity, unit in UNITS.items()]
        for mode in MODES
        for size in sizes
        if mode in size.runs
    ]
    settings = " ".join(f"{setting}." for setting in dict.fromkeys(size.setting for size in sizes))
    caption = f"{settings} {_discarded([who for size in sizes for who in size.failures])}"
    return "\n\n".join((caption, markdown(columns, rows)))


def _row(figures: Figures, case: str, who: str) -> list[str]:
    cells = [case, who]
    for quantity in ("wall", "cpu"):
        ratio = "" if who == OURS else f"{_ratio(figures, case, who, quantity):.2f}"
        cells += [spread(figures.values(case, who, quantity)), ratio]
    has_imports = who in figures.runs[IMPORTS]
    cells.append(f"{1000 * _beyond_imports(figures, case, who) / figures.hosts:.0f}" if has_imports else "")
    host_cpu, commands = (median(figures.values(case, who, quantity)) for quantity in ("host_cpu", "commands"))
    return [*cells, f"{host_cpu:.2f}", f"{commands:g}"]


def _beyond_imports(figures: Figures, case: str, who: str) -> float:
    return median(figures.values(case, who, "cpu")) - median(figures.values(IMPORTS, who, "cpu"))


def _ratio(figures: Figures, case: str, other: str, quantity: str) -> float:
    """Return the median of the rounds' ratios: the load of the machine changes from one round to the next."""
    rounds = zip(figures.values(case, OURS, quantity), figures.values(case, other, quantity), strict=True)
    return median(ours / theirs for ours, theirs in rounds)


def _discarded(failures: Sequence[str]) -> str:
    counts = ", ".join(f"{who} {count}" for who, count in Counter(failures).items())
    return f"Failed attempts, discarded and repeated: {counts}." if counts else "No run failed."
