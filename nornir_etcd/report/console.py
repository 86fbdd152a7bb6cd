"""Shows the report on a terminal or in a log, as text without frames, so that lines can be copied."""

import io
import os
import sys
from collections.abc import Iterator, Sequence
from datetime import datetime
from itertools import groupby

from rich.console import Console, Group, RenderableType
from rich.text import Text

from nornir_etcd.report import figures
from nornir_etcd.report.attributes import member_table
from nornir_etcd.report.authority import authority_line
from nornir_etcd.report.cells import cell_text
from nornir_etcd.report.console_plan import plan_blocks
from nornir_etcd.report.data.cluster import ClusterData
from nornir_etcd.report.data.finding import Severity
from nornir_etcd.report.data.rows import Rows
from nornir_etcd.report.data.run import ReportData
from nornir_etcd.report.diagnosis.console import diagnosis_blocks, evidence_lines
from nornir_etcd.report.diagnosis.text import is_diagnosed, is_diagnosis_run, is_only_diagnosis
from nornir_etcd.report.emphasis import counts_findings, lists_certificates
from nornir_etcd.report.fleet import MAX_FULL_REPORTS, clusters_to_detail, without_ok_findings, worst_first
from nornir_etcd.report.layout import STYLES, Indented, TableView, Uncropped, WholeLine
from nornir_etcd.report.problems import (
    Problem,
    headline,
    main_line,
    problems,
    without_cluster_name,
    work_besides_problem,
)
from nornir_etcd.report.relevance import Relevance, advice_lines, members_matter, relevance, shows_only_refusal
from nornir_etcd.report.summary import exit_code, run_name, summary, wrong
from nornir_etcd.report.task_output import plain_lines
from nornir_etcd.report.undelete.attention import shows_members
from nornir_etcd.report.undelete.console import object_blocks
from nornir_etcd.report.usage.model import UsageReport
from nornir_etcd.report.usage.text import (
    FIGURES,
    member_section,
    usage_facts,
    usage_growth,
    usage_sections,
    usage_sentence,
)
from nornir_etcd.report.wrapping import PHRASE, Narrow, Wrapped, wrap_sentences
from nornir_etcd.util.escape import escape_controls

SPARE_MEMBER_COLUMNS = (
    "linearizable read",
    "database in use",
    "run ID",
    "database",
    "restarts",
    "address",
    "certificate",
    "version",
)
"""The columns of the member table that are omitted on a narrow terminal, in this order."""
SPARE_CERTIFICATE_COLUMNS = ("until", "serial", "issuer", "names", "usages", "subject")
"""The columns of the certificate table that are omitted on a narrow terminal, in this order."""
SPARE_USAGE_COLUMNS = ("former revisions", "largest namespace")
"""The columns of the usage tables that are omitted on a narrow terminal, in this order."""
LOG_WIDTH = 2000
"""The width of output that goes to no terminal. It is so large that lines stay whole for grep."""


def print_report(report: ReportData, *, verbose: bool = False) -> None:
    """Print the report on stdout.

    Args:
        report: the report.
        verbose: also show findings that are ok, all reasons, diffs, connections between members, and certificates.
    """
    print_view(report_view(report, verbose=verbose))


def print_view(view: RenderableType) -> None:
    """Print a rich renderable on stdout.

    Without a terminal, lines are not wrapped, and colours appear only with FORCE_COLOR. The environment variable
    COLUMNS always sets the width.
    """
    if isinstance(sys.stdout, io.TextIOWrapper):
        sys.stdout.reconfigure(errors="replace")  # A locale that cannot encode arrows must not cause a traceback.
    console = Console()
    crop = not isinstance(view, Narrow | Uncropped)  # A command or a cause may be longer than a line.
    if sys.stdout.isatty():
        console.print(view, crop=crop)
        return
    if not os.environ.get("COLUMNS", "").isdecimal():
        console.size = (LOG_WIDTH, 25)  # The height is not used.
    with console.capture() as captured:
        console.print(view, crop=crop)
    sys.stdout.writelines(f"{line.rstrip()}\n" for line in captured.get().splitlines())
    sys.stdout.flush()


