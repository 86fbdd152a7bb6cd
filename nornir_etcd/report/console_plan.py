"""Shows a cluster's plan on a terminal: its steps, and their errors, diffs and output."""

from collections.abc import Iterator, Sequence
from typing import NamedTuple

from rich.console import Console, ConsoleOptions, Group, RenderableType, RenderResult
from rich.text import Text

from nornir_etcd.report.data.cluster import ClusterData
from nornir_etcd.report.data.step import TASK, StepReport, StepStatus
from nornir_etcd.report.figures import plural
from nornir_etcd.report.layout import STYLES, Indented, TableView
from nornir_etcd.report.problems import member_names
from nornir_etcd.report.step_diffs import step_diffs
from nornir_etcd.report.task_output import outputs, shortened

DIFF_STYLE = {"+": "green", "-": "red", "@": "cyan"}


def plan_blocks(cluster: ClusterData, cause: str, *, dry_run: bool, verbose: bool) -> Iterator[list[RenderableType]]:
    """Yield all blocks about the plan. An error that equals `cause` is in the cluster's heading already."""
    shown = [step for step in cluster.plan if verbose or not _is_omitted(step)]
    omitted = len(cluster.plan) - len(shown)
    cluster = cluster.model_copy(update={"plan": shown})
    full = verbose or dry_run
    table = [_plan_table(cluster, full=full)] if shown else []
    if omitted:
        table.append(Text(f"{plural(omitted, 'read')} not shown (-v)", style="dim"))
    yield table
    yield from _failure_blocks(cluster.plan, cause)
    if full:
        yield from _diff_blocks(cluster, verbose=verbose)
    yield from _output_blocks(cluster, verbose=verbose)


def _is_omitted(step: StepReport) -> bool:
    return step.quiet and step.status is StepStatus.DONE and not step.changed


def _plan_table(cluster: ClusterData, *, full: bool) -> RenderableType:
    """Return the plan as a table."""
    rows: list[list[str | Text]] = []
    for steps in steps_by_row(cluster.plan):
        step = steps[0]
        seconds = max(step.seconds for step in steps)
        duration = f" {seconds:.1f} s" if seconds >= 0.1 else ""  # noqa: PLR2004 - what one decimal shows
        status = Text.assemble((step.state, STYLES[step.state]), (duration, "dim"))
        hosts = member_names([step.host or "controller" for step in steps], cluster)
        first, *further = step.reason.split("; ")
        # In a user's shell command, semicolons do not separate reasons.
        is_list = len(further) > 1 and step.action != TASK
        why = f"{first}; and {len(further)} more (-v)" if is_list and not full else step.detail
        rows.append([status, Text(step.label), hosts, "; ".join(filter(None, (why, step.margin)))])
    return TableView(["plan", "step", "host", "why" if any(row[-1] for row in rows) else ""], rows)


def steps_by_row(plan: Sequence[StepReport]) -> list[list[StepReport]]:
    """Return the steps in order, grouped so that equal steps on several hosts in parallel share a row."""
    rows: list[list[StepReport]] = []
    for step in plan:
        if rows and all(_share_row(step, other) for other in rows[-1]):
            rows[-1].append(step)
        else:
            rows.append([step])
    return rows


def _share_row(step: StepReport, other: StepReport) -> bool:
    """Return whether two neighbouring steps share a row. Disruptive steps never do, nor does a repeated task."""
    if step.disruptive or other.disruptive:
        return False
    # A dry run has no step between two turns, so one row would suggest that their tasks run at once.
    if step.action == TASK and (step.host == other.host or step.status is StepStatus.PLANNED):
        return False
    return (step.state, step.label, step.reason) == (other.state, other.label, other.reason)


def _output_blocks(cluster: ClusterData, *, verbose: bool) -> Iterator[list[RenderableType]]:
    """Yield the output of users' tasks, with a bar before each line, so that it cannot be mistaken for the report."""
    for output in outputs(cluster):
        text = output.text if verbose else shortened(output.text)
        hint = "" if text == output.text else " (-v shows all)"
        heading = Text.assemble((f"{output.hosts}: {output.title}", "bold"), (hint, "dim"))
        yield [heading, Indented(_QuotedText(text))]


class _QuotedText(NamedTuple):
    """Text that is rendered with a vertical bar before each line, including wrapped lines."""

    text: str

    def __rich_console__(self, console: Console, options: ConsoleOptions) -> RenderResult:
        bar = Text("│ ", style="dim")
        rows = Text(self.text).wrap(console, max(1, options.max_width - len(bar)), overflow="fold")
        yield Text("\n", no_wrap=True).join(Text.assemble(bar, row) for row in rows)


def _failure_blocks(plan: Sequence[StepReport], cause: str) -> Iterator[list[RenderableType]]:
    """Yield the error of each failed step, unless it is shown already, and the log of its container."""
    for step in plan:
        if step.error not in ("", cause):
            yield [Text(f"✗ {step.error}", style="bold red")]
        if step.log:
            heading = Text(f"{step.host}: last lines of etcd's log", style="bold")
            yield [heading, Indented(Text("\n".join(step.log), overflow="fold"))]


def _diff_blocks(cluster: ClusterData, *, verbose: bool) -> Iterator[list[RenderableType]]:
    """Yield a block for each diff. Unless `verbose`, similar diffs are shown once and a new file is only named."""
    for diff in step_diffs(cluster, each_host=verbose):
        if diff.new_file and not verbose:
            heading = (f"{diff.hosts}: {diff.title}", "bold")
            yield [Text.assemble(heading, f" creates {diff.new_file}", ("; -v shows it", "dim"))]
            continue
        lines = [Text(line, style=DIFF_STYLE.get(line[:1], ""), overflow="fold") for line in diff.text.splitlines()]
        yield [Text(diff.heading, style="bold"), Indented(Group(*lines))]
