"""The report as GitHub Markdown, for tickets and merge requests."""

import re
from collections.abc import Iterable, Iterator, Sequence
from datetime import datetime

from nornir_etcd.report.attributes import member_table
from nornir_etcd.report.authority import authority_line
from nornir_etcd.report.changes import is_pending
from nornir_etcd.report.commands import WRAP_COLUMNS, command_parts, continued_lines
from nornir_etcd.report.console import certificate_table, mesh_table
from nornir_etcd.report.console_plan import steps_by_row
from nornir_etcd.report.data.cluster import ClusterData
from nornir_etcd.report.data.finding import Severity
from nornir_etcd.report.data.run import ReportData
from nornir_etcd.report.data.step import REBOOT, TASK, StepReport
from nornir_etcd.report.diagnosis.text import (
    evidence_rows,
    figure_table,
    is_diagnosed,
    is_only_diagnosis,
    is_slow,
    remarks,
)
from nornir_etcd.report.exit_codes import EXIT_CODES
from nornir_etcd.report.figures import duration, since
from nornir_etcd.report.problems import Problem, headline, main_line, problems, work_besides_problem
from nornir_etcd.report.step_diffs import step_diffs
from nornir_etcd.report.summary import exit_code, run_name, summary_line, wrong
from nornir_etcd.report.task_output import outputs
from nornir_etcd.report.undelete.attention import is_only_objects, shows_members
from nornir_etcd.report.undelete.outline import Batch, Group, attention_groups, other_groups
from nornir_etcd.report.usage.model import UsageReport
from nornir_etcd.report.usage.text import usage_facts, usage_sections
from nornir_etcd.util.escape import escape_controls, printable

_SPECIAL = r"[\\`*\[\]|~]|(?<![^\W_])_|_(?![^\W_])"
"""Markdown's special characters within a line. An underscore within a word has no effect."""


def to_markdown(report: ReportData) -> str:
    """Return the report as Markdown: members, plan and findings. Findings that are ok are listed by code only."""
    blocks = [f"# nornir-etcd {escape(run_name(report))}"]
    blocks += [f"**warning:** {escape(warning)}" for warning in report.warnings]
    for cluster in report.clusters:
        is_plan = report.dry_run and cluster.objects is None
        blocks += _dry_run_blocks(cluster) if is_plan else _cluster_blocks(cluster, report.finished_at)
    if options := _needed_options(report):
        blocks.append(f"The real run needs these options: {', '.join(_code_span(printable(text)) for text in options)}")
    if code := exit_code(report):
        blocks.append(f"**exit code {code}:** {EXIT_CODES[code]}")
    blocks.append(escape(summary_line(report)))
    return "\n\n".join(blocks) + "\n"


def _needed_options(report: ReportData) -> list[str]:
    """Return the options of a dry run that has changes, and those that answer the questions of its real run."""
    if not any(map(is_pending, report.plan)):
        return []
    confirmations = (option for cluster in report.clusters for option in cluster.confirmations)
    return list(dict.fromkeys([*(option.option for option in report.options), *confirmations]))


def escape(text: str) -> str:
    """Return text as Markdown that shows it on one line, without markup, HTML or control characters."""
    line = " ".join(escape_controls(text).split())
    line = line.replace("&", "&amp;").replace("<", "&lt;").replace(">", "&gt;")
    return re.sub(_SPECIAL, lambda match: f"\\{match[0]}", line)


def text_table(headings: Sequence[str], rows: Iterable[Iterable[str]]) -> str:
    """Return a Markdown table from cells of plain text, which are escaped."""
    return markdown_table(headings, (map(escape, row) for row in rows))


def markdown_table(headings: Sequence[str], rows: Iterable[Iterable[str]]) -> str:
    """Return a Markdown table from cells that already are Markdown."""
    return "\n".join(f"| {' | '.join(cells)} |" for cells in (headings, ["---"] * len(headings), *rows))


def _heading(cluster: ClusterData) -> str:
    word, line = headline(cluster)
    return f"## {escape(cluster.name)} {word.upper()}: {escape(line)}"


def _remark_lines(cluster: ClusterData, cause: str) -> list[str]:
    lines = [f"- **{escape(reason)}**" for reason in wrong(cluster) if reason != cause]
    return lines + [f"- {escape(note)}" for note in (work_besides_problem(cluster), *cluster.notes) if note]


