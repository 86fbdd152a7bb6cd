"""The commands that read a database agree with etcd after each command that rewrites it."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING

import pytest

from nornir_etcd.observe.disks import read_wal_folder
from tests.contract.releases import newer_patch, older_minor
from tests.lab.databases import SMALL, fragment
from tests.lab.workspace import ETCDCTL, MANIFEST, Workspace

if TYPE_CHECKING:
    from pathlib import Path

    from nornir_etcd.lab import Lab
    from tests.lab.workspace import Run

pytestmark = pytest.mark.lab

NODES = ("node-1", "node-2", "node-3")
CONFIRM = ("--confirm", "example")
SECRETS = "/registry/secrets/shop/"


def succeed(workspace: Workspace, *words: str) -> Run:
    run = workspace.run(*words, timeout=400)
    assert run.code == 0, run.out + run.err
    return run


def assert_readers_agree(workspace: Workspace, stage: str) -> None:
    """Write one more Secret, and save a backup. Then compare what the commands find with the answers of etcdctl."""
    lab = workspace.lab
    lab.run(NODES[0], f"{ETCDCTL} put {SECRETS}{stage} k8s:enc:aescbc:v1:first:content")
    answer = json.loads(lab.run(NODES[0], f"{ETCDCTL} get '' --prefix --keys-only -w json").stdout)
    secrets = len(lab.run(NODES[0], f"{ETCDCTL} get {SECRETS} --prefix --keys-only").stdout.split())
    backup = succeed(workspace, "backup", "create").cluster["backup"]["id"]
    live = succeed(workspace, "usage").cluster["usage"]
    saved = succeed(workspace, "usage", "--from", backup).cluster["usage"]
    for usage in (live, saved):
        assert (usage["revision"], usage["total"]["key_count"]) == (answer["header"]["revision"], answer["count"])
        assert [row["count"] for row in usage["encryption"]] == [secrets]
    assert saved["compact_revision"] == live["compact_revision"]
    assert f"for secrets ({secrets})" in workspace.run("restore", "--dry-run").out
    rehearsed = workspace.finish(workspace.start("backup", "check", "--rehearse"))
    assert rehearsed.code == 0, rehearsed.out + rehearsed.err
    files = [workspace.directory / f"backups/example/{backup}.{suffix}" for suffix in ("json", "proof")]
    manifest, proof = (json.loads(path.read_text()) for path in files)
    assert [row["count"] for row in proof["encryption"]] == [secrets]
    assert manifest["line"]["breaks"] == []
    members = json.loads(lab.run(NODES[0], f"{ETCDCTL} member list -w json").stdout)["members"]
    with workspace.nornir() as nr:
        for host in nr.inventory.hosts.values():
            disk = read_wal_folder(host, nr.config, "/var/lib/etcd/member/wal", 30)
            assert not disk.log.damage
            assert {member.id for member in disk.members} == {member["ID"] for member in members}


def stop_all(workspace: Workspace) -> None:
    for node in NODES:
        workspace.lab.run(node, f"mv {MANIFEST} /root/stopped.yaml")
    for node in NODES:
        workspace.await_stop(node)


def recover(workspace: Workspace) -> None:
    """Lose two of three disks, and recover. While all have their data, that must be refused."""
    stop_all(workspace)
    assert "a quorum still has its data" in workspace.run("recover", "--dry-run").out
    for node in NODES[1:]:
        workspace.lab.run(node, "find /var/lib/etcd -mindepth 1 -delete")
    for node in NODES:
        workspace.lab.run(node, f"mv /root/stopped.yaml {MANIFEST}")
    succeed(workspace, "recover", *CONFIRM)


@pytest.mark.parametrize("is_bumped", [True, False], ids=["with a bump", "with former members"])
def test_readers_agree_after_restore_recover_upgrade_and_maintain(
    fresh_lab: Lab, tmp_path: Path, *, is_bumped: bool
) -> None:
    workspace = Workspace(fresh_lab, tmp_path)
    workspace.inventory(data={} if is_bumped else {"etcd_version": older_minor()})
    workspace.deployed()
    fresh_lab.run(NODES[0], f"{ETCDCTL} put /first value")
    succeed(workspace, "backup", "create")
    for stage in ("restored", "restored-twice"):
        succeed(workspace, "restore", *CONFIRM)
        assert_readers_agree(workspace, stage)
    recover(workspace)
    assert_readers_agree(workspace, "recovered")
    workspace.inventory(data={"etcd_version": newer_patch()})
    succeed(workspace, "upgrade")
    assert_readers_agree(workspace, "upgraded")
    fragment(fresh_lab)
    thresholds = [f"--set={name}={value}" for name, value in SMALL.items()]
    assert succeed(workspace, "maintain", *thresholds).steps("defragment")
    assert_readers_agree(workspace, "defragmented")