def report_view(report: ReportData, *, verbose: bool = False) -> RenderableType:
    """Return the report for a rich console.

    Args:
        report: the report.
        verbose: also show findings that are ok, all reasons, diffs, connections between members, and certificates. A
            dry run always shows reasons, and diffs in short.
    """
    shown = report.clusters if verbose else list(map(without_ok_findings, clusters_to_detail(report)))
    escaped = report.model_validate(_escape_strings(report.model_copy(update={"clusters": shown}).model_dump()))
    warnings = [Text(f"warning: {warning}", style="yellow") for warning in escaped.warnings]
    clusters = [_cluster_view(escaped, cluster, verbose=verbose) for cluster in escaped.clusters]
    omitted_lines = list(_omitted_cluster_lines(report, shown))
    total = _summary_text(report.model_copy(update={"runbook": escaped.runbook}), verbose=verbose)
    if is_diagnosis_run(report):  # The cause is the first line, and one cluster needs no total.
        return Uncropped(*clusters, *omitted_lines, *warnings, *([] if len(report.clusters) == 1 else [total]))
    parts = [
        *warnings,
        *([Text()] if warnings else []),
        *clusters,
        *omitted_lines,
        *([Text()] if omitted_lines else []),
    ]
    if report.runbook == "undelete" or any(cluster.objects for cluster in shown):
        return Narrow(Group(*map(wrap_sentences, parts), Wrapped(total, unit=PHRASE)))
    return Group(*parts, total)


def _omitted_cluster_lines(report: ReportData, shown: Sequence[ClusterData]) -> Iterator[Text]:
    """Yield summary lines for the clusters whose details are not shown: one for each state, and their advice."""
    names = {cluster.name for cluster in shown}
    omitted = worst_first(cluster for cluster in report.clusters if cluster.name not in names)
    for state, group in groupby(omitted, lambda cluster: headline(cluster)[0]):
        alike = list(group)
        ellipsis = ", ..." if len(alike) > MAX_FULL_REPORTS else ""
        listed = f"{', '.join(cluster.name for cluster in alike[:MAX_FULL_REPORTS])}{ellipsis}"
        text = _escape_strings(f": {listed}{alike[0].error and f'; {alike[0].error}'}")
        yield Text.assemble(
            (figures.plural(len(alike), "cluster"), "bold"), " ", (state.upper(), STYLES[state]), str(text)
        )
    yield from (Text(str(_escape_strings(line)), style="dim") for line in advice_lines(omitted))


def _escape_strings(value: object, field: str = "") -> object:
    """Escape control characters in all strings of a dumped report. Only diffs and outputs keep their line breaks."""
    if field == "objects":  # `undelete.outline` escapes these itself, and makes a line break in a name visible.
        return value
    if isinstance(value, dict):
        return {name: _escape_strings(part, name) for name, part in value.items()}
    if isinstance(value, list):
        return [_escape_strings(part) for part in value]
    if not isinstance(value, str):
        return value
    if field == "output":
        return escape_controls(plain_lines(value))
    return escape_controls(value if field == "diff" else value.replace("\n", " "))


def _cluster_view(report: ReportData, cluster: ClusterData, *, verbose: bool) -> RenderableType:
    word, line = headline(cluster)
    cause = main_line(cluster)[1]
    now = report.finished_at
    relevant = relevance(cluster, report.runbook)
    urgent = _urgent_problems(report, cluster, relevant, verbose=verbose)
    blocks: list[list[RenderableType]] = []
    in_heading = bool(urgent) and urgent[0].text == cause
    if in_heading:
        blocks.append(_problem_details(urgent.pop(0), now, verbose=verbose))
    reasons = (without_cluster_name(reason, cluster) for reason in wrong(cluster) if reason != cause)
    blocks.append([Text(f"✗ {reason}", style="red") for reason in reasons])
    blocks += [_problem_block(problem, now, verbose=verbose) for problem in urgent]
    if cluster.diagnosis:
        blocks += diagnosis_blocks(cluster, line, verbose=verbose)
    blocks.append([Text(work)] if (work := work_besides_problem(cluster)) else [])
    if not is_diagnosis_run(report):
        blocks += _objects_and_members(report, cluster, verbose=verbose)
    if cluster.usage:
        blocks += _usage_blocks(
            cluster.usage, [cause, *cluster.notes], tables=verbose or report.runbook == "usage", full=verbose
        )
    blocks += plan_blocks(cluster, cause, dry_run=report.dry_run, verbose=verbose)
    notes = (without_cluster_name(note, cluster) for note in cluster.notes if cluster.objects is None)
    blocks.append([Text(f"· {note}", style="dim") for note in notes])
    if verbose:
        blocks += _verbose_blocks(cluster, now)
    elif relevant.omitted:
        blocks[-1].append(Text(f"· {relevant.omitted}", style="dim"))
    if not is_diagnosis_run(report):
        blocks += _certificate_blocks(report, cluster, verbose=verbose)
    if not verbose:
        # Members with different releases may have the same advice.
        blocks.append([Text(text, style="dim") for text in dict.fromkeys(map(_advice_line, relevant.advice))])
    heading = Text.assemble((cluster.name, "bold"), " ", (word.upper(), STYLES[word]), f": {line}")
    parts = [part for block in blocks if block for part in (*block, Text())]
    if is_diagnosis_run(report):
        # The last part is an empty line, which only separates clusters.
        return Group(WholeLine(heading), Indented(Group(*parts if len(report.clusters) > 1 else parts[:-1])))
    return Group(heading, Indented(Group(*parts if in_heading else (Text(), *parts))))


