"""Prints the list of checks as a table, as Markdown or as JSON."""

import json
from collections.abc import Mapping, Sequence
from typing import NamedTuple

from rich.console import Group
from rich.table import Table
from rich.text import Text

from nornir_etcd.report.console import print_view
from nornir_etcd.report.markdown import text_table


class CheckDescription(NamedTuple):
    """The description of one check, as `nornir-etcd checks` lists it.

    Attributes:
        code: the stable code of its findings, such as `member.unstarted`.
        asks: the question that the check answers.
        reads: what the check needs to have read: `host`, `endpoint`, both or neither.
        worst: the highest severity of its findings.
        settings: the variables with its thresholds, and their defaults.
        rule: the source of the rule; empty if the rule is obvious.
    """

    code: str
    asks: str
    reads: tuple[str, ...]
    worst: str
    settings: Mapping[str, str]
    rule: str


HEADINGS = ("check", "question", "worst", "reads", "settings", "rule")


def print_table(entries: Sequence[CheckDescription]) -> None:
    """Print each check with its question and settings, grouped by the first part of its code, as `--check` selects."""
    table = Table(box=None, padding=(0, 2, 0, 0), pad_edge=False, show_header=False)
    table.add_column(no_wrap=True)
    table.add_column(no_wrap=True)
    table.add_column(overflow="fold")
    groups = [entry.code.partition(".")[0] for entry in entries]
    for entry in sorted(entries, key=lambda entry: groups.index(entry.code.partition(".")[0])):
        settings = ", ".join(f"{name}={default}" for name, default in entry.settings.items())
        question = Text.assemble(entry.asks, (f" {settings}" if settings else "", "dim"))
        table.add_row(Text(entry.code, "bold"), Text(entry.worst), question)
    hint = "--format markdown also shows what each check reads, and the source of its rule."
    print_view(Group(table, Text(f"\n{hint}", "dim")))


def print_markdown(entries: Sequence[CheckDescription]) -> None:
    """Print the checks as a Markdown table."""
    print(text_table(HEADINGS, map(_cells, entries)))  # noqa: T201 - requested by the user


def print_json(entries: Sequence[CheckDescription]) -> None:
    """Print the checks as a JSON list, with an object for each check."""
    print(json.dumps([entry._asdict() for entry in entries], indent=2, ensure_ascii=False))  # noqa: T201 - as above


PRINTERS = {"table": print_table, "markdown": print_markdown, "json": print_json}


def _cells(entry: CheckDescription) -> tuple[str, ...]:
    settings = ", ".join(f"{name} ({default})" for name, default in entry.settings.items())
    return (entry.code, entry.asks, entry.worst, ", ".join(entry.reads), settings, entry.rule)
