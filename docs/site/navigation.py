"""MkDocs hook: takes the navigation from the manual's front page, so that the order of the pages stands once."""

import re
from pathlib import Path

from mkdocs.config.defaults import MkDocsConfig

from docs.site.repository import uri_of

FRONT_PAGE = "README.md"

Section = dict[str, list[dict[str, str]]]
"""As `nav` in mkdocs.yml has it: the heading, and the title and URI of each page."""


def on_config(config: MkDocsConfig) -> None:
    """Set `nav`. MkDocs then reports each page that is not listed."""
    docs = Path(config.docs_dir)
    config.nav = [{"Home": FRONT_PAGE}, *sections((docs / FRONT_PAGE).read_text(encoding="utf-8"), docs)]


def sections(front_page: str, docs: Path) -> list[Section]:
    """Return each `## Heading` with the pages that begin the items of its list."""
    listed = []
    for section in re.split(r"(?m)^## ", front_page)[1:]:
        heading, _, body = section.partition("\n")
        links = re.findall(r"(?m)^- \[([^]]+)\]\(([^)#:]+\.md)\)", body)
        pages = [{title.replace("`", ""): uri_of((docs / target).resolve(), docs)} for title, target in links]
        if pages:
            listed.append({heading.strip(): pages})
    return listed
