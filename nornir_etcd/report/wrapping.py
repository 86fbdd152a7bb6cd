"""Wraps text for a rich console, so that its commands can still be copied. rich would break them at any space."""

import re
from collections.abc import Iterator
from typing import NamedTuple

from rich.cells import cell_len
from rich.console import Console, ConsoleOptions, Group, RenderableType, RenderResult
from rich.segment import Segment
from rich.text import Text

from nornir_etcd.report.commands import COMMANDS, WRAP_COLUMNS, command_parts, continued_lines
from nornir_etcd.report.layout import Indented

PHRASE = r"[^ ].*?(?: ·(?= )|$)"
"""The pattern for one phrase in a line whose phrases are separated by " · "."""
_BULLETS = ("→", "·", "✗")
_WORD = rf"(?:{COMMANDS}|[^ ])+"


class Narrow(NamedTuple):
    """A rich renderable that is limited to the wrapping width of reports, even if the output is a pipe."""

    part: RenderableType

    def __rich_console__(self, console: Console, options: ConsoleOptions) -> RenderResult:
        yield from console.render(self.part, options.update_width(min(WRAP_COLUMNS, options.max_width)))


class Wrapped(NamedTuple):
    """A wrapped paragraph. A command that does not fit on a line gets lines of its own, without its backticks.

    Attributes:
        text: the paragraph, without line breaks.
        indent: the number of spaces before each line but the first.
        unit: the pattern for a piece of text that is only split if it is longer than a line.
    """

    text: Text
    indent: int = 2
    unit: str = _WORD

    def __rich_console__(self, console: Console, options: ConsoleOptions) -> RenderResult:
        indent = min(self.indent, options.max_width // 2)
        style = console.get_style(self.text.style)
        for number, line in enumerate(self._lines(console, options.max_width, options.max_width - indent)):
            yield Segment(" " * indent if number else "")
            yield from Segment.apply_style(line.render(console), style)
            yield Segment.line()

    def _lines(self, console: Console, width: int, later_width: int) -> Iterator[Text]:
        plain = self.text.plain
        start = end = 0
        for unit in re.finditer(self.unit, plain):
            parts = command_parts(unit[0]) if self.unit == _WORD else [(unit[0], [])]
            is_list = any(len(commands) > 1 for _, commands in parts)
            if start == end and end:
                start = end = unit.start()
            if is_list or cell_len(plain[start : unit.end()]) > width:
                before = self._slice(start, end)
                start = unit.start()
                width = later_width
                if is_list or cell_len(unit[0]) > width:
                    lines = _separate_lines(console, parts, width)
                    if before.plain in _BULLETS:
                        before = Text.assemble(before, " ", next(lines, ""))
                    yield from filter(None, (before, *lines))
                    start = unit.end()
                elif before:
                    yield before
            end = unit.end()
        if start < end or not plain:
            yield self._slice(start, end)

    def _slice(self, start: int, end: int) -> Text:
        """Return a part of the text. rich's slices copy all of it, which takes seconds for thousands of names."""
        return self.text[start:end] if self.text.spans else Text(self.text.plain[start:end])


def wrap_sentences(part: RenderableType) -> RenderableType:
    """Return a renderable with each of its sentences as a `Wrapped`. Tables, diffs and logs stay as they are."""
    if isinstance(part, Group):
        return Group(*map(wrap_sentences, part.renderables))
    if isinstance(part, Indented):
        return Indented(wrap_sentences(part.part))
    if isinstance(part, Text) and not part.overflow and "\n" not in part.plain:
        sentence = part.copy()
        sentence.plain = part.plain.replace("\t", " ")
        return Wrapped(sentence)
    return part


def _separate_lines(console: Console, parts: list[tuple[str, list[str]]], width: int) -> Iterator[Text]:
    """Yield separate lines for a long word or for commands.

    Punctuation after a command is dropped, because users would copy it with the command.
    """
    for text, commands in parts:
        if len(parts) == 1 or text.strip(".,;:"):
            yield from Text(text).wrap(console, width, overflow="fold")
        for command in commands:
            yield from (Text(f"  {line}") for line in continued_lines(command, width - 2))
