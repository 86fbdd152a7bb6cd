"""MkDocs hook: adds the files outside the manual that its pages link to, so that the same links work in the site.

Markdown, such as SECURITY.md, becomes a page. Any other file is shown as source, and a folder as a list of names.
"""

import posixpath
import re
from pathlib import Path

from mkdocs.config.defaults import MkDocsConfig
from mkdocs.structure.files import File, Files, InclusionLevel
from mkdocs.structure.pages import Page

FOLDER = "repository"
"""Of the site, for these files."""
_CODE_OR_LINK = r"(?ms)^ *(?P<fence>`{3,})[^`\n]*$.*?^ *(?P=fence)|`[^`\n]+`|(?<=\]\()(?P<target>[^\s:#)]+)(?=[#)])"
"""Code is matched only to skip it. A target with a colon is a URL."""
_NOT_SEARCHED = "---\nsearch: {exclude: true}\n---\n"


def on_files(files: Files, config: MkDocsConfig) -> None:
    """Add what the pages link to, and what that links to."""
    docs = Path(config.docs_dir)
    unread = [docs / file.src_uri for file in files.documentation_pages()]
    while unread:
        page = unread.pop()
        for match in re.finditer(_CODE_OR_LINK, page.read_text(encoding="utf-8")):
            path = _linked(match, page, docs)
            if path is None or uri_of(path, docs) in files.src_uris:
                continue
            content = _as_page(path, docs.parent)
            files.append(
                File.generated(config, uri_of(path, docs), content=content, inclusion=InclusionLevel.NOT_IN_NAV)
            )
            if path.suffix == ".md":
                unread.append(path)


def on_page_markdown(markdown: str, page: Page, config: MkDocsConfig, **_: object) -> str:
    """Point each link to where the site has its target. MkDocs reports those that lead nowhere."""
    docs = Path(config.docs_dir)
    uri = page.file.src_uri
    source = docs.parent / uri.removeprefix(f"{FOLDER}/") if page.file.generated_by else docs / uri

    def in_site(match: re.Match[str]) -> str:
        path = _linked(match, source, docs)
        return match[0] if path is None else posixpath.relpath(uri_of(path, docs), posixpath.dirname(uri) or ".")

    return re.sub(_CODE_OR_LINK, in_site, markdown)


def uri_of(path: Path, docs: Path) -> str:
    """Return the name under which MkDocs knows a file of the repository."""
    if path.is_relative_to(docs) and path.suffix != ".py" and not path.is_dir():
        return path.relative_to(docs).as_posix()
    suffix = "" if path.suffix == ".md" else ".md"
    return f"{FOLDER}/{path.relative_to(docs.parent).as_posix()}{suffix}"


def _linked(match: re.Match[str], page: Path, docs: Path) -> Path | None:
    """Return the target of a link, if the repository has it."""
    if not match["target"]:
        return None
    path = (page.parent / match["target"]).resolve()
    return path if docs.parent in path.parents and path.exists() else None


def _as_page(path: Path, root: Path) -> str:
    if path.is_dir():
        text = "\n".join(sorted(child.name for child in path.iterdir() if child.name != "__pycache__"))
    else:
        text = path.read_text(encoding="utf-8")
    if path.suffix == ".md":
        return text
    fence = "```" + max(re.findall("`+", text), key=len, default="")
    language = path.suffix.removeprefix(".") or "text"
    return f"{_NOT_SEARCHED}# `{path.relative_to(root)}`\n\n{fence}{language}\n{text.rstrip()}\n{fence}\n"
