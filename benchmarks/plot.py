"""`python -m benchmarks.plot RESULTS FILE`: draws the saved figures. It runs in the environment with matplotlib."""

from __future__ import annotations

import sys
from pathlib import Path
from statistics import median
from typing import TYPE_CHECKING

import matplotlib as mpl
from matplotlib.figure import Figure

from benchmarks.figures import CASES, FIRST, MODES, PROGRAMS, Figures, load
from benchmarks.tables import UNITS

if TYPE_CHECKING:
    from matplotlib.axes import Axes

COLORS = ("#0072b2", "#d55e00", "#e69f00", "#999999")
"""The colors of the programs, from Okabe and Ito's palette for color-blind readers."""
PER_HOST = {"wall": "wall, ms a host", "cpu": "CPU, ms a host", "memory": "peak RSS, KiB a host"}
STYLE = {"svg.hashsalt": "same IDs in each file", "svg.fonttype": "none", "font.size": 9}
STYLE |= {"axes.spines.top": False, "axes.spines.right": False}


def main(results: Path, target: Path) -> None:
    """Draw one row for each comparison, and one for the large inventories."""
    labs = load("compare", results) + load("distance", results)
    sizes = load("scale", results)
    count = len(labs) + bool(sizes)
    mpl.rcParams.update(STYLE)
    figure = Figure(figsize=(10, 3 * count), layout="constrained")
    rows = figure.subfigures(count, 1, squeeze=False)[:, 0]
    for row, figures in zip(rows, labs, strict=False):
        away = f", {figures.round_trip_ms:.0f} ms away" if figures.round_trip_ms else ""
        row.suptitle(f"{figures.hosts} hosts{away}: medians, with lowest and highest", fontweight="bold")
        wall, cpu = row.subplots(1, 2)
        _bars(wall, figures, "wall", "wall, s")
        _bars(cpu, figures, "cpu", "CPU of the controller, s")
        row.legend(*wall.get_legend_handles_labels(), loc="outside right center", frameon=False)
    if sizes:
        rows[-1].suptitle("verify: cost of each host beyond the first cluster", fontweight="bold")
        for axes, quantity in zip(rows[-1].subplots(1, len(PER_HOST)), PER_HOST, strict=True):
            _lines(axes, sizes, quantity)
        rows[-1].legend(*axes.get_legend_handles_labels(), loc="outside right center", frameon=False)
    figure.savefig(target, metadata={"Date": None, "Creator": None})


def _bars(axes: Axes, figures: Figures, quantity: str, label: str) -> None:
    for index, (who, color) in enumerate(zip(PROGRAMS, COLORS, strict=True)):
        if who not in figures.runs[FIRST]:
            continue
        runs = [figures.values(case, who, quantity) for case in CASES]
        whiskers = [[median(run) - min(run) for run in runs], [max(run) - median(run) for run in runs]]
        positions = [number + (index - 1.5) * 0.22 for number in range(len(CASES))]
        bars = axes.bar(positions, list(map(median, runs)), 0.21, yerr=whiskers, color=color, label=who)
        axes.bar_label(bars, fmt=lambda seconds: f"{seconds:.{2 if seconds < 1 else 1}f}", fontsize=7.5)
    axes.set_xticks(range(len(CASES)), CASES)
    axes.set_ylabel(label)


def _lines(axes: Axes, sizes: list[Figures], quantity: str) -> None:
    for mode, style in zip(MODES, ("o-", "s--"), strict=True):
        costs = {size.hosts: median(size.per_host(mode, quantity)) for size in sizes if mode in size.runs}
        axes.plot(list(costs), [cost * UNITS[quantity] for cost in costs.values()], style, color=COLORS[0], label=mode)
    axes.set(xscale="log", xlabel="hosts", ylabel=PER_HOST[quantity], ylim=(min(0, axes.get_ylim()[0]), None))
    axes.xaxis.set_major_formatter("{x:,.0f}")
    axes.xaxis.set_minor_formatter("")


if __name__ == "__main__":
    main(*map(Path, sys.argv[1:]))
