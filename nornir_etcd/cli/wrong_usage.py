"""Finds the output files in a command line whose runbook could not start, and writes the error to them."""

from collections.abc import Sequence
from pathlib import Path
from typing import Any

import typer
from typer.core import TyperGroup
from typer.main import get_command

from nornir_etcd.cli.options import CommonOptions

WRONG_USAGE = "wrong usage: see --help"
"""The error for files and for Nagios. Typer's own message may quote a secret that was passed by mistake."""


def write_usage_error(app: typer.Typer, words: Sequence[str], error: str = WRONG_USAGE) -> None:
    """Write an error to the files that the arguments name, if they call a runbook."""
    command = _called_command(app, words)
    runbook = getattr(command.callback, "runbook", None)
    if runbook is None:
        return
    typed = _parse_leniently(command, words)
    outputs = [Path(name) for name in typed.get("output") or ()]
    paths = {name: Path(typed[name]) for name in ("lock", "only_changes", "events") if typed.get(name)}
    if outputs or paths:
        from nornir_etcd.cli.run_outputs import RunOutputs  # noqa: PLC0415 - loads pydantic

        session = CommonOptions(output=outputs, lock=paths.get("lock"), only_changes=paths.get("only_changes"))
        RunOutputs(runbook, session, typed | paths).write_error(error)


def _parse_leniently(command: Any, words: Sequence[str]) -> dict[str, Any]:
    """Return the values that the words give to a command's parameters. Words that it does not know are skipped."""
    lenient = {"resilient_parsing": True, "ignore_unknown_options": True, "allow_interspersed_args": True}
    typed: dict[str, Any] = command.make_parser(command.make_context("", [], **lenient)).parse_args(list(words))[0]
    return typed


def _called_command(app: typer.Typer, words: Sequence[str]) -> Any:
    command: Any = get_command(app)
    for word in words:
        if not isinstance(command, TyperGroup):
            break
        subcommand = command.get_command(command.make_context("", [], resilient_parsing=True), word)
        if subcommand is None:
            break
        command = subcommand
    return command
