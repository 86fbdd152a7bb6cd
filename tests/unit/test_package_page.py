"""The page that a package index shows: its links lead to the repository that the package was built from."""

from __future__ import annotations

import shutil
import sys
import tarfile
import zipfile
from email import message_from_string
from typing import TYPE_CHECKING

import pytest
from markdown_it import MarkdownIt

from hatch_build import PackagePage, web_page
from tests.unit.program import ROOT, run
from tests.unit.tools import need

if TYPE_CHECKING:
    from pathlib import Path

HOME = "https://git.example/ops/nornir-etcd"


@pytest.mark.parametrize(
    ("remote", "page"),
    [
        ("https://git.example/ops/nornir-etcd.git", HOME),
        ("https://git.example/ops/nornir-etcd/", HOME),
        ("https://git.example:8443/ops/nornir-etcd", "https://git.example:8443/ops/nornir-etcd"),
        ("https://me:pass@word@git.example/ops/nornir-etcd.git?token=secret", HOME),
        ("ssh://git@git.example:2222/ops/nornir-etcd.git", HOME),
        ("git@git.example:ops/nornir-etcd.git", HOME),
        ("git@git.example:/srv/nornir-etcd.git", ""),
        ("/srv/nornir-etcd.git", ""),
        ("../nornir-etcd", ""),
        ("file:///srv/nornir-etcd.git", ""),
        ("", ""),
    ],
)
def test_a_remote_has_a_web_page_without_credentials(remote: str, page: str) -> None:
    assert web_page(remote) == page


def test_without_git_there_are_no_urls_and_the_readme_is_as_it_is(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("PATH", str(tmp_path))
    metadata: dict[str, object] = {}
    PackagePage(str(ROOT), {}).update(metadata)
    text = (ROOT / "README.md").read_text(encoding="utf-8")
    assert metadata == {"urls": {}, "readme": {"content-type": "text/markdown", "text": text}}


def build(source: Path, target: str, built: Path) -> Path:
    """Build an sdist or a wheel and return its path."""
    done = run(sys.executable, "-m", "hatchling", "build", "-t", target, "-d", str(built), cwd=source)
    assert done.code == 0, done.err
    (made,) = built.iterdir()
    return made


def metadata_of(wheel: Path) -> str:
    with zipfile.ZipFile(wheel) as archive:
        (name,) = (name for name in archive.namelist() if name.endswith(".dist-info/METADATA"))
        return archive.read(name).decode()


@pytest.mark.costly
def test_links_are_absolute_in_a_wheel_from_the_clone_and_in_one_from_the_sdist(tmp_path: Path) -> None:
    clone = tmp_path / "clone"
    git = need("git", "git")
    shutil.copytree(ROOT, clone, ignore=shutil.ignore_patterns(".?*", "__pycache__", "demo", "tests"))
    for words in (
        ["init", "--quiet"],
        ["remote", "add", "origin", "https://me:secret@git.example/ops/nornir-etcd.git"],
    ):
        assert run(git, *words, cwd=clone).code == 0
    metadata = metadata_of(build(clone, "wheel", tmp_path / "wheel"))
    with tarfile.open(build(clone, "sdist", tmp_path / "sdist")) as archive:
        archive.extractall(tmp_path / "unpacked", filter="data")
    (unpacked,) = (tmp_path / "unpacked").iterdir()
    assert metadata_of(build(unpacked, "wheel", tmp_path / "again")) == metadata

    assert "secret" not in metadata
    page = message_from_string(metadata)
    assert page.get_all("Project-URL") == [
        f"Homepage, {HOME}",
        f"Documentation, {HOME}/blob/HEAD/docs/README.md",
        f"Changelog, {HOME}/blob/HEAD/CHANGELOG.md",
        f"Issues, {HOME}/issues",
        f"Source, {HOME}",
    ]
    words = [word for block in MarkdownIt().parse(str(page.get_payload())) for word in block.children or ()]
    assert [word.attrs["src"] for word in words if word.type == "image"] == [f"{HOME}/raw/HEAD/docs/report.svg"]
    links = [str(word.attrs["href"]) for word in words if word.type == "link_open"]
    assert f"{HOME}/blob/HEAD/docs/README.md#concepts" in links
    assert all(link.startswith("https://") for link in links)
