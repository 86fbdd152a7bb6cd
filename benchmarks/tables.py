"""Formats the tables of docs/project/performance.md."""

from __future__ import annotations

from collections import Counter
from statistics import median
from typing import TYPE_CHECKING

from benchmarks.figures import (
    BY_HAND,
    CASES,
    DATA_CASES,
    FIRST,
    FLEET,
    GZIP_ONLY,
    IMPORTS,
    MB,
    MODES,
    OURS,
    PROGRAMS,
    RSA,
    Figures,
)

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

UNITS = {"wall": 1000, "cpu": 1000, "memory": 1024}
"""The factors that convert seconds to ms, and MiB to KiB."""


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
        _caption(figures),
        markdown(columns, (_row(figures, case, who) for case, who in _measured(figures))),
    )
    return "\n\n".join(parts)


def distance(figures: Figures) -> str:
    """Return the figures with a delay between controller and hosts."""
    rows = [
        [case, who, *_with_ratio(figures, case, who, "wall"), figures.round_trips[who][case]]
        for case, who in _measured(figures)
    ]
    caption = f"{_caption(figures)} Measured round trip: {figures.round_trip_ms:.1f} ms."
    return "\n\n".join((caption, markdown(["case", "program", "wall, s", "ratio", "round trips"], rows)))


def restore(figures: Figures) -> str:
    """Return the figures of restores, each beside the same work by hand."""
    columns = ["case", "rounds", "nornir-etcd, s", "by hand, s", "ratio", "CPU, s", "peak RSS, MiB"]
    columns += ["sent, MB", "by hand, MB"]
    sides = [(case, who) for case in DATA_CASES for who in (OURS, GZIP_ONLY) if who in figures.runs.get(case, {})]
    caption = f"{figures.setting}. {_discarded(figures.failures)}"
    if figures.megabits:
        caption += f" Measured slow link: {figures.megabits:.0f} Mbit/s of data, {figures.round_trip_ms:.1f} ms."
    return "\n\n".join((caption, markdown(columns, (_restore_row(figures, case, who) for case, who in sides))))


def _restore_row(figures: Figures, case: str, who: str) -> list[str]:
    ours, by_hand = (figures.values(case, side, "wall") for side in (who, BY_HAND))
    cells = [case if who == OURS else f"{case}, {who}", str(len(ours)), spread(ours, 1), spread(by_hand, 1)]
    cells.append(f"**{median(own / other for own, other in zip(ours, by_hand, strict=True)):.2f}**")
    cells += [f"{median(figures.values(case, who, quantity)):.1f}" for quantity in ("cpu", "memory")]
    sent = (median(figures.values(case, side, "sent")) for side in (who, BY_HAND))
    return cells + [f"{size / MB:,.0f}" if size else "" for size in sent]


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


def _caption(figures: Figures) -> str:
    rounds = {who: len(costs) for who, costs in figures.runs[FIRST].items()}
    fewer = "".join(f"; {who} only in the first {count}" for who, count in rounds.items() if count < rounds[OURS])
    return f"{figures.setting}. Rounds: {rounds[OURS]}{fewer}. {_discarded(figures.failures)}"


def _measured(figures: Figures) -> list[tuple[str, str]]:
    return [(case, who) for case in (*CASES, RSA) for who in PROGRAMS if who in figures.runs.get(case, {})]


def _with_ratio(figures: Figures, case: str, who: str, quantity: str) -> list[str]:
    ratio = "" if who == OURS else f"{_ratio(figures, case, who, quantity):.2f}"
    return [spread(figures.values(case, who, quantity)), ratio]


def _row(figures: Figures, case: str, who: str) -> list[str]:
    cells = [case, who]
    for quantity in ("wall", "cpu"):
        cells += _with_ratio(figures, case, who, quantity)
    has_imports = who in figures.runs[IMPORTS]
    cells.append(f"{1000 * _beyond_imports(figures, case, who) / figures.hosts:.0f}" if has_imports else "")
    host_cpu, commands = (median(figures.values(case, who, quantity)) for quantity in ("host_cpu", "commands"))
    return [*cells, f"{host_cpu:.2f}", f"{commands:g}"]


def _beyond_imports(figures: Figures, case: str, who: str) -> float:
    return median(figures.values(case, who, "cpu")) - median(figures.values(IMPORTS, who, "cpu"))


def _ratio(figures: Figures, case: str, other: str, quantity: str) -> float:
    """Return the median ratio of nornir-etcd's cost to another program's, round by round because the load varies."""
    rounds = zip(figures.values(case, OURS, quantity), figures.values(case, other, quantity), strict=False)
    return median(ours / theirs for ours, theirs in rounds)


def _discarded(failures: Sequence[str]) -> str:
    counts = ", ".join(f"{who} {count}" for who, count in Counter(failures).items())
    return f"Failed attempts, discarded and repeated: {counts}." if counts else "No run failed."
