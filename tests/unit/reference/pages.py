"""Reads the committed pages of the reference."""

import re

from docs.generator import REFERENCE


def page(name: str) -> str:
    return (REFERENCE / f"{name}.md").read_text(encoding="utf-8")


def sections(name: str) -> dict[str, str]:
    """Return the text below each heading."""
    _, *parts = re.split(r"^#+ (.*)\n", page(name), flags=re.MULTILINE)
    return dict(zip(parts[::2], parts[1::2], strict=True))


def rows(text: str) -> dict[str, str]:
    """Return the rest of each row of the tables, by the first name in its first cell. Headers are left out."""
    return dict(re.findall(r"^\| \[?`([^`(]+)[^|]*\| (.*) \|\n(?!\| ---)", f"{text}\n", re.MULTILINE))
