"""The tables of docs/performance.md, and the aims that they judge. Pure: no I/O."""

from __future__ import annotations

import math
from collections import Counter
from statistics import median
from typing import TYPE_CHECKING

from benchmarks.figures import (
    CASES,
    FIRST,
    FLEET,
    FLOOR,
    IMPORTS,
    MEMBERS,
    MODES,
    OURS,
    PROGRAMS,
    PYINFRA,
    SECOND,
    VERIFY,
    WITHOUT_SSH,
    Figures,
)

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Sequence

BEYOND = "beyond imports"
NAMES = {"wall": "wall", "cpu": "CPU", BEYOND: "CPU beyond imports", "memory": "memory"}
AIMS = (
    (FIRST, "wall", FLOOR, 1.25),
    *((SECOND, "wall", PYINFRA, 0.5), (SECOND, "cpu", PYINFRA, 1), (SECOND, BEYOND, PYINFRA, 1)),
    *((VERIFY, "wall", PYINFRA, 1), (VERIFY, "cpu", PYINFRA, 1), (VERIFY, BEYOND, PYINFRA, 1)),
)
"""Case, quantity, the other program, and the highest ratio of ours to its."""
AIMS_OF_MANY = ((FIRST, "wall", PYINFRA, 1), *AIMS)
"""For more than one cluster."""
FLAT = 1.2
FLAT_FROM = 99
"""From FLAT_FROM hosts on, the cost per host may grow by this factor. Below, it is lost in the spread of the start."""
THOUSAND_CLUSTERS = 1000 * MEMBERS
MEMBER_MS = 15
UNITS = {"wall": 1000, "cpu": 1000, "memory": 1024}
"""From seconds to ms, and from MiB to KiB."""
AIM_COLUMNS = ("aim", "at most", "measured", "result")


def markdown(columns: Sequence[str], rows: Iterable[Sequence[object]]) -> str:
    """Return a table."""
    return "\n".join(f"| {' | '.join(map(str, row))} |" for row in (columns, ["---"] * len(columns), *rows))


def spread(values: Sequence[float], digits: int = 2) -> str:
    """Return the median, with the lowest and the highest value if there are several."""
    middle, low, high = (f"{value:.{digits}f}" for value in (median(values), min(values), max(values)))
    return f"{middle} ({low} to {high})" if len(values) > 1 else middle


def comparison(figures: Figures) -> str:
    """Return the aims and all figures for one number of hosts."""
    aims = [
        _aim(f"{case}: {NAMES[quantity]}, ours / {other}", limit, _ratios(figures, case, other, quantity))
        for case, quantity, other, limit in (AIMS if figures.hosts == MEMBERS else AIMS_OF_MANY)
    ]
    columns = ["case", "program", "wall s", "ours / it", "CPU s", "ours / it"]
    columns += ["CPU beyond imports, ms a host", "CPU on the hosts, s", "commands a host"]
    imports = ", ".join(f"{who} {spread(figures.values(IMPORTS, who, 'cpu'))}" for who in figures.runs[IMPORTS])
    parts = (
        f"### {figures.hosts} hosts",
        f"{figures.setting}. Rounds: {len(figures.runs[FIRST][OURS])}. {_discarded(figures.failures)}",
        markdown(AIM_COLUMNS, aims),
        markdown(columns, (_row(figures, case, who) for case in CASES for who in PROGRAMS)),
        f"CPU s of the imports alone: {imports}.",
    )
    return "\n\n".join(parts)


def scale(sizes: Sequence[Figures]) -> str:
    """Return the aims and all figures for inventories of these sizes, smallest first."""
    columns = ["verify", "hosts", "runs", "wall s", "CPU s", "peak RSS, MiB"]
    columns += ["wall, ms a host", "CPU, ms a host", "RSS, KiB a host"]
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
    return "\n\n".join((caption, markdown(AIM_COLUMNS, _scale_aims(sizes)), markdown(columns, rows)))


def _scale_aims(sizes: Sequence[Figures]) -> Iterator[list[str]]:
    for mode in MODES:
        judged = [size for size in sizes if size.hosts >= FLAT_FROM and mode in size.runs]
        for quantity in UNITS:
            costs = [median(size.per_host(mode, quantity)) for size in judged]
            growth = [_ratio(max(costs[1:]), costs[0])] if costs[1:] else []
            compared = f", highest of the larger sizes / {judged[0].hosts:,} hosts" if growth else ""
            yield _aim(f"{mode}: {NAMES[quantity]} a host{compared}", FLAT, growth)
    seconds = [cost.cpu for size in sizes if size.hosts == THOUSAND_CLUSTERS for cost in size.runs[WITHOUT_SSH][FLEET]]
    per_member = [1000 * cpu / THOUSAND_CLUSTERS for cpu in seconds]
    yield _aim("1,000 clusters without SSH: CPU ms a member, start included", MEMBER_MS, per_member)


def _aim(name: str, limit: float, values: Sequence[float]) -> list[str]:
    if not values:
        return [name, f"{limit:g}", "", "not measured"]
    return [name, f"{limit:g}", spread(values), "met" if median(values) <= limit else "**not met**"]


def _row(figures: Figures, case: str, who: str) -> list[str]:
    cells = [case, who]
    for quantity in ("wall", "cpu"):
        ratio = "" if who == OURS else f"{median(_ratios(figures, case, who, quantity)):.2f}"
        cells += [spread(figures.values(case, who, quantity)), ratio]
    has_imports = who in figures.runs[IMPORTS]
    cells.append(f"{1000 * median(_values(figures, case, who, BEYOND)) / figures.hosts:.0f}" if has_imports else "")
    host_cpu, commands = (median(figures.values(case, who, quantity)) for quantity in ("host_cpu", "commands"))
    return [*cells, f"{host_cpu:.2f}", f"{commands:g}"]


def _values(figures: Figures, case: str, who: str, quantity: str) -> list[float]:
    if quantity != BEYOND:
        return figures.values(case, who, quantity)
    imports = median(figures.values(IMPORTS, who, "cpu"))
    return [cpu - imports for cpu in figures.values(case, who, "cpu")]


def _ratios(figures: Figures, case: str, other: str, quantity: str) -> list[float]:
    return list(map(_ratio, _values(figures, case, OURS, quantity), _values(figures, case, other, quantity)))


def _ratio(value: float, base: float) -> float:
    """Divide. A base that is a difference can be zero or less, and that must not pass for a met aim."""
    return value / base if base > 0 else math.inf


def _discarded(failures: Sequence[str]) -> str:
    counts = ", ".join(f"{who} {count}" for who, count in Counter(failures).items())
    return f"Failed attempts, discarded and repeated: {counts}." if counts else "No run failed."
