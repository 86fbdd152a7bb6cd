"""The script that exchanges data and manifests, run by this machine's shell on a folder."""

from __future__ import annotations

import os
import subprocess
from typing import TYPE_CHECKING

import pytest

from nornir_etcd.apply.members.clear import UNUSED_SCRIPTS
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
    parts = ("ssh/failing.sh", "ssh/progress.sh", "ssh/rename.sh", *UNUSED_SCRIPTS, "apply/data/restore.sh")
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
    run(tmp_path, "return_data")
    run(tmp_path, "put_back", str(manifest), str(kept))
    assert not kept.exists()
    assert manifest.exists() == (tmp_path / "member/wal").exists() == had_data


def test_the_end_of_a_recovery_removes_its_recorded_revision(tmp_path: Path) -> None:
    (tmp_path / ".replay-1.revision").touch()
    run(tmp_path, "keep", f"{tmp_path}/etcd.yaml.stopped")
    assert list(tmp_path.iterdir()) == []


def swappable(root: Path) -> None:
    for name in ("member", "member.restored-1"):
        (root / name / "wal").mkdir(parents=True)
        (root / name / "snap").mkdir()
        (root / name / "snap/db").write_text(name)
        (root / name / "wal/0.wal").write_text(name)


@pytest.mark.costly  # The script waits for the file to be closed.
@pytest.mark.parametrize("file", ["snap/db", "wal/0.wal"])
@pytest.mark.parametrize("words", [("exchange", "1"), ("return_data",)])
def test_data_is_not_renamed_while_any_process_has_it_open(tmp_path: Path, file: str, words: tuple[str, ...]) -> None:
    swappable(tmp_path)
    if words == ("return_data",):
        run(tmp_path, "exchange", "1")
    before = sorted(tmp_path.iterdir())
    with (tmp_path / "member" / file).open(), pytest.raises(subprocess.CalledProcessError) as failed:
        run(tmp_path, *words)
    assert f"process {os.getpid()} " in failed.value.stderr.decode()
    assert sorted(tmp_path.iterdir()) == before


def test_data_is_not_renamed_while_a_definition_could_start_etcd_on_it(tmp_path: Path) -> None:
    swappable(tmp_path)
    unit = tmp_path / "etcd.service"
    unit.touch()
    with pytest.raises(subprocess.CalledProcessError) as failed:
        run(tmp_path, "exchange", "1", f"{tmp_path}/etcd.yaml", str(unit))
    assert str(unit) in failed.value.stderr.decode()
    assert (tmp_path / "member/snap/db").read_text() == "member"


def test_the_database_of_another_cluster_on_the_host_does_not_matter(tmp_path: Path) -> None:
    swappable(tmp_path)
    swappable(tmp_path / "events")
    with (tmp_path / "events/member/snap/db").open():
        run(tmp_path, "exchange", "1")
    assert (tmp_path / "member/snap/db").read_text() == "member.restored-1"
