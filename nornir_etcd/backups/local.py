"""Recognises a folder on the workspace's own disk. It answers if the workspace does, which a network drive may not."""

import os
from contextlib import suppress
from pathlib import Path


def in_workspace(folder: Path, root: Path) -> bool:
    """Return whether a folder is in the workspace itself, and not on a drive, which might not answer."""
    mounts = ""
    with suppress(OSError):  # macOS has no list of mounts
        mounts = Path("/proc/self/mountinfo").read_text(encoding="utf-8", errors="surrogateescape")
    mounts = mounts.replace("\\040", " ")  # proc_pid_mountinfo(5)
    inside = [path for path in (folder, *folder.parents) if path != root and path.is_relative_to(root)]
    return bool(inside) and not any(f" {path} " in mounts or path.is_symlink() for path in reversed(inside))


def is_local(folder: Path, root: Path) -> bool:
    """Return whether a folder and its files are surely on the disk of the workspace. It need not exist."""
    if ".." in folder.parts or not Path("/proc/self/mountinfo").exists():
        return False
    try:
        if not in_workspace(folder, root):
            return False
        with os.scandir(folder) as entries:
            return not any(entry.is_symlink() for entry in entries)
    except OSError as error:
        return isinstance(error, FileNotFoundError)
