"""`nornir-etcd report`: show and compare saved reports."""

from __future__ import annotations

import json
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from traceback import clear_frames
from typing import TYPE_CHECKING, Annotated, Literal

import typer

from nornir_etcd.cli import prompts
from nornir_etcd.exceptions import InventoryError, NornirEtcdError, one_line

if TYPE_CHECKING:
    from nornir_etcd.report.model import Report

WORSE = 1
"""Exit code of `diff`: something got worse."""

app = typer.Typer(help="Show and compare saved reports.", no_args_is_help=True, rich_markup_mode=None)


@app.command()
def show(
    report: Annotated[Path, typer.Argument(readable=False, help="JSON report written by --output, or - for stdin.")],
    verbose: Annotated[bool, typer.Option("-v", "--verbose", help="Show all findings and all diffs.")] = False,
) -> None:
    """Show a saved report."""
    from nornir_etcd.report.console import print_report

    with _errors_reported(report):
        print_report(_read(report), verbose=verbose)


@app.command()
def diff(
    before: Annotated[Path, typer.Argument(readable=False, help="Earlier report.")],
    after: Annotated[Path, typer.Argument(readable=False, help="Later report.")],
    form: Annotated[Literal["text", "json"], typer.Option("--format", help="Output format.")] = "text",
) -> None:
    """Show what got better or worse between two reports. The exit code is 1 if anything got worse."""
    from nornir_etcd.report.diff import differences, differences_to_json, got_worse, to_text

    with _errors_reported(before, after):
        changes = differences(_read(before), _read(after))
        sys.stdout.write((differences_to_json if form == "json" else to_text)(changes))
        sys.stdout.flush()
    raise SystemExit(WORSE if got_worse(changes) else 0)


@app.command()
def schema() -> None:
    """Print the JSON Schema of a report."""
    from nornir_etcd.report.document import report_schema

    print(json.dumps(report_schema(), indent=2))  # noqa: T201 - requested by the user


def _read(path: Path) -> Report:
    from nornir_etcd.cli.saved_report import read_report
    from nornir_etcd.util import textfile

    return read_report(textfile.STDIN if str(path) == "-" else path, prompts.warn)


@contextmanager
def _errors_reported(*paths: Path) -> Iterator[None]:
    """Exit with one line and the code 2 after any error. Python's own code is 1, which means "got worse"."""
    with prompts.errors_reported():
        try:
            yield
        except NornirEtcdError:
            raise
        except Exception as error:
            clear_frames(error.__traceback__)  # they hold the reports, and a message needs memory too
            cause = "too little memory" if isinstance(error, MemoryError) else one_line(error)
            raise InventoryError(f"{' and '.join(map(str, paths))}: cannot be shown: {cause}") from error
