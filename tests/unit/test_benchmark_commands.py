"""The benchmark of all commands: its rows, and its table from made-up times. Nothing is measured here."""

from pathlib import Path

import pytest

import nornir_etcd
from benchmarks.commands import results, table
from benchmarks.commands.cases import LARGE, SMALL
from benchmarks.commands.results import COMMAND_LINE, FUNCTION, Timings
from benchmarks.commands.rows import IMPORTS, ROWS, matching
from benchmarks.figures import BY_HAND
from docs.generator.commands import all_commands
from nornir_etcd.plan.actions import Action
from tests.unit.test_benchmarks import row

DASH = table.NONE


def test_every_command_has_a_row_that_a_usual_run_measures() -> None:
    measured = {line.command for line in ROWS if set(line.cases) - set(line.long_in)}
    assert measured == {command.name for command in all_commands()}


def test_every_row_has_a_name_of_its_own() -> None:
    assert len({line.name for line in ROWS}) == len(ROWS)


def test_a_command_with_a_public_function_is_also_timed_as_that() -> None:
    for line in ROWS:
        name = line.command.removesuffix(" create").replace(" ", "_").replace("-", "_")
        has_function = name in nornir_etcd.__all__ and line.name != IMPORTS
        assert line.function == (name if has_function else ""), line.name


def test_the_rows_only_name_steps_that_exist() -> None:
    for line in ROWS:
        assert line.step in {"", "prove-backup", *Action}, line.name


@pytest.mark.parametrize(
    ("pattern", "names"),
    [("deploy", ["deploy, first", "deploy, again"]), ("usage*", ["usage", "usage --from"]), ("nothing", [])],
)
def test_a_pattern_selects_rows_with_or_without_their_remarks(pattern: str, names: list[str]) -> None:
    assert [line.name for line in matching([pattern])] == names


def test_a_cell_distinguishes_what_does_not_exist_from_what_was_not_measured_or_has_failed() -> None:
    seconds = {
        "verify": {COMMAND_LINE: [9.0, 2.0, 1.0], FUNCTION: [1.5], BY_HAND: [0.25]},
        "checks": {COMMAND_LINE: [0.5]},
        "upgrade": {COMMAND_LINE: [20.0]},
        "nightly": {COMMAND_LINE: [8.0]},
    }
    text = table.tables({SMALL: Timings("small", "today", seconds, ["nightly"]), LARGE: Timings("large", "today")})
    assert row(text, "`verify` |") == ["2.0 / 1.5 / 0.25 (**8.0**)", "?"]
    assert row(text, "`checks`") == [f"0.50 / {DASH}", DASH]
    assert row(text, "`upgrade`") == ["20.0 / ?", "?"]
    assert row(text, "`nightly` |") == ["failed", "?"]


def test_the_imports_are_subtracted_from_command_lines_but_not_from_functions() -> None:
    seconds = {
        IMPORTS: {COMMAND_LINE: [0.5]},
        "verify": {COMMAND_LINE: [2.5], FUNCTION: [1.5]},
        "certs status": {COMMAND_LINE: [1.0]},
    }
    text = table.tables({SMALL: Timings("small", "today", seconds)})
    assert row(text, "`certs status` to")[-1] == "**0.25**"
    assert row(text, "a further")[-1] == "**0.75**"
    assert "`nightly` to" not in text


def test_single_rows_only_join_results_of_the_same_setting(tmp_path: Path) -> None:
    times = {COMMAND_LINE: [1.0]}
    results.keep(SMALL, Timings("small", "today", {"verify": times}, ["checks"]), tmp_path, is_whole=True)
    results.keep(SMALL, Timings("small", "today", {"checks": times}), tmp_path, is_whole=False)
    results.keep(SMALL, Timings("small", "another version", {"init": times}), tmp_path, is_whole=False)
    assert results.load(tmp_path) == {SMALL: Timings("small", "today", {"verify": times, "checks": times})}
