"""Asks Git which commit a folder has."""

import subprocess
from pathlib import Path

_TIMEOUT_SECONDS = 10
_REPORT_SUFFIXES = (".json", ".jsonl", ".md", ".html", ".xml", ".prom")


def commit_of(folder: Path) -> tuple[str, bool | None]:
    """Return a folder's commit, and whether its files differ from it. Without Git or a commit, return ("", None).

    New files count as a difference, except those that may be reports or saved plans.
    """
    command = ["git", "--no-optional-locks", "status", "--porcelain=v2", "--branch", "--untracked-files=all", "-z", "."]
    try:
        result = subprocess.run(command, cwd=folder, capture_output=True, timeout=_TIMEOUT_SECONDS, check=True)  # noqa: S603 - fixed words
    except OSError, subprocess.SubprocessError:
        return "", None
    first, *entries = result.stdout.decode(errors="replace").split("\0")[:-1] or [""]
    commit = first.removeprefix("# branch.oid ")
    files = [entry for entry in entries if not entry.startswith("# ")]
    is_dirty = any(not (entry.startswith("? ") and entry.endswith(_REPORT_SUFFIXES)) for entry in files)
    return (commit, is_dirty) if commit.isalnum() else ("", None)