def _dry_run_blocks(cluster: ClusterData) -> Iterator[str]:
    """Yield what a reviewer needs: problems, steps and diffs. The members are only listed if one is not healthy."""
    cause = main_line(cluster)[1]
    yield _heading(cluster)
    if lines := _remark_lines(cluster, cause):
        yield "\n".join(lines)
    if shown := problems(cluster):
        yield markdown_table(["finding", "what", "what to do", "check"], map(_problem_row, shown))
    if any(member.healthy is not True and member.deployed is not False for member in cluster.members):
        yield _member_block(cluster)
    yield from _plan_blocks(cluster, cause)


def _member_block(cluster: ClusterData) -> str:
    return text_table(*member_table(cluster.members)).replace("| unhealthy |", "| **unhealthy** |")


def _plan_blocks(cluster: ClusterData, cause: str) -> Iterator[str]:
    if not cluster.plan:
        return
    yield "### Plan"
    yield text_table(["plan", "step", "host", "why"], map(_step_row, steps_by_row(cluster.plan)))
    yield from _failure_blocks(cluster.plan, cause)
    for diff in step_diffs(cluster):
        yield escape(diff.heading)
        yield _code_block(diff.text, "diff")
    yield from _output_blocks(cluster)


def _cluster_blocks(cluster: ClusterData, now: datetime) -> Iterator[str]:
    cause = main_line(cluster)[1]
    yield _heading(cluster)
    if lines := _remark_lines(cluster, cause):
        yield "\n".join(lines)
    shown = [problem for problem in problems(cluster) if not (cluster.diagnosis and is_diagnosed(problem.findings[0]))]
    if shown:
        yield markdown_table(["finding", "what", "what to do", "check"], map(_problem_row, shown))
    if ok := dict.fromkeys(finding.code for finding in cluster.findings if finding.severity is Severity.OK):
        yield f"ok: {', '.join(map(escape, ok))}"
    if cluster.controls:
        yield "### CIS Kubernetes Benchmark"
        rows = ((row.number, row.subject, row.result, row.detail, ", ".join(row.codes)) for row in cluster.controls)
        yield text_table(["number", "recommendation", "result", "detail", "check"], rows)
    yield from _diagnosis_blocks(cluster, "" if shown or lines else cause)
    if is_only_diagnosis(cluster):
        return
    yield from _object_blocks(
        "Needs attention", [group for groups in attention_groups(cluster, "all") for group in groups]
    )
    yield from _object_blocks("Objects", other_groups(cluster, "all"))
    if shows_members(cluster):
        yield _member_block(cluster)
    yield from _usage_blocks(cluster.usage) if cluster.usage else ()
    yield from _plan_blocks(cluster, cause)
    if not is_only_objects(cluster):
        yield from _ports_and_certificates(cluster, now)


def _diagnosis_blocks(cluster: ClusterData, above: str) -> Iterator[str]:
    """Yield the causes, remarks and figures of a diagnosis. A cause that stands directly `above` is not repeated."""
    if cluster.diagnosis is None:
        return
    causes = [problem for problem in problems(cluster) if is_diagnosed(problem.findings[0])]
    for problem in causes:
        if problem is not causes[0] or problem.text != above:
            yield f"### {'WAIVED' if problem.waiver else problem.severity.value.upper()}: {escape(problem.text)}"
        facts = [problem.waiver.words] if problem.waiver else []
        facts += [since(problem.since)] if problem.since else []
        rows = [*evidence_rows(problem.findings[0]), ("code", problem.source)]
        yield "\n".join([*(f"- {escape(fact)}" for fact in facts), *_labelled_items(rows)])
        for remedy in problem.remedies:
            yield from _remedy_blocks(printable(remedy))
    blocks = ["\n".join(_labelled_items(remarks(cluster, main_line(cluster)[1])))]
    headings, figures = figure_table(cluster)
    if figures and is_slow(cluster):
        blocks.append(text_table(headings, figures))
    if any(blocks):
        yield "### Measurements"
        yield from filter(None, blocks)


def _labelled_items(rows: Iterable[tuple[str, str]]) -> Iterator[str]:
    return (f"- **{escape(label)}:** {escape(text)}" for label, text in rows)


