"""The script that exchanges data and manifests, run by this machine's shell on a folder."""

from __future__ import annotations

import subprocess
from typing import TYPE_CHECKING

import pytest

from nornir_etcd.model.paths import REMOVED_INFIX, REPLACED_INFIX, RESTORED_INFIX
from nornir_etcd.util.shell_scripts import load_scripts, shell_call
from tests.unit.tools import need

if TYPE_CHECKING:
    from pathlib import Path


def run(root: Path, *words: str) -> None:
    values = {
        "member": f"{root}/member",
        "restored": RESTORED_INFIX,
        "replaced": REPLACED_INFIX,
        "removed": REMOVED_INFIX,
    }
    parts = ("ssh/failing.sh", "ssh/progress.sh", "ssh/rename.sh", "apply/data/restore.sh")
    functions = load_scripts(*parts, work="restore", stamp="20260102T030405Z", **values)
    script = f"{functions}\n{shell_call(*words)}"
    subprocess.run([need("sh", "dash"), "-c", script], check=True, capture_output=True, timeout=30)  # noqa: S603 - the script


@pytest.mark.parametrize("had_data", [True, False])
def test_a_member_only_starts_again_with_its_former_data(tmp_path: Path, had_data: bool) -> None:
    """Members that start empty with a manifest for a new cluster could elect one, and the data would be gone."""
    manifest = tmp_path / "etcd.yaml"
    kept = tmp_path / "etcd.yaml.stopped"
    kept.touch()
    for name in ("member.restored-1", *(["member"] if had_data else [])):
        (tmp_path / name / "wal").mkdir(parents=True)
    (tmp_path / "member.restored-1/new").touch()
    run(tmp_path, "exchange", "1")
    assert (tmp_path / "member/new").exists()
    run(tmp_path, "put_back", str(manifest), str(kept))
    assert not kept.exists()
    assert manifest.exists() == (tmp_path / "member/wal").exists() == had_data


def test_the_end_of_a_recovery_removes_its_recorded_revision(tmp_path: Path) -> None:
    (tmp_path / ".replay-1.revision").touch()
    run(tmp_path, "keep", f"{tmp_path}/etcd.yaml.stopped")
    assert list(tmp_path.iterdir()) == []
