"""Replaces the text between two markers of docs/project/performance.md."""

import re


def with_block(page: str, name: str, text: str) -> str:
    """Return the page with this text between `<!-- NAME -->` and `<!-- /NAME -->`.

    A numbered block that the page lacks, such as compare-15, is added after the last one with a lower number.

    Raises:
        ValueError: the page has no place for the block.
    """
    opening = f"<!-- {name} -->"
    closing = f"<!-- /{name} -->"
    block = f"{opening}\n\n{text}\n\n{closing}"
    if opening in page:
        start = page.index(opening)
        return page[:start] + block + page[page.index(closing, start) + len(closing) :]
    kind, _, number = name.rpartition("-")
    lower = [marker for marker in re.finditer(rf"<!-- /{kind}-(\d+) -->", page) if int(marker[1]) < int(number)]
    if not lower:
        raise ValueError(f"expected {opening} in the page, found no such marker")
    return f"{page[: lower[-1].end()]}\n\n{block}{page[lower[-1].end() :]}"