def _ports_and_certificates(cluster: ClusterData, now: datetime) -> Iterator[str]:
    if cluster.mesh:
        yield "### Peer ports"
        yield text_table(*mesh_table(cluster))
    if cluster.owned:
        yield "### Certificates"
        yield text_table(*certificate_table(cluster, now))
    if cluster.authority:
        yield escape(authority_line(cluster.authority))


def _object_blocks(heading: str, groups: Sequence[Group]) -> Iterator[str]:
    if groups:
        yield f"### {heading}"
    for group in groups:
        yield f"**{group.label}** {escape(group.title)}"
        for case in group.cases:
            yield "\n".join(line for batch in case.batches for line in _batch_lines(batch))
            yield from _remedy_blocks(case.remedy) if case.remedy else ()


def _batch_lines(batch: Batch) -> Iterator[str]:
    yield f"- {escape(' · '.join(batch.facts))}"
    for line in batch.lines:
        differences = line.differences and f"; differs in {_code_span(line.differences)}"
        yield f"  - {_code_span(line.resource)} ({line.total}): {_code_span(line.names)}{differences}"
    yield from (f"  - {escape(' · '.join(facts))}" for facts in batch.other_states)


def _remedy_blocks(remedy: str) -> Iterator[str]:
    """Yield a remedy with its commands as code, which keeps their quotes and spaces. Long commands get a block."""
    paragraph = "→"
    for text, commands in command_parts(f" {remedy}"):
        paragraph += " ".join(map(escape, text.split(" ")))
        lines = [line for command in commands for line in continued_lines(command, WRAP_COLUMNS)]
        if len(lines) > 1:
            yield paragraph.rstrip()
            yield _code_block("\n".join(lines), "sh")
            paragraph = "…"
        elif lines:
            paragraph += _code_span(lines[0])
    if paragraph.strip("…. "):
        yield paragraph


def _code_span(text: str) -> str:
    """Return a line as a code span, with more backticks than it contains. The caller escapes control characters."""
    longest = max(map(len, re.findall("`+", text)), default=0)
    fence = "`" * (longest + 1)
    return f"{fence} {text} {fence}" if longest else f"`{text}`"


def _output_blocks(cluster: ClusterData) -> Iterator[str]:
    for output in outputs(cluster):
        yield f"{escape(output.hosts)}: output of {escape(output.title)}"
        yield _code_block(output.text, "text")


def _usage_blocks(usage: UsageReport) -> Iterator[str]:
    yield "### Usage"
    advice = (f"- **{escape(part.name)}:** {escape(line)}" for part in usage.resources for line in part.advice)
    yield "\n".join([*(f"- {escape(line)}" for line in (*usage_facts(usage), *usage.advice)), *advice])
    yield from (text_table(section.headings, section.rows) for section in usage_sections(usage, full=True))


def _step_row(steps: Sequence[StepReport]) -> list[str]:
    step = max(steps, key=lambda step: step.seconds)
    why = "; ".join(filter(None, (step.detail, step.margin)))
    took = f" {duration(step.seconds)}" if step.seconds and step.action in (TASK, REBOOT) else ""
    return [f"{step.state}{took}", step.label, ", ".join(step.host or "controller" for step in steps), why]


def _failure_blocks(plan: Iterable[StepReport], cause: str) -> Iterator[str]:
    for step in plan:
        if step.error not in ("", cause):
            yield f"**{escape(step.id)} failed:** {escape(step.error)}"
        if step.log:
            yield f"Last lines of etcd's log on {escape(step.host)}:"
            yield _code_block("\n".join(step.log))


def _code_block(content: str, language: str = "") -> str:
    """Return a code block with a fence that the content cannot close."""
    longest = max(map(len, re.findall("`+", content)), default=0)
    fence = "`" * max(3, longest + 1)
    return "\n".join([f"{fence}{language}", *map(escape_controls, content.splitlines()), fence])


def _problem_row(problem: Problem) -> list[str]:
    severity = problem.severity.value
    text = escape(problem.text)
    if problem.waiver is not None:
        severity = f"~~{severity}~~ waived"
        text = f"{text} — {escape(problem.waiver.words)}"
    if problem.since:
        text = f"{text}, {since(problem.since)}"
    if problem.follows:
        text = f"{text} ({problem.consequences})"
    return [severity, text, escape("; ".join(problem.remedies)), escape(", ".join(problem.codes))]
