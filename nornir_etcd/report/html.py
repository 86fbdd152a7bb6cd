"""The report as a single HTML page that needs neither a network nor other files, and its parts in a notebook."""

import base64
import hashlib
from collections.abc import Iterable, Sequence
from functools import cache
from importlib.resources import files
from typing import NamedTuple

from jinja2 import Environment, PackageLoader, StrictUndefined

from nornir_etcd.report import attributes, figures, problems, summary
from nornir_etcd.report.authority import authority_line
from nornir_etcd.report.model import ClusterReport, Finding, Report, StepReport
from nornir_etcd.report.text import harmless

SYMBOLS = {
    **dict.fromkeys(("ok", "open"), "✓"),
    **dict.fromkeys(("critical", "refused"), "✗"),
    "info": "·",
    "unknown": "?",
    "warning": "!",
    "silent": "⋯",
}
"""Each colour also has a symbol, because not everybody sees colours, and not every printer prints them."""
LOOKS = {
    **dict.fromkeys(("ok", "unchanged", "done", "open"), "ok"),
    **dict.fromkeys(("changed", "planned", "advice"), "info"),
    **dict.fromkeys(("critical", "refused", "failed", "silent"), "critical"),
    "warning": "warning",
    "unknown": "unknown",
    "skipped": "dim",
}
"""Styles for severities, and for the results of clusters, steps and connections."""
MANY = 4
"""If there are more clusters than this, those without problems are collapsed."""
LEAST_WIDTH = 0.8
"""Percent. So even the shortest step is visible in the timeline."""


def to_html(report: Report) -> str:
    """Return the report as one HTML file that can be saved, mailed and printed.

    It loads no other resources. Its content security policy (CSP) allows only its own style and script, by their
    hashes. All text from the report is escaped. Control characters and characters that change the text direction are
    made visible.
    """
    style, script = _page_part("page.css"), _page_part("page.js")
    policy = (
        f"default-src 'none'; style-src '{_hash(style)}'; script-src '{_hash(script)}'; img-src data:; "
        "base-uri 'none'; form-action 'none'"
    )
    page = page_environment().get_template("page.html.j2")
    return page.render(report=report, policy=policy, style=style, script=script)


@cache
def page_environment() -> Environment:
    """Return the environment for the templates in this folder. It makes all output harmless and escapes it."""
    templates = Environment(
        loader=PackageLoader("nornir_etcd.report", "page"),
        autoescape=True,
        finalize=_finalize,
        undefined=StrictUndefined,
        trim_blocks=True,
        lstrip_blocks=True,
    )
    templates.globals |= {"attributes": attributes, "figures": figures, "problems": problems, "summary": summary}
    functions = (authority_line, is_calm, ordered_problems, severity_counts, timeline)
    templates.globals |= {function.__name__: function for function in functions}
    templates.globals |= {"LOOKS": LOOKS, "SYMBOLS": SYMBOLS, "MANY": MANY}
    templates.tests["unreached"] = summary.unreached
    return templates


def ordered_problems(clusters: Iterable[ClusterReport]) -> list[tuple[ClusterReport, problems.Problem]]:
    """Return all problems with their clusters, the most urgent first, and what is ok."""
    pairs = [(cluster, problem) for cluster in clusters for problem in problems.problems(cluster, include_ok=True)]
    return sorted(pairs, key=lambda pair: summary.urgency(pair[1].findings[0]))


def severity_counts(part: Report | ClusterReport) -> dict[str, int]:
    """Return the number of findings of each severity, without waived ones."""
    return {severity.value: part.count(severity) for severity in summary.WORST_FIRST}


def is_calm(cluster: ClusterReport) -> bool:
    """Whether the cluster has no problems."""
    return LOOKS[problems.headline(cluster)[0]] in ("ok", "info")


class Bar(NamedTuple):
    """A step's part of the timeline, in percent."""

    left: float
    width: float
    description: str


def timeline(plan: Sequence[StepReport]) -> tuple[str, list[Bar | None]]:
    """Return the duration of a plan, and a bar for each step: None if it did not start. Both are empty if none did."""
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
        width = min(100.0, max(LEAST_WIDTH, 100 * step.seconds / span))
        left = min(100 * delay / span, 100 - width)
        description = f"started after {figures.duration(delay)}, took {figures.duration(step.seconds)}"
        bars.append(Bar(round(left, 2), round(width, 2), description))
    return figures.duration(span), bars


def draw_in_notebooks() -> None:
    """Let IPython display reports and their parts. The model itself is independent of IPython."""
    for part in (Report, ClusterReport, StepReport, Finding):
        part._repr_html_ = _cell  # type: ignore[union-attr]


def _cell(part: Report | ClusterReport | StepReport | Finding) -> str:
    """Return a part of a report as HTML with its own style and without scripts.

    In a cluster, finished steps and findings that are ok are collapsed.
    """
    cell = page_environment().get_template("cell.html.j2")
    return cell.render(kind=type(part).__name__, part=part, style=_page_part("cell.css"))


def _finalize(value: object) -> object:
    """Make text harmless before it is escaped. Our own markup stays unchanged."""
    return harmless(value) if isinstance(value, str) and not hasattr(value, "__html__") else value


@cache
def _page_part(name: str) -> str:
    """Return a style sheet or a script."""
    return (files("nornir_etcd.report") / "page" / name).read_text(encoding="utf-8")


def _hash(text: str) -> str:
    return f"sha256-{base64.b64encode(hashlib.sha256(text.encode()).digest()).decode()}"
