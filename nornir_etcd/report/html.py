"""The report as a single HTML page that needs neither a network nor other files, and its parts in a notebook."""

import base64
import hashlib
import re
from collections.abc import Sequence
from functools import cache
from importlib.resources import files
from typing import NamedTuple

from jinja2 import Environment, PackageLoader, StrictUndefined

from nornir_etcd.report import attributes, emphasis, figures, problems, relevance, summary, task_output
from nornir_etcd.report.authority import authority_line
from nornir_etcd.report.cells import cell_text
from nornir_etcd.report.commands import WRAP_COLUMNS, command_parts, continued_lines
from nornir_etcd.report.data.cluster import ClusterData, Outcome
from nornir_etcd.report.data.finding import Finding
from nornir_etcd.report.data.rows import Rows
from nornir_etcd.report.data.run import ReportData
from nornir_etcd.report.data.step import StepReport
from nornir_etcd.report.diagnosis import chart
from nornir_etcd.report.diagnosis import text as diagnosis_text
from nornir_etcd.report.fleet import MAX_FULL_REPORTS, worst_first
from nornir_etcd.report.step_diffs import step_diffs
from nornir_etcd.report.undelete import attention, outline
from nornir_etcd.report.usage import text as usage_text
from nornir_etcd.report.usage import treemap
from nornir_etcd.util.escape import escape_controls

SYMBOLS = {
    **dict.fromkeys(("ok", "open"), "✓"),
    **dict.fromkeys(("critical", "refused"), "✗"),
    "info": "·",
    "unknown": "?",
    "warning": "!",
    "silent": "⋯",
}
"""The symbol shown with each colour, because not everybody sees colours, and not every printer prints them."""
LOOKS = {
    **dict.fromkeys(("ok", "unchanged", "done", "open"), "ok"),
    **dict.fromkeys(("changed", "planned", "advice"), "info"),
    **dict.fromkeys(("critical", "refused", "failed", "silent"), "critical"),
    **dict.fromkeys(("warning", "incomplete"), "warning"),
    "unknown": "unknown",
    "skipped": "dim",
    **dict.fromkeys(("error", "dpanic", "panic", "fatal"), "critical"),
    "warn": "warning",
}
"""The CSS class for each severity, log level, and result of a cluster, step or connection."""
CELL_KINDS: dict[type, str] = {
    ReportData: "Report",
    ClusterData: "ClusterReport",
    StepReport: "StepReport",
    Finding: "Finding",
    Rows: "Table",
}
"""The classes that a notebook cell can show, each with its name in the template."""
MANY = 4
"""The number of clusters above which the page collapses the clusters without problems."""
LONG = 15
"""The number of rows above which a table in a notebook gets a filter."""
MIN_BAR_PERCENT = 0.8
"""The minimum width of a bar in the timeline, so that even the shortest step is visible."""


def to_html(report: ReportData) -> str:
    """Return the report as one HTML file that can be saved, mailed and printed.

    It loads no other resources. Its content security policy (CSP) allows only its own style and script, by their
    hashes. All text from the report is escaped. Control characters and characters that change the text direction are
    made visible.
    """
    style = _read_asset("page.css") + _shared_style(report)
    script = _read_asset("tables.js") + _read_asset("page.js")
    policy = (
        f"default-src 'none'; style-src '{_csp_hash(style)}'; script-src '{_csp_hash(script)}'; img-src data:; "
        "base-uri 'none'; form-action 'none'"
    )
    page = page_environment().get_template("page.html.j2")
    return page.render(report=report, policy=policy, style=style, script=script)


@cache
def page_environment() -> Environment:
    """Return the Jinja environment for the templates in `page/`. It escapes control characters and HTML."""
    templates = Environment(
        loader=PackageLoader("nornir_etcd.report", "page"),
        autoescape=True,
        finalize=_finalize,
        undefined=StrictUndefined,
        trim_blocks=True,
        lstrip_blocks=True,
    )
    templates.globals |= {"attributes": attributes, "figures": figures, "problems": problems, "summary": summary}
    templates.globals |= {
        "worst_first": worst_first,
        "with_details": with_details,
        "emphasis": emphasis,
        "relevance": relevance,
        "step_diffs": step_diffs,
        "task_output": task_output,
        "treemap": treemap,
        "usage_text": usage_text,
        "chart": chart,
        "diagnosis_text": diagnosis_text,
        "attention": attention,
        "outline": outline,
        "command_parts": command_parts,
        "command_block": command_block,
    }
    functions = (authority_line, cell_text, is_calm, problems.ordered_problems, remedy_parts, severity_counts, timeline)
    templates.globals |= {function.__name__: function for function in functions}
    templates.globals |= {"LOOKS": LOOKS, "SYMBOLS": SYMBOLS, "MANY": MANY, "LONG": LONG}
    templates.tests |= {"unreached": summary.unreached, "calm": is_calm, "only_usage": problems.is_only_usage}
    templates.tests |= {"only_objects": attention.is_only_objects, "with_work": emphasis.has_work}
    templates.tests |= {"only_diagnosis": diagnosis_text.is_only_diagnosis}
    return templates


