"""The page of the report: its models, tables and output formats."""

from __future__ import annotations

import inspect
from collections.abc import Iterator
from enum import Enum
from typing import Any, Final, get_args

from pydantic import BaseModel

from docs.generator.markdown import blocks, code, codes, table
from docs.generator.source import Docstring, covering, sentence, type_cell
from nornir_etcd.report import outputs
from nornir_etcd.report.json_text import DERIVED_FIELDS
from nornir_etcd.report.model import Outcome, Report, Severity, StepStatus
from nornir_etcd.report.tables import TABLES
from nornir_etcd.report.usage.model import OTHER
from nornir_etcd.report.usage.tally import MAX_LISTED_KEYS, MAX_LISTED_NAMESPACES, MAX_LISTED_RESOURCES

INTRODUCTION: Final = f"""
# Report

Commands print a report, `--output` writes it to files, and their [functions](python.md) return it. In Python, a report
and its parts are immutable pydantic models. An empty text or `None` (`null` in JSON) means that a value is unknown.

JSON has the fields of the models, and at the top also {codes(DERIVED_FIELDS)}.
Other computed attributes exist only in Python. `nornir-etcd report schema` prints the JSON Schema. Later releases add
fields, so ignore those that you do not know.

## Output formats

You can pass `--output` several times. The suffix selects the format, also for `report.save`. You can
[add your own](../python/extend.md).
"""
FORMATS: Final = {
    ".json": "The whole report. `nornir-etcd report show` displays it again, and `report diff` compares two.",
    ".jsonl": "A report for each cluster, one on a line, written [as soon as it ends](../how-to/fleets.md).",
    ".md": "Markdown for a ticket: findings that are not ok, members, connections between members, certificates.",
    ".html": "A single page that loads nothing from elsewhere.",
    ".xml": "JUnit, with a suite for each cluster and a case for each finding. Critical and warning are failures, "
    "unknown is an error. Findings that are waived or follow from others are skipped. `--min-severity critical` omits "
    "warnings.",
    ".prom": "[Metrics](metrics.md) for the textfile collector of Prometheus' node exporter.",
}
MEANINGS: Final = {
    "Report.clusters": "A report for each cluster",
    "Report.exit_code": "The [exit code](exit-codes.md) of the command: that of the worst cluster. It is 3 for an "
    "[aborted run](../how-to/monitor.md#if-a-run-is-aborted)",
    "Report.changed": "Whether a host was changed or a member removed. Backups and the controller's files do not count",
    "Report.causes": "The findings to act on, the most urgent first: no advice, nothing waived, no consequences",
    "Report.results": "Steps and findings as [Nornir's results](#nornirs-results)",
    "Report.table": "Return one of the [tables](#tables)",
    "ClusterReport.omitted_ok": "Number of findings that are ok and not listed, in a [fleet](../how-to/fleets.md)",
    "Finding.code": "The [check](findings.md), such as `member.unstarted`. Codes are stable",
    "StepReport.changed": "Whether it has changed a host, etcd or the controller's files; waiting, backups and "
    "rehearsals do not. For your task: what it has reported. Null if that is unknown, or if it has not run",
    "StepReport.action": "[What it does](steps.md)",
    "RefusalReport.code": "Its [code](refusals.md), such as `quorum.lost`; that of a finding if a check has refused",
    "RefusalReport.expected": "What was expected",
    "RefusalReport.found": "What was found instead",
    "RefusalReport.remedy": "What you can do",
    "UsageReport.live": "Whether a running member was read",
    "UsageReport.is_live_snapshot": "Whether it sent a snapshot. If not, former revisions are estimated",
    "UsageReport.last_revision": "A later revision, if a compaction removed the first one during the count",
    "UsageReport.compact_revision": "The oldest revision that is kept; 0 if etcd was never compacted",
    "UsageReport.db_size_in_use": "Bytes of the database without its free pages; only live",
    "UsageReport.total": "The share of all keys",
    "UsageReport.resources": f"The {MAX_LISTED_RESOURCES} largest resources. In lists of shares, `{OTHER}` is the rest",
    "UsageReport.namespaces": f"The {MAX_LISTED_NAMESPACES} largest namespaces, over all resources",
    "UsageReport.largest": f"The {MAX_LISTED_KEYS} keys with the largest newest revision",
    "UsageReport.most_revised": f"The {MAX_LISTED_KEYS} keys with the most revisions",
    "UsageReport.since": "`taken_at` of the report that was passed as `last=` or `--since`",
    "UsageReport.is_lease_count_estimated": "Whether the list of leases was too long for one answer of the member",
    "UsageReport.members": "Watchers and memory of each member; only live",
    "ResourceUsage.namespaces": f"Its {MAX_LISTED_NAMESPACES} largest namespaces; for other keys, the second segments",
    "Share.added_keys": "Growth of `key_count` since the earlier report; null if it is unknown",
    "Share.added_size": "Growth of `size` since the earlier report; null if it is unknown",
    "Share.former_size": "Bytes of the former revisions; estimated if a member sent no snapshot",
    "MemberUsage.name": "Name of its host",
    "MemberUsage.watchers": "Number of watchers",
    "MemberUsage.slow_watchers": "Watchers that are behind the newest revision",
}
"""What the page says instead of a field's description: links, numbers, and what the schema leaves out."""
VALUES: Final[dict[type[Enum], dict[str, str]]] = {
    Outcome: {
        "unchanged": "There was nothing to do.",
        "changed": "A step was done. A backup counts, except in `nightly`.",
        "planned": "A dry run has found steps to do.",
        "refused": "The request is not safe. `refusals` has the reasons.",
        "failed": "A step failed, or the cluster could not be processed.",
        "incomplete": "Nothing has failed, but the runbook has left work undone. `refusals` says what.",
        "checked": "The command only reads.",
        "skipped": "The cluster was skipped: [another cluster](../how-to/fleets.md) failed or was unhealthy.",
    },
    Severity: {
        "ok": "There is no problem.",
        "advice": "There is no problem, but something could be better. It does not affect the exit code.",
        "warning": "Something may cause a problem later, or is not as expected.",
        "critical": "There is a problem now.",
        "unknown": "The check could not run. This is never ok, and `min_severity` never hides it.",
    },
    StepStatus: {
        "planned": "The step has not run, as in a dry run.",
        "done": "It has succeeded.",
        "failed": "The step has failed. `error` has the reason.",
        "skipped": "The step was not started, because an earlier step failed or was refused.",
    },
}
TABLE: Final = """
## Tables

`report.table(name)` returns a `Table`: a list of dictionaries, whose keys are in `columns`. Lists are joined with
commas. Terminals and notebooks display its `title` and the columns in `shown`. `findings` has the most urgent first,
and the rows of `usage` add up to all keys. `diagnosis` has the figures that `diagnose` has measured on each member.
"""
RESULTS: Final = """
## Nornir's results

`report.results` is an `AggregatedResult`, so nornir-utils prints it: `print_result(report.results)`.
A report itself is not a `Result`: `print_result(report)` prints nothing, and your own task can return a report like any
other value.

| key | results, after a first result with a summary |
| --- | --- |
| the name of a host | its steps in their order, then its findings, the most urgent first |
| `cluster NAME` | warnings, the error, refusals, steps on this machine, notes, and all other findings. It is `failed` if the cluster's exit code is not 0. |

Each has `name`, `result` as text, `changed`, `failed`, `diff` and `severity_level`, and a step or a finding also has
`step` or `finding`. `host` is `None`. A planned step is not `changed`.

| `severity_level` | results |
| --- | --- |
| `CRITICAL` | critical findings, which are `failed` |
| `ERROR` | failed steps, refusals and errors, which are `failed`; unknown findings |
| `WARNING` | warnings |
| `INFO` | other steps, notes, advice, and findings that are waived or follow from another one |
| `DEBUG` | findings that are ok: pass `severity_level=logging.DEBUG` to print them |
"""  # noqa: E501 - rows of tables


