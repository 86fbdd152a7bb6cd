"""Completes the commands that a report advises. Pure: no I/O."""

import re
import shlex
from pathlib import Path
from typing import Any, TypeVar

from nornir_etcd.report.commands import ARGUMENTS
from nornir_etcd.report.model import ClusterReport, Finding, ObjectReport, Report, StepReport
from nornir_etcd.report.part import Part
from nornir_etcd.report.refusal import RefusalReport

_Part = TypeVar("_Part", bound=Part)

COMMAND = rf"`nornir-etcd (?!adopt|checks){ARGUMENTS}(?=`)"
"""A command that reads a workspace, without its closing backtick."""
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
    return _with_option(report, f" --config {shlex.quote(str(config))}")


def _with_option(part: _Part, option: str) -> _Part:
    names = next(names for kind, names in ADVISING.items() if isinstance(part, kind))
    return part.model_copy(update={name: _completed(getattr(part, name), option) for name in names})


def _completed(value: str | Part | list[Any] | None, option: str) -> object:
    if value is None:
        return None
    if isinstance(value, str):
        return re.sub(COMMAND, lambda command: command[0] + option, value)
    if isinstance(value, list):
        return [_completed(entry, option) for entry in value]
    return _with_option(value, option)
