"""These helpers list the contents of a folder, so that a test can compare them."""

from __future__ import annotations

import stat
from pathlib import Path


def mode(path: Path) -> int:
    return stat.S_IMODE(path.stat().st_mode)


def everything(root: Path) -> dict[str, object]:
    """All that is under a folder: kind, mode, content or target."""
    found: dict[str, object] = {}
    for path in sorted(root.rglob("*")):
        name = str(path.relative_to(root))
        if path.is_symlink():
            found[name] = str(path.readlink())
        elif path.is_dir():
            found[name] = mode(path)
        else:
            found[name] = (mode(path), path.read_bytes())
    return found


def files_of(directory: Path) -> dict[str, bytes]:
    """Every file of a directory, by its path in it."""
    found = (path for path in directory.rglob("*") if path.is_file())
    return {str(path.relative_to(directory)): path.read_bytes() for path in found}
