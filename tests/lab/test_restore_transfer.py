"""A restore reads its backup once, checks space first, resumes its uploads, and uses no damaged one."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest
from nornir import InitNornir

import nornir_etcd
from nornir_etcd.apply.data import restore_data
from nornir_etcd.backups.checksum import Checksum
from nornir_etcd.ssh.upload import UPLOAD_FOLDER
from tests.lab.databases import put_hex_dumps
from tests.lab.workspace import ETCDCTL, Workspace
from tests.mentions import Mentions

if TYPE_CHECKING:
    from pathlib import Path

    from nornir_etcd.lab import Lab

pytestmark = pytest.mark.lab

NODE = "node-1"


@pytest.fixture
def workspace(fresh_lab: Lab, tmp_path: Path) -> Workspace:
    """Three members with a backup of about 12 MB, and a later key."""
    made = Workspace(fresh_lab, tmp_path)
    made.inventory()
    made.deployed()
    put_hex_dumps(fresh_lab, 12)
    assert made.run("backup", "create").code == 0
    fresh_lab.run(NODE, f"{ETCDCTL} put later value")
    return made


def test_a_damaged_upload_stops_nothing_and_the_next_run_sends_only_to_that_host(
    workspace: Workspace, monkeypatch: pytest.MonkeyPatch
) -> None:
    lab = workspace.lab
    assert Mentions("MiB to send", "each of 3 hosts") in workspace.run("restore", "--dry-run").cluster["notes"]
    upload = restore_data.upload
    update = Checksum.update
    hashed = []
    sizes = set()

    def upload_and_damage(*arguments: object, **options: object) -> str:
        host, _, source = arguments
        path = upload(*arguments, **options)
        sizes.add(source.size)
        if host.name == NODE:
            lab.run(NODE, f"printf damaged | dd of={path} bs=1 seek={source.size // 2} conv=notrunc")
        return path

    monkeypatch.setattr(restore_data, "upload", upload_and_damage)
    monkeypatch.setattr(Checksum, "update", lambda self, data: (hashed.append(len(data)), update(self, data)))
    monkeypatch.chdir(workspace.directory)
    (cluster,) = nornir_etcd.restore(InitNornir("config.yaml", logging={"enabled": False}), confirm="example").clusters
    (failed,) = (step for step in cluster.plan if step.status == "failed")
    assert failed.id == f"{NODE}/restore-data"
    assert failed.error == Mentions("wrong SHA-256", "run again")
    assert {step.action for step in cluster.plan if step.started_at} == {"fetch-backup", "restore-data"}
    assert lab.run(NODE, f"{ETCDCTL} get later").stdout
    (archive,) = workspace.directory.glob("backups/example/*.tar.zst")
    assert sum(hashed) == pytest.approx(sizes.pop() + archive.stat().st_size, rel=0.02), "each is hashed once"

    assert Mentions("MiB to send", f"to {NODE}") in workspace.run("restore", "--dry-run").cluster["notes"]
    run = workspace.run("restore", "--confirm=example")
    assert run.code == 0, run.out
    assert not lab.run(NODE, f"{ETCDCTL} get later").stdout
    assert all(lab.run(node.name, f"ls {UPLOAD_FOLDER}", check=False).returncode for node in lab.nodes)


def test_a_host_without_room_for_the_snapshot_is_refused_before_the_question(workspace: Workspace) -> None:
    workspace.lab.run(NODE, f"mkdir -p {UPLOAD_FOLDER} && mount -t tmpfs -o size=2m small {UPLOAD_FOLDER}")
    try:
        run = workspace.run("restore")
    finally:
        workspace.lab.run(NODE, f"umount {UPLOAD_FOLDER} && rmdir {UPLOAD_FOLDER}")
    assert [refusal["code"] for refusal in run.cluster["refused"]] == ["restore.space"]
    assert run.cluster["refusals"] == [Mentions(NODE, UPLOAD_FOLDER, "2.0 MiB free")]
