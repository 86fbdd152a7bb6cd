"""These helpers find what earlier releases stored, and copy their workspaces."""

from __future__ import annotations

import shutil
from pathlib import Path

from tests.unit.program import ROOT

RELEASES = sorted((ROOT / "tests" / "data" / "releases").iterdir())
PROMISED = ROOT / "tests" / "data" / "releases" / "097bdd66"
"""0.4.0: programs that follow its manual keep working."""


def copy_of(release: Path, folder: Path) -> Path:
    """Copy a release's workspace as its user had it. Keys, backups and snapshots are readable by their owner only."""
    shutil.copytree(release / "workspace", folder)
    secret = [folder / "backup.key", *(folder / name for name in ("backups", "certs", "kept"))]
    for root in filter(Path.exists, secret):
        for path in (root, *root.rglob("*")):
            path.chmod(0o700 if path.is_dir() else 0o600)
    return folder
