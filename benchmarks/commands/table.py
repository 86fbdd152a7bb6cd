"""Formats the table of all commands, and the ratios between some of its cells."""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from benchmarks.commands.cases import LARGE, SMALL
from benchmarks.commands.results import COMMAND_LINE, FUNCTION
from benchmarks.commands.rows import IMPORTS, ROWS
from benchmarks.figures import BY_HAND
from benchmarks.tables import markdown

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping

    from benchmarks.commands.results import Timings
    from benchmarks.commands.row import Row

NONE = "\N{EN DASH}"
NOT_MEASURED = "?"
NARROW = ("verify --check cert", "certs status", "members status", "safe-to-stop")


class Ratio(NamedTuple):
    """Two times of one case. Either is None if it was not measured."""

    name: str
    seconds: float | None
    reference: float | None


def tables(saved: Mapping[str, Timings]) -> str:
    """Return the caption, the table with a column for each case, and the ratios that can be computed."""
    header = ["command", *(timings.title for timings in saved.values())]
    lines = [[_name(row), *(_cell(row, case, timings) for case, timings in saved.items())] for row in ROWS]
    parts = [_caption(saved), markdown(header, lines)]
    ratios = [
        [name, saved[case].title, _figure(seconds), _figure(reference), f"**{seconds / reference:.2f}**"]
        for case, ratios_of in ((SMALL, _small_ratios), (LARGE, _large_ratios))
        if case in saved
        for name, seconds, reference in ratios_of(saved[case])
        if seconds is not None and reference
    ]
    if ratios:
        parts.append(markdown(["compared", "case", "s", "to, s", "ratio"], ratios))
    return "\n\n".join(parts)


def _caption(saved: Mapping[str, Timings]) -> str:
    titles: dict[str, list[str]] = {}
    for timings in saved.values():
        titles.setdefault(timings.setting, []).append(timings.title)
    if len(titles) == 1:
        return f"{next(iter(titles))}."
    return " ".join(f"{'; '.join(cases)}: {setting}." for setting, cases in titles.items())


def _name(row: Row) -> str:
    words, comma, remark = row.name.partition(",")
    return f"`{words}`{comma}{remark}"


def _cell(row: Row, case: str, timings: Timings) -> str:
    if case not in row.cases:
        return NONE
    if row.name in timings.failures:
        return "failed"
    seconds = timings.median(row.name, COMMAND_LINE)
    if seconds is None:
        return NOT_MEASURED
    function = _figure(timings.median(row.name, FUNCTION)) if row.function else NONE
    cell = f"{_figure(seconds)} / {function}"
    if by_hand := timings.median(row.name, BY_HAND):
        cell += f" / {_figure(by_hand)} (**{seconds / by_hand:.1f}**)"
    return cell


def _figure(seconds: float | None) -> str:
    if seconds is None:
        return NOT_MEASURED
    return f"{seconds:.2f}" if seconds < 1 else f"{seconds:.1f}"


def _small_ratios(timings: Timings) -> Iterator[Ratio]:
    verify = _beyond_imports(timings, "verify")
    for name in NARROW:
        yield Ratio(f"`{name}` to `verify`, both beyond imports", _beyond_imports(timings, name), verify)
    yield Ratio("a further `verify(nr)` to `verify` beyond imports", timings.median("verify", FUNCTION), verify)
    nightly = timings.median("nightly", COMMAND_LINE)
    yield Ratio("`nightly` to `verify`", nightly, timings.median("verify", COMMAND_LINE))


def _large_ratios(timings: Timings) -> Iterator[Ratio]:
    for name in ("backup create", "usage"):
        by_hand = timings.median(name, BY_HAND)
        yield Ratio(f"`{name}` to `etcdctl snapshot save`", timings.median(name, COMMAND_LINE), by_hand)


def _beyond_imports(timings: Timings, row: str) -> float | None:
    seconds = timings.median(row, COMMAND_LINE)
    imports = timings.median(IMPORTS, COMMAND_LINE)
    if seconds is None or imports is None:
        return None
    return seconds - imports