def _urgent_problems(report: ReportData, cluster: ClusterData, relevant: Relevance, *, verbose: bool) -> list[Problem]:
    """Return the problems to show. Their consequences are not counted for a refusal, or if there is no cluster."""
    if verbose:
        return [problem for problem in problems(cluster) if problem.counts]
    is_refused = shows_only_refusal(cluster, report.runbook)
    return [
        problem._replace(follows=()) if is_refused or problem.is_absence else problem for problem in relevant.problems
    ]


def _verbose_blocks(cluster: ClusterData, now: datetime) -> Iterator[list[RenderableType]]:
    """Yield advice and waived problems in full, the findings that are ok, the watchers, and the peer connections."""
    minor = [problem for problem in problems(cluster, include_ok=True) if not problem.counts]
    yield from (_problem_block(problem, now, verbose=True) for problem in minor if problem.severity is not Severity.OK)
    if ok := [[", ".join(problem.codes), problem.text] for problem in minor if problem.severity is Severity.OK]:
        yield [TableView(["ok", "message"], ok)]
    if is_only_diagnosis(cluster):
        return
    if (watchers := member_section([member.usage for member in cluster.members if member.usage])).rows:
        yield [TableView(watchers.headings, watchers.rows, right=FIGURES)]
    if cluster.mesh:
        yield [TableView(*mesh_table(cluster))]


def _certificate_blocks(report: ReportData, cluster: ClusterData, *, verbose: bool) -> Iterator[list[RenderableType]]:
    """Yield the certificates if the reader has asked for them. A CA rotation in progress is always shown."""
    is_asked = verbose or lists_certificates(report)
    if is_asked and cluster.owned:
        table = certificate_table(cluster, report.finished_at, each_port=verbose)
        yield [TableView(*table, SPARE_CERTIFICATE_COLUMNS)]
    if cluster.authority and (is_asked or cluster.authority.phase != "settled"):
        yield [Text(authority_line(cluster.authority))]


def _objects_and_members(report: ReportData, cluster: ClusterData, *, verbose: bool) -> Iterator[list[RenderableType]]:
    if cluster.objects is not None:
        if verbose:
            yield from object_blocks(cluster, "all")
        else:
            yield from object_blocks(cluster, "plan" if report.dry_run else "short")
    if cluster.members and (verbose or (shows_members(cluster) and members_matter(cluster))):
        yield [_member_view(cluster)]


def _member_view(cluster: ClusterData) -> TableView:
    """Return the table of members, without the columns in which no member has a value."""
    headings, rows = member_table(cluster.members)
    columns = [column for column in zip(headings, *rows, strict=True) if set(column[1:]) != {"-"}]
    shown_headings, *shown_rows = zip(*columns, strict=True)
    return TableView(shown_headings, shown_rows, SPARE_MEMBER_COLUMNS)


def _usage_blocks(
    usage: UsageReport, shown: Sequence[str], *, tables: bool, full: bool
) -> Iterator[list[RenderableType]]:
    """Yield the blocks about database usage: a summary unless `shown` already has it, the tables, and advice."""
    sentence = usage_sentence(usage)
    if not any(text.endswith(sentence) for text in shown):
        yield [Text(f"database: {sentence}"), *map(Text, () if tables else usage_growth(usage))]
    for section in usage_sections(usage, full=full) if tables else ():
        yield [TableView(section.headings, section.rows, SPARE_USAGE_COLUMNS, FIGURES)]
    yield [Text(f"→ {part.name}: {line}", style="cyan") for part in usage.resources for line in part.advice]
    yield [Text(f"→ {line}", style="cyan") for line in usage.advice]
    if tables:
        yield [Text(f"· {line}", style="dim") for line in usage_facts(usage)]


def _problem_block(problem: Problem, now: datetime, *, verbose: bool) -> list[RenderableType]:
    word = "waived" if problem.waiver else problem.severity.value
    text = Text.assemble((word.upper(), STYLES[word]), f" {problem.text}", style="dim" if problem.waiver else "")
    return [text, *map(Indented, _problem_details(problem, now, verbose=verbose))]


