"""Recognises folders on the workspace's own disk. Unlike a network drive, they respond if the workspace does."""

import os
from contextlib import suppress
from pathlib import Path


def is_in_workspace(folder: Path, root: Path) -> bool:
    """Return whether a folder is below the workspace `root`, with no mount point or symlink on the way to it."""
    mounts = ""
    with suppress(OSError):  # macOS has no list of mounts
        mounts = Path("/proc/self/mountinfo").read_text(encoding="utf-8", errors="surrogateescape")
    mounts = mounts.replace("\\040", " ")  # proc_pid_mountinfo(5)
    inside = [path for path in (folder, *folder.parents) if path != root and path.is_relative_to(root)]
    return bool(inside) and not any(f" {path} " in mounts or path.is_symlink() for path in reversed(inside))


def is_local(folder: Path, root: Path) -> bool:
    """Return whether a folder and its files are certainly on the workspace's disk. The folder need not exist."""
    if ".." in folder.parts or not Path("/proc/self/mountinfo").exists():
        return False
    try:
        if not is_in_workspace(folder, root):
            return False
        with os.scandir(folder) as entries:
            return not any(entry.is_symlink() for entry in entries)
    except OSError as error:
        return isinstance(error, FileNotFoundError)
