"""MkDocs hook: reads Markdown as GitHub does, so that a page is the same as a file and in the site."""

import re
from collections import Counter
from collections.abc import Callable

from markdown_it import MarkdownIt
from mkdocs.config.defaults import MkDocsConfig

_INDENT = 4
"""Python-Markdown needs this many spaces for what belongs to a list item. GitHub needs the width of its marker."""


def on_page_markdown(markdown: str, config: MkDocsConfig, **_: object) -> str:
    """Give the page's headings GitHub's anchors, and write its lists as Python-Markdown needs them."""
    config.mdx_configs["toc"]["slugify"] = anchors()
    return with_wide_lists(markdown)


def on_page_content(html: str, **_: object) -> str:
    """Remove the backslash before a bar in a table. Python-Markdown keeps it in code."""
    return re.sub(r"(?s)<table>.*?</table>", lambda table: table[0].replace("\\|", "|"), html)


def anchors() -> Callable[[str, str], str]:
    """Return a function that gives each heading of one page its anchor. A repeated one gets -1, -2 and so on."""
    earlier: Counter[str] = Counter()

    def anchor(heading: str, separator: str) -> str:
        name = re.sub(r"[^\w\- ]", "", heading.lower()).replace(" ", separator)
        repeats = earlier[name]
        earlier[name] += 1
        return f"{name}-{repeats}" if repeats else name

    return anchor


def with_wide_lists(markdown: str) -> str:
    """Indent the content of list items by four spaces, and put an empty line before lists and items that need one."""
    lines = markdown.split("\n")
    added = [0] * len(lines)
    separated = set()
    for token in MarkdownIt().parse(markdown):
        if token.map is None or lines[token.map[0]].lstrip().startswith(">"):
            continue
        first, end = token.map
        if token.type in {"bullet_list_open", "ordered_list_open"} and token.level == 0:
            separated.add(first)
        if token.type == "list_item_open":
            marker = len(token.info + token.markup + " ")
            for number in range(first + 1, end):
                added[number] += _INDENT - marker
            if "" in lines[first : end - 1]:  # otherwise the next item would continue this one's last paragraph
                separated.add(end)
    return "\n".join(
        ("\n" if number in separated else "") + (" " * added[number] + line if line else "")
        for number, line in enumerate(lines)
    )
