"""Completes the commands that a report advises."""

import re
import shlex
from collections.abc import Sequence
from pathlib import Path
from typing import Any, TypeVar

from nornir_etcd.report.commands import ARGUMENTS
from nornir_etcd.report.model import ClusterReport, Finding, ObjectReport, Report, StepReport
from nornir_etcd.report.part import Part
from nornir_etcd.report.refusal import RefusalReport

_Part = TypeVar("_Part", bound=Part)

COMMAND = rf"`nornir-etcd (?!adopt|checks){ARGUMENTS}(?=`)"
"""A command that reads a workspace, without its closing backtick."""
UNDELETE_COMMAND = rf"`nornir-etcd undelete {ARGUMENTS}(?=`)"
"""The same for `undelete` with objects."""
ADVISING: dict[type[Part], tuple[str, ...]] = {
    Report: ("warnings", "clusters"),
    ClusterReport: ("refusals", "refused", "notes", "error", "plan", "findings", "hidden", "objects"),
    ObjectReport: ("reason", "remedy"),
    StepReport: ("reason", "undo", "error", "refusal"),
    RefusalReport: ("problem", "expected", "found", "remedy"),
    Finding: ("message", "remedy"),
}
"""The fields that can have advice. Diffs, logs, evidence, keys and waivers are the texts of others, and stay."""


def with_config(report: Report, config: Path) -> Report:
    """Return the report with --config in the commands that it advises, so that they work in the same directory."""
    return with_options(report, COMMAND, ["--config", str(config)])


def with_options(part: _Part, pattern: str, options: Sequence[str]) -> _Part:
    """Return a part of a report with some options at the end of each advised command that matches a pattern."""
    names = next(names for kind, names in ADVISING.items() if isinstance(part, kind))
    return part.model_copy(update={name: _completed(getattr(part, name), pattern, options) for name in names})


def _completed(value: str | Part | list[Any] | None, pattern: str, options: Sequence[str]) -> object:
    if value is None or not options:
        return value
    if isinstance(value, str):
        return re.sub(pattern, lambda command: f"{command[0]} {shlex.join(options)}", value)
    if isinstance(value, list):
        return [_completed(entry, pattern, options) for entry in value]
    return with_options(value, pattern, options)
