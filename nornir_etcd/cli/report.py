"""`nornir-etcd report`: show and compare saved reports."""

from __future__ import annotations

from pathlib import Path
from typing import Annotated, Literal

import typer

WORSE = 1
"""Exit code of `diff`: something got worse."""

app = typer.Typer(description="Show and compare saved reports.", no_args_is_help=True, rich_markup_mode=None)


@app.command()
def show(
    report: Annotated[
        Path, typer.Argument(readable=False, description="JSON report written by --output, or - for stdin.")
    ],
    verbose: Annotated[bool, typer.Option("-v", "--verbose", description="Show all findings and all diffs.")] = False,
) -> None:
    """Show a saved report."""
    from nornir_etcd.cli.handlers.report import show_report  # noqa: PLC0415 - keeps --help quick

    show_report(report, verbose=verbose)


@app.command()
def diff(
    before: Annotated[Path, typer.Argument(readable=False, description="Earlier report.")],
    after: Annotated[Path, typer.Argument(readable=False, description="Later report.")],
    output_format: Annotated[Literal["text", "json"], typer.Option("--format", description="Output format.")] = "text",
) -> None:
    """Show what got better or worse between two reports. The exit code is 1 if anything got worse."""
    from nornir_etcd.cli.handlers.report import print_differences  # noqa: PLC0415 - keeps --help quick

    is_worse = print_differences(before, after, output_format)
    raise SystemExit(WORSE if is_worse else 0)


@app.command()
def schema() -> None:
    """Print the JSON Schema of a report."""
    from nornir_etcd.cli.handlers.report import print_schema  # noqa: PLC0415 - keeps --help quick

    print_schema()
