"""`backup create` on lab hosts, while clients write."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pyrage
import pytest

import nornir_etcd
from nornir_etcd.backups.archive import fetch
from nornir_etcd.backups.catalogue import list_complete_backups, read_backup_manifest
from nornir_etcd.backups.folder import FolderStore
from tests.lab import leaks
from tests.lab.upgrades import writer
from tests.lab.workspace import MANIFEST, Workspace

if TYPE_CHECKING:
    from pathlib import Path

    from nornir_etcd.lab import Lab
    from nornir_etcd.report.events import Event

pytestmark = pytest.mark.lab


def test_an_encrypted_backup_has_what_a_new_machine_needs_and_changes_nothing(fresh_lab: Lab, tmp_path: Path) -> None:
    workspace = Workspace(fresh_lab, tmp_path / "workspace")
    key = pyrage.x25519.Identity.generate()
    identity = tmp_path / "identity"
    identity.touch(mode=0o600)
    identity.write_text(f"{key}\n", encoding="utf-8")
    workspace.inventory(data={"etcd_backup_recipients": [str(key.to_public())]})
    workspace.deployed()
    before = workspace.containers()
    with writer(workspace) as writing:
        run, arguments = leaks.watched(workspace, "backup", "create", "-v")
        writing.wait(5)
        verdict = writing.stop()
    assert (run.code, run.cluster["outcome"]) == (0, "changed"), run.out + run.err
    assert verdict.ok, (verdict.judgement, verdict.violations)
    assert workspace.containers() == before
    leaks.hold_nothing(workspace, run, arguments, leaks.keys(workspace.directory / "certs"))

    store = FolderStore(workspace.directory / "backups")
    (backup,) = list_complete_backups(store, "example")
    manifest = read_backup_manifest(store, backup)
    assert manifest.image.endswith(manifest.etcd_version + "-0")
    assert manifest.flags["name"] == manifest.member
    found = fetch(store, manifest, identity, tmp_path / "unpacked", lambda _: None)
    for node in before:
        assert found[f"hosts/{node}{MANIFEST}"].read_text() == fresh_lab.run(node, f"cat {MANIFEST}").stdout
    own = workspace.directory / "certs/example/ca-key.pem"
    assert found["controller/ca-key.pem"].read_bytes().split() == own.read_bytes().split()

    # The same cluster, as if another tool managed its files, and from a chosen member.
    again = workspace.run("backup", "create", "--set", "etcd_preset=kubeadm", "--hosts", "node-2")
    assert again.code == 0, again.out + again.err
    assert [step["host"] for step in again.steps("save-backup")] == ["node-2"]
    assert len(list_complete_backups(store, "example")) == 2


def test_a_saved_backup_counts_though_nothing_can_be_read_afterwards(
    fresh_lab: Lab, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    workspace = Workspace(fresh_lab, tmp_path / "workspace")
    workspace.inventory()
    workspace.deployed()
    monkeypatch.chdir(workspace.directory)

    def open_certificates_to_all(event: Event) -> None:
        if event.event == "wave-finished":
            (workspace.directory / "certs/example").chmod(0o777)

    report = nornir_etcd.backup(workspace.nornir(), events=open_certificates_to_all)
    assert report.exit_code == 0
    (saved,) = list_complete_backups(FolderStore(workspace.directory / "backups"), "example")
    assert report.clusters[0].backup.id == saved.id
    assert [note for note in report.clusters[0].notes if note.startswith("the cluster could not be read after")]