def models() -> list[type[BaseModel]]:
    """Return `Report` and every model that it can contain, each after the first one that contains it."""
    reached: list[type[BaseModel]] = [Report]
    for model in reached:
        for field in model.model_fields.values():
            reached += [kind for kind in _models_in(field.annotation) if kind not in reached]
    return reached


def _models_in(annotation: Any) -> Iterator[type[BaseModel]]:
    for part in get_args(annotation):
        yield from _models_in(part)
    if isinstance(annotation, type(BaseModel)) and issubclass(annotation, BaseModel):
        yield annotation


def _meaning(model: type, name: str, own: str | None) -> str:
    texts = (MEANINGS.get(f"{base.__name__}.{name}") for base in model.__mro__)
    if meaning := next(filter(None, texts), own):
        return sentence(meaning)
    raise ValueError(f"{model.__name__}.{name} has no description")


def _rows(model: type[BaseModel]) -> Iterator[tuple[str, str, str]]:
    for name, field in model.model_fields.items():
        yield code(name), type_cell(field.annotation), _meaning(model, name, field.description)
    ours = [base for base in model.__mro__ if base.__module__.startswith("nornir_etcd")]
    members = {name: member for base in ours for name, member in vars(base).items() if not name.startswith("_")}
    for name, member in sorted(members.items()):
        if isinstance(member, property):
            yield code(name), "computed", _meaning(model, name, Docstring.of(member).paragraphs[0])
        elif inspect.isfunction(member):
            arguments = list(inspect.signature(member).parameters.values())[1:]
            call = f"{name}({', '.join(str(each.replace(annotation=each.empty)) for each in arguments)})"
            yield code(call), "method", _meaning(model, name, Docstring.of(member).paragraphs[0])


def _parts() -> Iterator[str]:
    for model in models():
        yield "## Fields" if model is Report else ""
        yield "### The report itself" if model is Report else f"### {model.__name__}"
        yield Docstring.of(model).text
        yield table([code(model.__name__), "type", "meaning"], _rows(model))
    yield "## Values"
    yield 'Each of these equals its string value: `finding.severity == "ok"`.'
    for kind, meanings in VALUES.items():
        yield f"### {kind.__name__}"
        yield table(["value", "meaning"], covering([member.value for member in kind], meanings))


def page() -> str:
    """Return the page."""
    shipped = [suffix for suffix, render in outputs.RENDERERS.items() if render.__module__.startswith("nornir_etcd.")]
    columns = [(code(name), codes(["cluster", *layout.columns])) for name, layout in TABLES.items()]
    return blocks(
        INTRODUCTION,
        table(["suffix", "format"], covering(shipped, FORMATS)),
        *_parts(),
        TABLE,
        table(["name", "columns"], columns),
        RESULTS,
    )
