"""Tables and indented parts for a rich console, without frames."""

from collections.abc import Iterator, Sequence
from typing import NamedTuple

from rich.cells import cell_len
from rich.console import Console, ConsoleOptions, Group, RenderableType, RenderResult
from rich.segment import Segment
from rich.table import Table
from rich.text import Text

STYLES = {
    **dict.fromkeys(("ok", "unchanged", "done", "open", "healthy"), "green"),
    **dict.fromkeys(("warning", "changed", "incomplete"), "yellow"),
    **dict.fromkeys(("critical", "refused", "failed", "silent", "unhealthy", "no SSH"), "bold red"),
    **dict.fromkeys(("planned", "advice"), "cyan"),
    "unknown": "magenta",
    **dict.fromkeys(("skipped", "waived", "not asked", "not deployed", "-"), "dim"),
}
"""Styles for words that fill a whole cell: severities, and the results of clusters, steps and connections."""
_GAP = 2  # This is the number of spaces between two columns.
_INDENT = "  "


class Indented(NamedTuple):
    """A rich renderable, indented by two spaces. rich's Padding would measure or fill each of its lines."""

    part: RenderableType

    def __rich_console__(self, console: Console, options: ConsoleOptions) -> RenderResult:
        inner = options.update_width(max(1, options.max_width - len(_INDENT)))
        for line in Segment.split_lines(console.render(self.part, inner)):
            yield Segment(_INDENT)
            yield from line
            yield Segment.line()


class WholeLine(NamedTuple):
    """A line that is never wrapped, so that `head -1` gets all of it. A terminal continues it by itself."""

    text: Text

    def __rich_console__(self, console: Console, _options: ConsoleOptions) -> RenderResult:
        yield from self.text.render(console, end="\n")


class Uncropped(Group):
    """A group that must be printed without cropping, because it has a `WholeLine`."""


class _Column(NamedTuple):
    heading: Text
    cells: Sequence[Text]
    is_right: bool

    @property
    def width(self) -> int:
        """The width of the column's longest line, including its heading."""
        return max(cell_len(line) for text in (self.heading, *self.cells) for line in text.plain.split("\n"))

    def padded_cells(self) -> Iterator[Text]:
        """Yield the heading and the cells, each padded with spaces to the column's width."""
        width = self.width
        for text in (self.heading, *self.cells):
            space = " " * (width - text.cell_len)
            yield Text.assemble(space, text) if self.is_right else Text.assemble(text, space)


class TableView(NamedTuple):
    """A table without frames. If it is too wide, the columns named in `spare` are omitted in turn until it fits."""

    headings: Sequence[str]
    rows: Sequence[Sequence[str | Text]]
    spare: tuple[str, ...] = ()
    right: tuple[str, ...] = ()  # The columns with these headings are aligned to the right.

    def __rich_console__(self, _console: Console, options: ConsoleOptions) -> RenderResult:
        columns = [
            _Column(Text(heading, "bold"), list(map(_styled_cell, cells)), heading in self.right)
            for heading, *cells in zip(self.headings, *self.rows, strict=True)
            if heading or any(cells)
        ]
        for omitted in range(len(self.spare) + 1):
            shown = [column for column in columns if column.heading.plain not in self.spare[:omitted]]
            fits = sum(column.width + _GAP for column in shown) - _GAP <= options.max_width
            if fits:
                break
        if fits and all(cell.plain.isprintable() for column in shown for cell in column.cells):
            # No cell needs a second line. rich's Table would take several times as long.
            yield from map(Text(" " * _GAP).join, zip(*(column.padded_cells() for column in shown), strict=True))
        else:
            yield _folding_table(shown)


def _styled_cell(cell: str | Text) -> Text:
    return Text(cell, STYLES.get(cell, "")) if isinstance(cell, str) else cell


def _folding_table(columns: Sequence[_Column]) -> Table:
    table = Table(box=None, padding=(0, _GAP, 0, 0), pad_edge=False, header_style="bold")
    for column in columns:
        table.add_column(column.heading, overflow="fold", justify="right" if column.is_right else "left")
    for row in zip(*(column.cells for column in columns), strict=True):
        table.add_row(*row)
    return table
