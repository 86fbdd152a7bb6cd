"""A flag that is on by default can be turned off with `--no-NAME`."""

from typing import Annotated, Any

import pytest
import typer
from typer.main import get_command

import nornir_etcd
from nornir_etcd.cli import parameters
from nornir_etcd.cli.command import command
from nornir_etcd.cli.completion import complete_words
from nornir_etcd.exceptions import argument
from nornir_etcd.runbooks.arguments import Option
from nornir_etcd.spelling import use_option_names


@nornir_etcd.runbook
def tidy(run: Any, keep_logs: bool = True, purge: bool = False) -> None:
    """Tidy up."""


def app_of(runbook: Any) -> typer.Typer:
    app = typer.Typer(add_completion=False, rich_markup_mode=None)
    app.command()(command(runbook))
    return app


@pytest.mark.parametrize(("words", "expected"), [([], True), (["--keep-logs"], True), (["--no-keep-logs"], False)])
def test_both_spellings_are_read(words: list[str], expected: Any) -> None:
    assert get_command(app_of(tidy)).make_context("tidy", words).params["keep_logs"] is expected


def test_help_and_completion_offer_the_negation_only_for_a_flag_that_is_on(capsys: pytest.CaptureFixture[str]) -> None:
    parsed = get_command(app_of(tidy))
    assert "--keep-logs / --no-keep-logs" in parsed.get_help(parsed.make_context("tidy", []))
    complete_words(app_of(tidy), ["--no-"])
    assert [line.partition("\t")[0] for line in capsys.readouterr().out.splitlines()] == ["--no-keep-logs"]


def test_a_remedy_spells_the_negation_as_the_caller_would(monkeypatch: pytest.MonkeyPatch) -> None:
    def warm(nr: Any, *, read_wal: Annotated[bool, Option("Read the WAL.")] = True) -> None:
        """Warm up."""

    monkeypatch.setattr(parameters, "commands", lambda: {"warm": warm})
    monkeypatch.setattr(parameters, "_built_in_arguments", parameters._built_in_arguments.__wrapped__)
    assert argument("read_wal", "=False") == "read_wal=False"
    with use_option_names(parameters.option_names()):
        assert (argument("read_wal", "=True"), argument("read_wal", "=False")) == ("--read-wal", "--no-read-wal")
