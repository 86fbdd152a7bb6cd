"""Measure the parts that you name, or all that have a table in docs/project/performance.md.

When a part ends, it saves every run in benchmarks/results/ and rewrites its table; commit both, and the plot. Text
outside the page's HTML comments stays. Sizes are rounded to clusters of three. A run that fails is repeated, and the
table reports it. The third failure in a row ends the benchmark. BENCH_PROGRAM names another nornir-etcd than the one
that `make bench` installs.
"""

from __future__ import annotations

import argparse
import os
import platform
import shlex
import shutil
import subprocess
from dataclasses import asdict
from datetime import UTC, datetime
from importlib.metadata import distributions
from pathlib import Path
from typing import Any

from benchmarks import compare, imports, restore, scale, tables, usage
from benchmarks.commands import cases, measure, results, rows, table
from benchmarks.cost import run
from benchmarks.figures import ANSIBLE, MEMBERS, OURS, PROGRAMS, PYINFRA, RESULTS, load, read, save
from benchmarks.page import with_block
from benchmarks.rivals import BIN
from benchmarks.subject import PROGRAM

ROOT = Path(__file__).parent.parent
PAGE = ROOT / "docs/project/performance.md"
ALL = "--hosts 3 30 --distance --scale 10 100 1000 3000 5000 --imports --usage --restore --commands"


def main() -> None:
    """Run the benchmark."""
    options = _options()
    rounds = dict.fromkeys(PROGRAMS, options.runs) | dict(options.fewer)
    rivals = [who for who in (ANSIBLE, PYINFRA) if rounds[who]]
    for hosts in _whole_clusters(options.hosts, least=1):
        figures = compare.measure(hosts, rounds, _setting(*rivals))
        save(f"compare-{hosts}", asdict(figures), RESULTS)
        _write_comparisons()
        _draw()
    if options.distance:
        figures = compare.measure_far(rounds, _setting(*rivals))
        save(f"distance-{figures.hosts}", asdict(figures), RESULTS)
        _write_comparisons()
        _draw()
    if options.scale:
        for figures in scale.measure(_whole_clusters(options.scale, least=2), options.runs, _setting()):
            save(f"scale-{figures.hosts}", asdict(figures), RESULTS)
            _write("scale", tables.scale(load("scale", RESULTS)))
            _draw()
    if options.imports:
        setting = _setting()
        seconds = imports.measure()
        save("imports", {"setting": setting, "runs": seconds}, RESULTS)
        _write_imports()
    if options.usage:
        setting = _setting()
        (subject_text, runs) = usage.measure(options.runs)
        save("usage", {"setting": f"{setting}, {subject_text}", "runs": runs}, RESULTS)
        _write_usage()
    if options.restore:
        _measure_restore(options.restore, options.runs)
    if options.commands is not None:
        _measure_commands(options)
    if options.redraw:
        _redraw()


def _options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="python -m benchmarks", description=__doc__, epilog=f"All parts: {ALL}")
    numbers: dict[str, Any] = {"type": int, "nargs": "+", "default": [], "metavar": "N"}
    parser.add_argument("--hosts", **numbers, help="compare the four programs on labs of these sizes")
    parser.add_argument("--distance", action="store_true", help="compare them on three hosts that are 50 ms away")
    parser.add_argument("--scale", **numbers, help="run verify with inventories of these sizes")
    parser.add_argument("--imports", action="store_true", help="measure imports; needs no root")
    parser.add_argument("--usage", action="store_true", help="count a million keys; needs no root, and 15 GiB of disk")
    size: dict[str, Any] = {"type": int, "nargs": "?", "const": restore.DEFAULT_MB, "metavar": "MB"}
    parser.add_argument("--restore", **size, help="compare restore with etcd's tools (default: %(const)s MB)")
    _add_options_of_commands(parser)
    parser.add_argument("--redraw", action="store_true", help="write the plot and the tables from the saved figures")
    parser.add_argument("--runs", type=int, default=5, help="rounds of each part that has some (default: 5)")
    fewer = "give another program only the first N rounds, as in ansible-core=1; 0 leaves it out"
    parser.add_argument("--fewer", type=_fewer, nargs="+", default=[], metavar="PROGRAM=N", help=fewer)
    options = parser.parse_args()
    if options.runs < 1:
        parser.error(f"--runs: expected at least 1, found {options.runs}")
    if options.restore is not None and options.restore < 1:
        parser.error(f"--restore: expected at least 1, found {options.restore}")
    parts = ("hosts", "distance", "scale", "imports", "usage", "restore", "redraw")
    if options.commands is None and not any(getattr(options, part) for part in parts):
        options = parser.parse_args(ALL.split(), options)
    if options.restore and not shutil.which("zstd", path="/usr/bin"):
        parser.error("zstd is missing; `make bench` installs it")
    draws = options.hosts or options.distance or options.scale or options.redraw
    for folder in (BIN, PROGRAM.parent) if draws else (PROGRAM.parent,):
        if not folder.is_dir():
            parser.error(f"{folder.parent} is missing; `make bench` creates it")
    return options


