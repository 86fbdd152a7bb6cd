"""Git repositories from which tests build the package."""

from __future__ import annotations

import subprocess
from typing import TYPE_CHECKING

from tests.unit.program import ROOT
from tests.unit.tools import need

if TYPE_CHECKING:
    from pathlib import Path

ME = ("-c", "user.name=test", "-c", "user.email=test@example.com", "-c", "commit.gpgsign=false")


def git(folder: Path, *words: str, umask: int = 0o022) -> str:
    """Run git in a folder, and return what it printed."""
    done = subprocess.run(  # noqa: S603 - arguments of the test's own
        [need("git", "git"), *ME, *words],
        cwd=folder,
        umask=umask,
        timeout=120,
        capture_output=True,
        text=True,
        check=False,
    )
    assert done.returncode == 0, f"{words}\n{done.stderr}"
    return done.stdout.strip()


def publish(folder: Path, *, with_history: bool = False) -> str:
    """Create a bare repository with the sources as they are now, and return its URL.

    It has two commits. With this project's history before them, its version is above that of every earlier build.
    """
    if with_history:
        git(folder, "clone", "--quiet", "--bare", str(ROOT), ".")
    else:
        git(folder, "init", "--quiet", "--bare")
    sources = (f"--git-dir={folder}", f"--work-tree={ROOT}")
    git(ROOT, *sources, "commit", "--quiet", "--allow-empty", "--message", "the start")
    git(ROOT, *sources, "add", "--all")
    git(ROOT, *sources, "commit", "--quiet", "--message", "the sources")
    return folder.as_uri()
