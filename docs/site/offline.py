"""MkDocs hook: makes the search work from a folder, and fails the build if a page loads anything from elsewhere.

On file://, a browser neither fetches JSON nor starts a worker from a file. Both are given to it in scripts instead.
Material's own plugin `offline` loads its replacement for workers from a CDN.
"""

import json
import re
from html.parser import HTMLParser
from pathlib import Path

from mkdocs.config.defaults import MkDocsConfig
from mkdocs.exceptions import PluginError

_WORKER = "search/worker.js"
_START_FROM_TEXT = """\
if (location.protocol === "file:") {
  const script = URL.createObjectURL(new Blob([%s], {type: "text/javascript"}));
  window.Worker = class extends Worker { constructor() { super(script); } };
}
"""
"""The search is the theme's only worker."""
_ELSEWHERE = r"(?:https?:)?//[^\s\"'),]+"


def on_config(config: MkDocsConfig) -> None:
    """Load the worker before the theme's script, and leave out the files that only a web server uses."""
    config.extra["polyfills"] = [_WORKER]
    config.theme.static_templates.clear()


def on_post_build(config: MkDocsConfig) -> None:
    """Write the scripts for the search, and check the site.

    Raises:
        PluginError: with each page or style sheet that loads something from elsewhere.
    """
    site = Path(config.site_dir)
    index = (site / "search/search_index.json").read_text(encoding="utf-8")
    (site / "search/search_index.js").write_text(f"var __index = {index}", encoding="utf-8")  # the theme's name
    (worker,) = site.glob("assets/javascripts/workers/search.*.min.js")
    (site / _WORKER).write_text(_START_FROM_TEXT % json.dumps(worker.read_text(encoding="utf-8")), encoding="utf-8")
    problems = [
        f"{path.relative_to(site)} loads {url}, but the manual must work without a network"
        for path in sorted(site.rglob("*"))
        if path.suffix in {".html", ".svg", ".css"}
        for url in loaded_from_elsewhere(path.read_text(encoding="utf-8"), path.suffix)
    ]
    if problems:
        raise PluginError("\n".join(problems))


def loaded_from_elsewhere(text: str, suffix: str) -> list[str]:
    """Return the URLs that a browser would load with a file. A link is only loaded if the reader follows it."""
    if suffix == ".css":
        return re.findall(rf"(?:url\(|@import)\s*[\"']?({_ELSEWHERE})", text)
    parser = _Resources()
    parser.feed(text)
    return parser.urls


class _Resources(HTMLParser):
    """Collects the URLs in attributes and in styles."""

    def __init__(self) -> None:
        super().__init__()
        self.urls: list[str] = []

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        for name, value in attrs:
            if name == "style":
                self.urls += loaded_from_elsewhere(value or "", ".css")
            elif tag != "a" and name in {"src", "srcset", "href", "xlink:href", "data", "poster"}:
                self.urls += re.findall(rf"(?:^|[\s,])({_ELSEWHERE})", value or "")

    def handle_data(self, data: str) -> None:
        if self.cdata_elem == "style":
            self.urls += loaded_from_elsewhere(data, ".css")