def _add_options_of_commands(parser: argparse.ArgumentParser) -> None:
    group = parser.add_argument_group("every command")
    text = "time every command, in these cases or in all: %(choices)s"
    group.add_argument("--commands", nargs="*", choices=cases.NAMES, metavar="CASE", help=text)
    text = "only the rows that match, such as verify or 'backup*'"
    group.add_argument("--rows", type=_row_pattern, nargs="+", default=["*"], metavar="PATTERN", help=text)
    group.add_argument("--thorough", action="store_true", help="also measure the cells that take long")
    text = "the size of the database in the case large (default: %(default)s)"
    group.add_argument("--large", type=_positive, default=cases.LARGE_MB, metavar="MB", help=text)
    text = "the number of hosts in the case many (default: %(default)s)"
    group.add_argument("--many", type=_positive, default=cases.MANY_HOSTS, metavar="N", help=text)


def _row_pattern(text: str) -> str:
    if not rows.matching([text]):
        raise argparse.ArgumentTypeError(f"expected the name of a row, or a pattern that matches one, found {text}")
    return text


def _positive(text: str) -> int:
    if not text.isdecimal() or int(text) < 1:
        raise argparse.ArgumentTypeError(f"expected at least 1, found {text}")
    return int(text)


def _fewer(text: str) -> tuple[str, int]:
    who, _, count = text.partition("=")
    others = [name for name in PROGRAMS if name != OURS]
    if who not in others or not count.isdecimal():
        raise argparse.ArgumentTypeError(f"expected PROGRAM=N with one of {', '.join(others)}, found {text}")
    return who, int(count)


def _whole_clusters(sizes: list[int], least: int) -> list[int]:
    """Round each number of hosts to a whole number of clusters, with a minimum of `least` clusters."""
    return sorted({max(least, round(hosts / MEMBERS)) * MEMBERS for hosts in sizes})


def _setting(*rivals: str) -> str:
    """Return the date, the machine and the versions."""
    # Ask git first, because a checkout's package version names the commit at which it was installed.
    git = shlex.join(["git", "-C", str(PROGRAM.parent), "rev-parse", "--short", "HEAD"])
    version = shlex.join([str(PROGRAM), "--version"])
    commit = subprocess.getoutput(f"{git} 2>/dev/null || {version}").removeprefix(f"{OURS} ")  # noqa: S605 - quoted above
    packages = distributions(path=[str(path) for path in BIN.parent.glob("lib/*/site-packages")])
    versions = sorted(f"{package.name} {package.version}" for package in packages if package.name in rivals)
    machine = f"{datetime.now(tz=UTC):%Y-%m-%d}, {os.cpu_count()} cores, Python {platform.python_version()}"
    return ", ".join([machine, f"{OURS} {commit}", *versions])


def _measure_restore(megabytes: int, rounds: int) -> None:
    for figures in restore.measure(megabytes, rounds, _setting()):
        save(f"restore-{figures.hosts}", asdict(figures), RESULTS)
        _write_restore()


def _measure_commands(options: argparse.Namespace) -> None:
    """Measure the cases, and exit with an error at the end if a row has failed."""
    (hosts,) = _whole_clusters([options.many], least=2)
    # New data on each day, so that no code is tuned to it, and the same for two versions that are compared on one day.
    seed = int(f"{datetime.now(tz=UTC):%Y%m%d}")
    setting = f"{_setting()}, seed {seed}"
    selection = rows.matching(options.rows)
    failures = []
    for case in cases.all_cases(options.large, hosts):
        if options.commands and case.name not in options.commands:
            continue
        timings = results.Timings(case.title, setting)
        try:
            measure.measure(case, selection, timings, measure.Effort(options.runs, options.thorough), seed)
        finally:  # An interrupt must not lose the rows so far.
            results.keep(case.name, timings, RESULTS, is_whole=len(selection) == len(rows.ROWS))
        failures += [f"{name} ({case.title})" for name in timings.failures]
    _write_commands()
    if failures:
        raise SystemExit(f"failed: {'; '.join(failures)}")


def _write_commands() -> None:
    if saved := results.load(RESULTS):
        _write("commands", table.tables(saved))


def _write(name: str, text: str) -> None:
    PAGE.write_text(with_block(PAGE.read_text(encoding="utf-8"), name, text), encoding="utf-8")
    print(f"\n{text}\n", flush=True)


def _write_comparisons() -> None:
    """Write the comparison tables from the saved figures. Saving rounds them, which can change a last digit."""
    for figures in load("compare", RESULTS):
        _write(f"compare-{figures.hosts}", tables.comparison(figures))
    for figures in load("distance", RESULTS):
        _write("distance", tables.distance(figures))


def _write_restore() -> None:
    for figures in load("restore", RESULTS):
        _write("restore", tables.restore(figures))


def _write_imports() -> None:
    saved = read("imports", RESULTS)
    seconds = saved["runs"]
    _write("imports", f"{saved['setting']}. Runs: {len(seconds['packages'])}.\n\n{imports.table(seconds)}")


def _write_usage() -> None:
    saved = read("usage", RESULTS)
    figures = saved["runs"]
    runs = len(figures[f"{usage.LIVE} s"])
    _write("usage", f"{saved['setting']}. Runs: {runs}.\n\n{usage.tables(figures)}")


def _draw() -> None:
    plot = PAGE.with_suffix(".svg")
    run([BIN / "python", "-m", "benchmarks.plot", RESULTS, plot], ROOT)
    _write("plot", f"![Wall time, CPU time and memory from the tables below]({plot.name})")


def _redraw() -> None:
    labs = load("compare", RESULTS)
    sizes = load("scale", RESULTS)
    _write_comparisons()
    if sizes:
        _write("scale", tables.scale(sizes))
    if labs or sizes:
        _draw()
    _write_imports()
    _write_usage()
    _write_restore()
    _write_commands()


if __name__ == "__main__":
    main()
