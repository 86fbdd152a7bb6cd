"""The hooks that build the manual: its navigation, its links out of docs/, and that it needs no network."""

import shutil
from pathlib import Path

import markdown
import pytest
from mkdocs.commands.build import build
from mkdocs.config import load_config
from mkdocs.exceptions import Abort

from docs.site.github import anchors, on_page_content, with_wide_lists
from docs.site.offline import loaded_from_elsewhere
from tests.unit.program import ROOT

FRONT_PAGE = """\
# Manual

## Start

- [`patch` hosts](how-to/patch.md): see also [Unlisted](../README.md)
- [Security](../SECURITY.md)
"""
FILES = {
    "docs/README.md": FRONT_PAGE,
    "docs/picture.py": "",
    "docs/how-to/patch.md": "# Patch\n\n## 备份\n\n[Source](../../runbooks/patch.py), `[a](../../README.md)`\n",
    "SECURITY.md": "# Security\n\n[Back](docs/how-to/patch.md#备份)\n",
    "README.md": "# Read me\n\n[Runbooks](runbooks/)\n",
    "runbooks/patch.py": '"""\n```\n[a](nowhere.md)\n```\n"""\n',
}


def built(root: Path, files: dict[str, str]) -> Path:
    """Build a small manual with the project's configuration, and return the site's folder."""
    shutil.copy(ROOT / "mkdocs.yml", root)
    shutil.copytree(ROOT / "docs/site", root / "docs/site")
    for name, text in files.items():
        (root / name).parent.mkdir(exist_ok=True)
        (root / name).write_text(text, encoding="utf-8")
    build(load_config(str(root / "mkdocs.yml")))
    return root / "site"


@pytest.mark.costly
def test_links_lead_to_pages_and_sources_outside_the_manual(tmp_path: Path) -> None:
    site = built(tmp_path, FILES)
    page = (site / "how-to/patch.html").read_text(encoding="utf-8")
    assert '<a href="../repository/runbooks/patch.py.html">Source</a>, <code>[a](../../README.md)</code>' in page
    assert '<a href="../how-to/patch.html#备份">' in (site / "repository/SECURITY.html").read_text(encoding="utf-8")
    assert "nowhere.md" in (site / "repository/runbooks/patch.py.html").read_text(encoding="utf-8")
    assert "patch.py" in (site / "repository/runbooks.html").read_text(encoding="utf-8")
    assert list(site.rglob("*.py")) == []


@pytest.mark.costly
def test_the_build_fails_for_an_unlisted_page_and_for_broken_links(
    tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    page = "# Lost\n\n[a](../gone.py) [b](../SECURITY.md#gone)\n"
    with pytest.raises(Abort, match="3 warnings"):
        built(tmp_path, FILES | {"docs/lost.md": page})
    assert [text for text in ("- lost.md", "'../gone.py'", "'#gone'") if text not in caplog.text] == []


@pytest.mark.costly
def test_the_build_fails_for_a_picture_from_elsewhere(tmp_path: Path, caplog: pytest.LogCaptureFixture) -> None:
    with pytest.raises(Abort):
        built(tmp_path, FILES | {"README.md": "![badge](https://ci.example/badge.svg)"})
    assert "repository/index.html loads https://ci.example/badge.svg" in caplog.text


@pytest.mark.parametrize(
    ("text", "suffix", "urls"),
    [
        ('<script src="https://cdn.example/a.js"></script>', ".html", ["https://cdn.example/a.js"]),
        ('<link rel="preconnect" href="//fonts.example">', ".html", ["//fonts.example"]),
        ('<img srcset="a.png 1x, http://cdn.example/b.png 2x">', ".html", ["http://cdn.example/b.png"]),
        ('<style>@font-face { src: url("https://cdn.example/a") }</style>', ".svg", ["https://cdn.example/a"]),
        ("@import 'https://cdn.example/a.css';", ".css", ["https://cdn.example/a.css"]),
        ('<a href="https://etcd.io"><img src="../a.svg"></a><code>url(https://etcd.io)</code>', ".html", []),
    ],
)
def test_only_what_a_browser_loads_by_itself_counts(text: str, suffix: str, urls: list[str]) -> None:
    assert loaded_from_elsewhere(text, suffix) == urls


def test_anchors_are_those_of_github() -> None:
    headings = ["member.db.size", "etcd_name", "--hosts, or a file?", "创建 etcd 集群（可选）", "New", "New", "New"]  # noqa: RUF001 - Chinese
    expected = ["memberdbsize", "etcd_name", "--hosts-or-a-file", "创建-etcd-集群可选", "new", "new-1", "new-2"]
    anchor = anchors()
    assert [anchor(heading, "-") for heading in headings] == expected


def test_lists_are_nested_as_on_github() -> None:
    page = "Steps:\n1. One\n   - a\n   - b\n2. Two\n\n   More.\n3. Three\n"
    html = markdown.markdown(with_wide_lists(page), extensions=["sane_lists"]).replace("\n", "")
    items = "<li>One<ul><li>a</li><li>b</li></ul></li><li><p>Two</p><p>More.</p></li><li><p>Three</p></li>"
    assert html == f"<p>Steps:</p><ol>{items}</ol>"


def test_a_bar_in_a_table_loses_its_backslash() -> None:
    assert on_page_content(r"<table><code>a \| b</code></table>\|") == r"<table><code>a | b</code></table>\|"
