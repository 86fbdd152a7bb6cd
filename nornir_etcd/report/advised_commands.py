"""Adds options, such as --config, to the `nornir-etcd` commands that a report suggests to its reader."""

import re
import shlex
from collections.abc import Sequence
from pathlib import Path
from typing import Any

from nornir_etcd.report.commands import ARGUMENTS
from nornir_etcd.report.model import ClusterReport, Finding, ObjectReport, Report, StepReport
from nornir_etcd.report.part import Part
from nornir_etcd.report.refusal import RefusalReport

COMMAND = rf"`nornir-etcd (?!adopt|checks){ARGUMENTS}(?=`)"
"""The pattern for a suggested command that reads a workspace, up to its closing backtick."""
UNDELETE_COMMAND = rf"`nornir-etcd undelete {ARGUMENTS}(?=`)"
"""The pattern for a suggested `nornir-etcd undelete` with arguments, up to its closing backtick."""
FIELDS_WITH_COMMANDS: dict[type[Part], tuple[str, ...]] = {
    Report: ("warnings", "clusters"),
    ClusterReport: ("refusals", "refused", "notes", "error", "plan", "findings", "hidden", "objects"),
    ObjectReport: ("reason", "remedy"),
    StepReport: ("reason", "undo", "error", "refusal"),
    RefusalReport: ("problem", "expected", "found", "remedy"),
    Finding: ("message", "remedy"),
}
"""The fields of each model that can contain suggested commands.

Diffs, logs, evidence, keys and waivers are not written by this program, so they are never changed.
"""


def with_config(report: Report, config: Path) -> Report:
    """Return a copy of the report with --config in its suggested commands, so that they use the same workspace."""
    return with_options(report, COMMAND, ["--config", str(config)])


def with_options[PartT: Part](part: PartT, pattern: str, options: Sequence[str]) -> PartT:
    """Return a copy of a report or part of one, with options appended to each command that matches `pattern`."""
    names = next(names for kind, names in FIELDS_WITH_COMMANDS.items() if isinstance(part, kind))
    return part.model_copy(update={name: _append_options(getattr(part, name), pattern, options) for name in names})


def _append_options(value: str | Part | list[Any] | None, pattern: str, options: Sequence[str]) -> object:
    if value is None or not options:
        return value
    if isinstance(value, str):
        return re.sub(pattern, lambda command: f"{command[0]} {shlex.join(options)}", value)
    if isinstance(value, list):
        return [_append_options(entry, pattern, options) for entry in value]
    return with_options(value, pattern, options)
