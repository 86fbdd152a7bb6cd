"""Types the commands of the manual's pages, and holds what they print to the output on the page."""

from __future__ import annotations

import os
import re
import subprocess
from typing import TYPE_CHECKING, NamedTuple

from tests.lab.workspace import PROGRAM
from tests.unit.program import ROOT

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping
    from pathlib import Path

DOCS = ROOT / "docs"


class Block(NamedTuple):
    """A block of code. Without a language, it is the output of the one before. `text` is only a sample."""

    language: str
    text: str


def sections(page: str) -> dict[str, list[Block]]:
    """Return the blocks of a page by the title of their section. What stands before the first has the title ""."""
    _, *parts = re.split(r"^## ([^\n]*)\n", "## \n" + (DOCS / page).read_text(encoding="utf-8"), flags=re.MULTILINE)
    return {
        title: [Block(*block) for block in re.findall(r"^```(\w*)\n(.*?)^```$", text, re.DOTALL | re.MULTILINE)]
        for title, text in zip(parts[::2], parts[1::2], strict=True)
    }


def replaced(text: str, replacements: Mapping[str, str]) -> str:
    """Return a text with the lab's names instead of the page's."""
    for example, real in replacements.items():
        text = text.replace(example, real)
    return text


def shape(line: str) -> str:
    """A line without what differs between two runs: numbers, times, IDs, names of hosts, and the width of columns."""
    line = re.sub(r"\b[0-9]{8}T[0-9]{6}Z\b", "TIME", line.strip())
    line = re.sub(r"[0-9]+(\.[0-9]+)*", "N", line)
    return " ".join(line.split())


def play(
    blocks: Iterable[Block],
    directory: Path,
    replacements: Mapping[str, str] = {},
) -> str:
    """Type each block of commands, and return what the last one has printed. Every command must succeed."""
    printed = ""
    for block in blocks:
        if block.language == "sh":
            printed = _type(replaced(block.text, replacements), directory)
        elif not block.language:
            lines = iter([shape(line) for line in printed.splitlines()])
            for expected in filter(None, map(shape, block.text.splitlines())):
                assert any(line.startswith(expected) for line in lines), f"expected {expected!r}, found\n{printed}"
    return printed


def _type(commands: str, directory: Path) -> str:
    done = subprocess.run(  # noqa: S603 - what the page asks its readers to type
        ["bash", "-eu", "-o", "pipefail", "-c", commands],  # noqa: S607 - as above
        cwd=directory,
        env={**os.environ, "PATH": f"{PROGRAM.parent}:{os.environ['PATH']}", "COLUMNS": "200"},
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        timeout=600,
        check=False,
    )
    printed = done.stdout + done.stderr
    assert done.returncode == 0, f"{commands}\n{printed}"
    return printed
