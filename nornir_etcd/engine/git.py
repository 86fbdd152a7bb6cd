"""Asks Git which commit a folder has, whether that includes the commit of an earlier run, and what it ignores."""

import os
import re
import subprocess
from collections.abc import Collection
from pathlib import Path
from typing import Literal

_TIMEOUT_SECONDS = 10
_REPORT_SUFFIXES = (".json", ".jsonl", ".md", ".html", ".xml", ".prom")

Inclusion = Literal["included", "unmerged", "missing"]
"""Whether a checkout has the changes of a commit. An unmerged commit is in the repository, but not in the checkout."""


def _git(folder: Path, *arguments: str, stdin: str = "") -> str | None:
    """Return what Git prints; None if it fails. A partial clone would fetch a missing commit, which is forbidden."""
    command = ["git", "--no-optional-locks", "-c", "log.showSignature=false", *arguments]
    variables = os.environ | {"GIT_NO_LAZY_FETCH": "1", "GIT_ALLOW_PROTOCOL": "none"}
    try:
        result = subprocess.run(  # noqa: S603 - fixed words, paths after `--`, and IDs that are checked
            command,
            cwd=folder,
            env=variables,
            input=os.fsencode(stdin),
            capture_output=True,
            timeout=_TIMEOUT_SECONDS,
            check=True,
        )
    except OSError, subprocess.SubprocessError:
        return None
    return os.fsdecode(result.stdout)


def repository_of(folder: Path) -> Path | None:
    """Return the top of the checkout that has an absolute path, or None. This spares most runs a start of Git."""
    return next((top for top in (folder, *folder.parents) if os.path.lexists(top / ".git")), None)


def ignored_paths(top: Path, paths: Collection[Path]) -> set[Path]:
    """Return the absolute paths that a rule of a checkout ignores, even if they are tracked or do not exist."""
    if not paths or repository_of(top) is None:
        return set()
    printed = _git(top, "check-ignore", "--no-index", "--stdin", "-z", stdin="".join(f"{path}\0" for path in paths))
    return {Path(name) for name in (printed or "").split("\0")[:-1]}


def visible_files(top: Path, paths: Collection[Path]) -> dict[Path, bool]:
    """Return the files at or below these paths that a checkout tracks (True), or that `git add` would add (False).

    Files that git-crypt encrypts are skipped.
    """
    names = [f":(literal){path.relative_to(top)}" for path in paths]
    options = ("-z", "-t", "--cached", "--others", "--exclude-standard")
    printed = _git(top, "ls-files", *options, "--", *names, ":(exclude,attr:filter=git-crypt)") or ""
    return {top / entry[2:]: not entry.startswith("?") for entry in printed.split("\0")[:-1]}


def commit_of(folder: Path) -> tuple[str, bool | None]:
    """Return a folder's commit, and whether its files differ from it. Without Git or a commit, return ("", None).

    New files count as a difference, except those that may be reports or saved plans. A .gitignore does not count,
    because a run may have added a rule to it.
    """
    status = _git(folder, "status", "--porcelain=v2", "--branch", "--untracked-files=all", "-z", ".") or ""
    first, *entries = status.split("\0")[:-1] or [""]
    commit = first.removeprefix("# branch.oid ")
    files = [
        entry for entry in entries if not entry.startswith("# ") and not entry.endswith((" .gitignore", "/.gitignore"))
    ]
    is_dirty = any(not (entry.startswith("? ") and entry.endswith(_REPORT_SUFFIXES)) for entry in files)
    return (commit, is_dirty) if is_commit_id(commit) else ("", None)


def is_commit_id(text: str) -> bool:
    """Whether a text is the full ID of a commit. Git would take anything else as an option or as a name."""
    return bool(re.fullmatch("[0-9a-f]{40}|[0-9a-f]{64}", text))


def commit_time(folder: Path, commit: str) -> int:
    """Return when a commit was made, in seconds since the epoch; 0 if the repository lacks it."""
    printed = is_commit_id(commit) and _git(folder, "log", "-1", "--format=%ct", f"{commit}^{{commit}}", "--")
    return int(printed) if printed and printed.strip().isdecimal() else 0


def inclusion_of(folder: Path, commit: str, made_at: float) -> Inclusion:
    """Return whether a folder's checkout has the changes of a commit.

    Args:
        folder: a folder in a repository.
        commit: the commit's ID, which may come from a host.
        made_at: when it was made, in seconds since the epoch; a later time if that is not known.
    """
    is_known = bool(commit_time(folder, commit))
    # This lists what the commit has and the checkout lacks. A commit that was rebased or picked counts as present.
    missing = ("rev-list", "--cherry-pick", "--right-only", "--no-merges", "--max-count=1", f"HEAD...{commit}", "--")
    if is_known and (_git(folder, *missing) == "" or _was_rewritten(folder, commit)):
        return "included"
    if made_at < _shallow_since(folder):
        return "included"
    return "unmerged" if is_known else "missing"


def _was_rewritten(folder: Path, commit: str) -> bool:
    """Whether this checkout had the commit, and has replaced it with a newer one by an amendment or a squash."""
    if commit not in (_git(folder, "log", "--walk-reflogs", "--format=%H", "HEAD", "--") or "").split():
        return False
    on_branches = _git(folder, "for-each-ref", "--count=1", f"--contains={commit}", "refs/heads", "refs/remotes")
    # This is the time of the newest commit that the checkout has in its place.
    replaced_at = (_git(folder, "log", "-1", "--format=%ct", f"{commit}..HEAD", "--") or "").strip()
    return on_branches == "" and replaced_at.isdecimal() and int(replaced_at) >= commit_time(folder, commit)


def _shallow_since(folder: Path) -> int:
    """Return the time at which the history of a shallow clone is cut off; 0 for a complete clone.

    CI usually clones only the newest commit. It cannot see the older ones, so they count as its ancestors.
    """
    if _git(folder, "rev-parse", "--is-shallow-repository") != "true\n":
        return 0
    times = (_git(folder, "log", "--max-parents=0", "--format=%ct", "HEAD", "--") or "").split()
    return max((int(time) for time in times if time.isdecimal()), default=0)
