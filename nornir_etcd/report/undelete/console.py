"""Renders the objects of `undelete` for a terminal: in the report, and in the question that confirms the plan."""

import io
from collections.abc import Iterator
from typing import NamedTuple

from rich.cells import cell_len
from rich.console import Console, ConsoleOptions, RenderableType, RenderResult
from rich.text import Text

from nornir_etcd.report.commands import SHELL_WORD, WRAP_COLUMNS
from nornir_etcd.report.data.cluster import ClusterData
from nornir_etcd.report.layout import STYLES, Indented
from nornir_etcd.report.undelete.attention import attention_phrase
from nornir_etcd.report.undelete.outline import Batch, Detail, Group, attention_groups, other_groups
from nornir_etcd.report.wrapping import PHRASE, Wrapped
from nornir_etcd.util.escape import escape_controls

_NAME = rf"and \d+ more$|{SHELL_WORD}"


def object_blocks(cluster: ClusterData, detail: Detail) -> list[list[RenderableType]]:
    """Return the blocks for a cluster's objects: the objects that need attention, the notes, then all other objects."""
    other_blocks = [list(_group_lines(group)) for group in other_groups(cluster, detail)]
    return [*_attention_blocks(cluster, detail), _notes(cluster), *other_blocks]


def question_text(cluster: ClusterData, question: str, width: int = WRAP_COLUMNS) -> str:
    """Return the plan with the question below it. Notes and counts come last, so that they stay on the screen."""
    planned = [list(_group_lines(group)) for group in other_groups(cluster, "short") if group.label == "planned"]
    phrase = attention_phrase(cluster)
    last = [_sentence(line) for line in (phrase and f"{phrase} (see above)", question) if line]
    text = io.StringIO()
    console = Console(file=text, width=min(width, WRAP_COLUMNS), height=25, color_system=None, force_jupyter=False)
    for block in filter(None, (*_attention_blocks(cluster, "short"), *planned, _notes(cluster), last)):
        console.print(*block, Text(), crop=False)
    return "\n".join(line.rstrip() for line in text.getvalue().rstrip().split("\n"))


def _sentence(text: str) -> RenderableType:
    return Wrapped(Text(escape_controls(text.replace("\n", " ").replace("\t", " "))))


def _notes(cluster: ClusterData) -> list[RenderableType]:
    return [_sentence(f"· {note}") for note in dict.fromkeys(cluster.notes)]


def _attention_blocks(cluster: ClusterData, detail: Detail) -> list[list[RenderableType]]:
    return [[part for group in groups for part in _group_lines(group)] for groups in attention_groups(cluster, detail)]


def _group_lines(group: Group) -> Iterator[RenderableType]:
    label = (group.label.upper(), STYLES[group.severity]) if group.severity else (group.label, "bold")
    yield Wrapped(Text.assemble(label, f" {group.title}"))
    for case in group.cases:
        for batch in case.batches:
            yield Indented(Wrapped(Text(" · ".join(batch.facts), "dim"), 0, PHRASE))
            yield Indented(Indented(_BatchView(batch)))
        if case.remedy:
            yield Indented(Wrapped(Text(f"→ {case.remedy}", "cyan")))


class _BatchView(NamedTuple):
    """The lines of a batch, in columns for resource, count and names. Long names wrap below the resource."""

    batch: Batch

    def __rich_console__(self, _console: Console, options: ConsoleOptions) -> RenderResult:
        lines = self.batch.lines
        lengths = [cell_len(line.resource) for line in lines]
        column = max((length for length in lengths if length <= options.max_width // 3), default=0)
        digits = max(len(str(line.total)) for line in lines)
        for line in lines:
            start = f"{line.resource:{column}}  {line.total:{digits}}  "
            indent = cell_len(start)
            longest = max(cell_len(f"{name},") for name in line.names.split(", "))
            if indent + longest > options.max_width or indent > options.max_width // 2:
                indent = 2
            yield Wrapped(Text(start + line.names), indent, _NAME)
            if line.differences:
                yield Indented(Wrapped(Text(f"differs in {line.differences}", "yellow"), unit=_NAME))
        for facts in self.batch.other_states:
            yield Wrapped(Text(" · ".join(facts)), unit=PHRASE)
