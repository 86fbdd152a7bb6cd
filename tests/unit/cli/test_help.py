"""The layout of --help at 80 columns."""

import re
from collections.abc import Iterator
from typing import Any

import pytest
import typer
from typer.core import TyperGroup
from typer.main import get_command, get_group

from nornir_etcd import runbook
from nornir_etcd.cli.command import command
from nornir_etcd.cli.help import COMMAND_GROUPS, CommandWithHelp
from nornir_etcd.cli.main import app
from nornir_etcd.lab.cli import app as lab_app

FLEET = ["--canary", "--batch", "--max-failures", "--processes", "--dask"]


@pytest.fixture(autouse=True)
def _columns(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("COLUMNS", "80")


@pytest.fixture(scope="module")
def program() -> Any:
    loaded: Any = get_command(app)
    loaded.list_commands(None)
    loaded.commands["lab"] = get_group(lab_app)
    return loaded


def sections(called: Any) -> dict[str, list[str]]:
    """Return the lines of a command's help by heading."""
    text = called.get_help(called.make_context("nornir-etcd", [], resilient_parsing=True))
    return {heading: lines.splitlines() for heading, lines in re.findall(r"(?m)^(\w.*):\n((?: .*\n?)+)", text)}


def names(lines: list[str]) -> list[str]:
    return [line.split()[0] for line in lines if re.match(r"  \S", line)]


def all_commands(called: Any) -> Iterator[Any]:
    yield called
    for subcommand in called.commands.values() if isinstance(called, TyperGroup) else ():
        yield from all_commands(subcommand)


def test_every_summary_is_a_whole_sentence_on_one_line(program: Any) -> None:
    for group in (called for called in all_commands(program) if isinstance(called, TyperGroup)):
        lines = [line for heading, lines in sections(group).items() if "Options" not in heading for line in lines]
        assert sorted(line.split()[0] for line in lines) == sorted(group.commands)
        assert not [line for line in lines if line.endswith("...") or not line.endswith(".") or len(line) > 80]


def test_a_new_command_is_listed_under_more_with_its_whole_summary() -> None:
    summary = "Read the database of each member into the page cache, one member at a time, and the leader last."
    extended: Any = get_command(app)
    extended.commands["warm"] = CommandWithHelp("warm", help=f"{summary} Changes nothing.")
    assert "warm" not in str(COMMAND_GROUPS)
    assert " ".join(" ".join(sections(extended)["More"]).split()).endswith(f"warm {summary}")


@pytest.mark.costly
def test_options_for_many_clusters_are_never_among_the_usual_ones(program: Any) -> None:
    assert names(sections(program.commands["deploy"])["Options for many clusters"]) == FLEET
    assert names(sections(program.commands["certs"])["Options for many clusters"]) == FLEET
    for called in all_commands(program):
        assert not set(FLEET) & set(names(sections(called).get("Options", []))), called.name


def test_a_users_runbook_has_its_own_options_among_the_usual_ones() -> None:
    @runbook
    def patch(run: object, package: str = "etcd") -> None:
        """Patch the hosts."""

    script = typer.Typer(add_completion=False, rich_markup_mode=None)
    script.command(cls=CommandWithHelp)(command(patch))
    shown = sections(get_command(script))
    assert {"--package", "--dry-run"} <= set(names(shown["Options"]))
    assert names(shown["Options for many clusters"]) == FLEET