def _advice_line(problem: Problem) -> str:
    """Return one line for a problem that needs no action, because it is only advice or is waived."""
    text = f"{problem.waiver.words}: {problem.text}" if problem.waiver else f"advice: {'; '.join(problem.remedies)}"
    return f"{text} ({problem.source})"


def _problem_details(problem: Problem, now: datetime, *, verbose: bool) -> list[RenderableType]:
    """Return the lines below a problem: when it began, its remedies, its checks, and its consequences."""
    codes = ", ".join(problem.codes)
    remedies = [Text(f"→ {remedy} ", style="cyan") for remedy in problem.remedies]
    if remedies:
        remedies[-1].append(f"({problem.source})", style="dim")
    lines = [] if remedies or is_diagnosed(problem.findings[0]) else [f"found by the check {codes}"]
    if problem.follows:
        lines.append(f"{problem.consequences}{'' if verbose else ' (-v)'}")
    if problem.waiver:
        lines.append(problem.waiver.words)
    if verbose:
        if len({finding.message for finding in problem.findings}) > 1:
            lines += [f"  {finding.subject}: {finding.message}" for finding in problem.findings]
        lines += [f"  {finding.subject} {finding.code}: {finding.message}" for finding in problem.follows]
    begun = [Text(figures.since(problem.since, now))] if problem.since else []
    return [*begun, *evidence_lines(problem.findings[0]), *remedies, *(Text(line, style="dim") for line in lines)]


def table_view(table: Rows) -> RenderableType:
    """Return the main columns of a table, for a rich console."""
    rows = [[cell_text(column, row[column]) for column in table.shown] for row in table]
    return Group(Text(escape_controls(table.title), style="bold"), *([TableView(table.shown, rows)] if rows else []))


def table_text(table: Rows) -> str:
    """Return the main columns of a table as text, with a line for each row."""
    text = io.StringIO()
    Console(file=text, width=LOG_WIDTH, color_system=None, force_jupyter=False).print(table_view(table))
    return "\n".join(line.rstrip() for line in text.getvalue().splitlines())


def mesh_table(cluster: ClusterData) -> tuple[list[str], list[list[str]]]:
    """Return the headings and rows of a matrix with the connections between members. Each row is a source."""
    matrix = cluster.ways.items()
    rows = [[source, *(link.state if link else "-" for link in links.values())] for source, links in matrix]
    # A report that was edited may list a member twice.
    names = dict.fromkeys(member.name for member in cluster.members)
    return ["peer port of", *names], rows


def certificate_table(
    cluster: ClusterData, now: datetime, *, each_port: bool = True
) -> tuple[list[str], list[list[str]]]:
    """Return the headings and rows of the table of certificates.

    Without `each_port`, a port only gets a row if the certificate that it serves is in none of its member's files. A
    CA that follows a certificate in its file only gets a row if no other file has it.
    """
    ports = ("client", "peer")
    in_files = {(owner, certificate.serial) for owner, certificate in cluster.owned if certificate.place not in ports}
    chains = {(owner, certificate.place) for owner, certificate in cluster.owned if not certificate.is_ca}
    cas = {certificate.serial for owner, certificate in cluster.owned if (owner, certificate.place) not in chains}
    rows = [
        [
            owner,
            certificate.place,
            certificate.subject,
            ", ".join(certificate.sans) or "-",
            ", ".join(certificate.usages) or ("CA" if certificate.is_ca else "any"),
            certificate.issuer,
            certificate.serial,
            f"{certificate.not_after:%Y-%m-%d}",
            figures.days(figures.days_until(certificate.not_after, now)),
            ", ".join(map(str, certificate.served)) or "-",
        ]
        for owner, certificate in cluster.owned
        if each_port or certificate.place not in ports or (owner, certificate.serial) not in in_files
        if each_port or (owner, certificate.place) not in chains or certificate.serial not in cas
    ]
    headings = ["owner", "port or file", "subject", "names", "usages", "issuer", "serial", "until", "left", "served on"]
    return headings, rows


def _summary_text(report: ReportData, *, verbose: bool) -> Text:
    (first, _), *parts = summary(report, with_findings=verbose or counts_findings(report))
    text = Text(first)
    text.stylize("bold", 0, len(run_name(report)))
    for part, severity in parts:
        text.append(" · ", style="dim").append(part, style=STYLES[severity.value] if severity else "dim")
    if report.exit_code:
        text.append(f" · exit code {exit_code(report)}", style="bold red")
    return text