def severity_counts(*parts: ReportData | ClusterData) -> dict[str, int]:
    """Return the number of findings of each severity, without waived ones."""
    return {severity.value: sum(part.count(severity) for part in parts) for severity in summary.WORST_FIRST}


def remedy_parts(remedy: str) -> list[tuple[str, list[str]]]:
    """Split a remedy into pairs of prose and the backticked commands that follow it.

    A command without quotes is also split at its semicolons, so that each part can have its own line.
    """
    parts = re.split(r"`([^`]+)`", remedy)
    commands = [[text] if re.search("['\"]", text) else text.split("; ") for text in parts[1::2]]
    return list(zip(parts[::2], [*commands, []], strict=True))


def command_block(commands: Sequence[str]) -> str:
    """Return shell commands as one block of text, with long commands continued by backslashes."""
    return "\n".join(line for command in commands for line in continued_lines(command, WRAP_COLUMNS))


def is_calm(cluster: ClusterData) -> bool:
    """Return whether the cluster has no problems."""
    return LOOKS[problems.headline(cluster)[0]] in ("ok", "info", "dim")


def with_details(clusters: Sequence[ClusterData]) -> list[ClusterData]:
    """Return the clusters that get their own section of the page.

    Skipped clusters get none. Neither does a cluster without problems whose full report went to a .jsonl file. In a
    fleet, neither does a cluster in which `diagnose` has found nothing, because timelines would make the page huge.
    """
    started = (cluster for cluster in clusters if cluster.outcome is not Outcome.SKIPPED)
    if len(clusters) > MAX_FULL_REPORTS:
        started = (cluster for cluster in started if not _is_uneventful_diagnosis(cluster))
    return [
        cluster
        for cluster in started
        if not (cluster.omitted_ok and is_calm(cluster) and not (cluster.usage or cluster.objects))
    ]


def _is_uneventful_diagnosis(cluster: ClusterData) -> bool:
    return diagnosis_text.is_only_diagnosis(cluster) and not (cluster.findings or diagnosis_text.has_unread(cluster))


class Bar(NamedTuple):
    """The bar of one step in the timeline. Its position and width are percentages of the whole."""

    left: float
    width: float
    description: str


def timeline(plan: Sequence[StepReport]) -> tuple[str, list[Bar | None]]:
    """Return the duration of a plan as text, and a bar for each step, or None for a step that did not start.

    The text and the list are empty if no step started.
    """
    started = [(figures.epoch(step.started_at), step.seconds) for step in plan if step.started_at]
    if not started:
        return "", []
    first = min(start for start, _ in started)
    span = max(0.001, *(start + seconds - first for start, seconds in started))
    bars: list[Bar | None] = []
    for step in plan:
        if step.started_at is None:
            bars.append(None)
            continue
        delay = figures.epoch(step.started_at) - first
        width = min(100.0, max(MIN_BAR_PERCENT, 100 * step.seconds / span))
        left = min(100 * delay / span, 100 - width)
        description = f"started after {figures.duration(delay)}, took {figures.duration(step.seconds)}"
        bars.append(Bar(round(left, 2), round(width, 2), description))
    return figures.duration(span), bars


def draw_in_notebooks() -> None:
    """Let IPython display reports and their parts. The model itself is independent of IPython."""
    for part in (ReportData, ClusterData, StepReport, Finding):
        part._repr_html_ = to_cell  # type: ignore[union-attr]


def to_cell(part: ReportData | ClusterData | StepReport | Finding | Rows) -> str:
    """Return a report or part of one as HTML for a notebook cell. Problems come first, and the rest is collapsed.

    Its script only sorts and filters. Notebooks that are not trusted do not run it, and show the same tables.
    """
    cell = page_environment().get_template("cell.html.j2")
    kind = next(name for model, name in CELL_KINDS.items() if isinstance(part, model))
    style = _read_asset("cell.css") + _shared_style(part).replace("\n.", "\n.nornir-etcd .")
    return cell.render(kind=kind, part=part, style=style, script=_read_asset("tables.js"))


def _shared_style(part: object) -> str:
    """Return the style that page and cell share. A notebook stores it in each cell, so only a diagnosis has its own."""
    clusters = part.clusters if isinstance(part, ReportData) else [part]
    has_diagnosis = any(isinstance(cluster, ClusterData) and cluster.diagnosis for cluster in clusters)
    style = _read_asset("usage.css") + _read_asset("objects.css")
    return style + _read_asset("diagnosis.css") if has_diagnosis else style


def _finalize(value: object) -> object:
    """Make control characters in a template's value visible, before Jinja escapes it. Safe markup is unchanged."""
    return escape_controls(value) if isinstance(value, str) and not hasattr(value, "__html__") else value


@cache
def _read_asset(name: str) -> str:
    """Read a style sheet or a script from `page/`."""
    return (files("nornir_etcd.report") / "page" / name).read_text(encoding="utf-8")


def _csp_hash(text: str) -> str:
    return f"sha256-{base64.b64encode(hashlib.sha256(text.encode()).digest()).decode()}"
