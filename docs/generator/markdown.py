"""These functions write Markdown that GitHub and MkDocs render alike."""

from __future__ import annotations

import re
import textwrap
from collections.abc import Iterable, Sequence
from typing import Final

WIDTH: Final = 120
_CODE_SPAN: Final = r"(`[^`]*`)"


def code(text: object) -> str:
    """Return a value as a code span, and an empty one as an empty text."""
    return f"`{text}`" if str(text) else ""


def codes(texts: Iterable[object]) -> str:
    """Return values as code spans, separated by commas."""
    return ", ".join(code(text) for text in texts)


def escaped(text: str) -> str:
    """Return prose on one line, in which nothing outside code spans is read as HTML, emphasis or the end of a cell."""
    parts = re.split(_CODE_SPAN, " ".join(text.split()))
    parts[::2] = [re.sub(r"([|*])", r"\\\1", part).replace("<", "&lt;") for part in parts[::2]]
    return "".join(parts)


def paragraph(text: str) -> str:
    """Return prose from the code, escaped and wrapped."""
    unbroken = re.sub(_CODE_SPAN, lambda span: span[0].replace(" ", "\0"), escaped(text))
    return textwrap.fill(unbroken, WIDTH, break_long_words=False, break_on_hyphens=False).replace("\0", " ")


def table(header: Sequence[str], rows: Iterable[Sequence[object]]) -> str:
    """Return a table. Cells are escaped; code spans and links in them stay."""
    lines = [header, ["---"] * len(header), *([_cell(str(cell)) for cell in row] for row in rows)]
    if any(len(line) != len(header) for line in lines):
        raise ValueError(f"a row does not have the columns {header}")
    return "\n".join(f"| {' | '.join(line)} |" for line in lines)


def _cell(text: str) -> str:
    # In a code span, GitHub needs a backslash before a bar, and MkDocs would show it. So the bar divides the span.
    def without_bars(span: re.Match[str]) -> str:
        return " \\| ".join(code(part.strip()) for part in span[0].strip("`").split("|")) if "|" in span[0] else span[0]

    return re.sub(_CODE_SPAN, without_bars, escaped(text))


def fenced(text: str, language: str = "text") -> str:
    """Return a block of code."""
    return f"```{language}\n{text.strip()}\n```"


def anchor(heading: str) -> str:
    """Return the anchor of a heading, without its `#`."""
    return re.sub(r"[^\w\- ]", "", heading.lower()).strip().replace(" ", "-")


def blocks(*texts: str) -> str:
    """Return headings, paragraphs and tables with an empty line between them. Empty ones are left out."""
    return "\n\n".join(text.strip() for text in texts if text.strip())
