"""A backup's report says if removing the older backups has freed no space."""

from pathlib import Path

import pytest

from nornir_etcd.backups.folder import FolderStore
from tests.unit.simulation.harness import Harness

pytestmark = pytest.mark.costly


def test_the_note_on_versions_appears_only_in_a_run_that_removes_a_backup(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(FolderStore, "space_note", lambda *_: "freed no space")
    keep = [f"--set=etcd_backup_keep_{period}=0" for period in ("hourly", "daily", "weekly")]
    with Harness(tmp_path, size=1) as harness:
        harness.cli("deploy")
        runs = [harness.cli("backup", "create", "--set=etcd_backup_keep_last=1", *keep) for _ in range(2)]
    assert [run.stdout.count("freed no space") for run in runs] == [0, 1]
