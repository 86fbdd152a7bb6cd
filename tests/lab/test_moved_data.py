"""Data that was moved to another disk by changing only the Pod's `hostPath` is found by every command."""

from __future__ import annotations

import posixpath
import re
from typing import TYPE_CHECKING

import pytest
import yaml

from nornir_etcd.lab.clusters import DEFAULT_VERSION, KINDS, build
from tests.contract.releases import newer_patch, programs
from tests.lab.adoption import adopt, wrong
from tests.lab.deployments import deploy_as
from tests.lab.in_place import vary
from tests.lab.membership import await_no_leader
from tests.lab.workspace import MANIFEST, Workspace
from tests.mentions import Mentions

if TYPE_CHECKING:
    from pathlib import Path

    from nornir_etcd.lab import Lab
    from tests.lab.workspace import Run

pytestmark = pytest.mark.lab

ETCDCTL = KINDS["kubeadm"].client("node-1").etcdctl
FOLDERS = {"node-1": "/data/etcd", "node-2": "/data/etcd", "node-3": "/data/ssd/etcd"}
LINKED = "node-3"
"""The host on which this folder is a symbolic link."""
STALE = "/var/lib/etcd"
"""The data from before the move, which the operators have left there."""


def move(workspace: Workspace, node: str, folder: str) -> None:
    """Move a member's data as operators do: stop it, copy the data, change the volume, and start it."""
    lab = workspace.lab
    lab.run(node, f"mv {MANIFEST} /root/")
    workspace.await_stop(node)
    edit = rf"s|^\( *\)path: {STALE}$|\1path: {folder}|"
    if node == LINKED:
        lab.run(node, f"mkdir -p /data/disk {posixpath.dirname(folder)} && ln -s /data/disk {folder}")
    lab.run(node, f"mkdir -p {folder} && cp -a {STALE}/. {folder}/ && sed -i '{edit}' /root/etcd.yaml")
    lab.run(node, f"mv /root/etcd.yaml {MANIFEST} && until {ETCDCTL} endpoint health; do sleep 0.2; done", timeout=60)


def stale(workspace: Workspace) -> dict[str, str]:
    """What the hosts have at the former place."""
    found = f"find {STALE} -printf '%p %T@\\n' | sort"
    return {node: workspace.lab.run(node, found).stdout for node in FOLDERS}


def done(run: Run) -> Run:
    assert run.code == 0, run.out + run.err
    return run


def moved_and_adopted(lab: Lab, directory: Path) -> Workspace:
    """Build a cluster as kubeadm does, move its data, and adopt it."""
    build(lab, "kubeadm")
    made = Workspace(lab, directory / "etcd")
    for node, folder in FOLDERS.items():
        move(made, node, folder)
    done(adopt(lab, directory))
    return made


@pytest.fixture
def workspace(fresh_lab: Lab, tmp_path: Path) -> Workspace:
    """A cluster of kubeadm's whose data is on other disks."""
    return moved_and_adopted(fresh_lab, tmp_path)


def test_data_on_another_disk_is_backed_up_restored_and_repaired(workspace: Workspace) -> None:
    lab = workspace.lab
    hosts = yaml.safe_load((workspace.directory / "inventory/hosts.yaml").read_text())
    assert {name: host["data"]["etcd_data_dir"] for name, host in hosts.items()} == FOLDERS
    before = stale(workspace)
    assert wrong(workspace.verify()) == set()
    assert workspace.deploy("--dry-run").cluster["plan"] == []
    lab.run("node-1", f"{ETCDCTL} put old 1")
    done(workspace.run("backup", "create"))
    lab.run("node-1", f"{ETCDCTL} put new 1")
    done(workspace.run("restore", "--confirm", "etcd"))
    assert lab.run("node-1", f"{ETCDCTL} get --prefix '' --keys-only").stdout.split() == ["old"]
    done(workspace.run("certs", "renew"))
    done(workspace.run("upgrade", "--to", newer_patch()))

    lab.run("node-3", f"mv {MANIFEST} /root/ && rm -rf {FOLDERS['node-3']}/member")
    workspace.await_stop("node-3")
    lab.run("node-3", f"mv /root/etcd.yaml {MANIFEST}")
    done(workspace.run("members", "apply", "--yes", "--accept-no-margin"))
    assert len(re.findall("started", lab.run("node-1", f"{ETCDCTL} member list").stdout)) == len(FOLDERS)

    assert workspace.deploy("--dry-run").cluster["plan"] == []
    assert stale(workspace) == before


def test_a_lost_quorum_is_rebuilt_from_the_data_that_was_in_use(workspace: Workspace) -> None:
    lab = workspace.lab
    before = stale(workspace)
    lab.run("node-1", f"{ETCDCTL} put last 1")
    for node in ("node-2", "node-3"):
        lab.run(node, f"rm {MANIFEST} && pkill -KILL -x etcd; rm -rf {FOLDERS[node]}")
    await_no_leader(lab, "node-1", ETCDCTL)
    done(workspace.run("recover", "--confirm", "etcd", "--write-again"))
    assert lab.run("node-1", f"{ETCDCTL} get --prefix '' --keys-only").stdout.split() == ["last"]
    assert workspace.deploy("--dry-run").cluster["plan"] == []
    assert stale(workspace) == before
    for node, folder in FOLDERS.items():
        lab.run(node, f"test -d {folder}/member/wal")


def test_data_that_was_moved_after_adopt_is_not_looked_for_at_its_former_path(workspace: Workspace) -> None:
    assert not list(workspace.directory.glob("backups/*/*")), "`restore` must name the path even without a backup"
    for node in FOLDERS:
        vary(workspace, node, etcd_data_dir=None)
    expected = Mentions("node-3:", "etcd_data_dir", "/var/lib/etcd", "/data/ssd/etcd")
    running = workspace.containers()
    for words in (["deploy"], ["restore", "--confirm", "etcd"], ["members", "apply"], ["recover", "--confirm", "etcd"]):
        run = workspace.run(*words)
        assert (run.code, expected in run.out.splitlines()) == (3, True), run.out
    assert "member.data" in wrong(workspace.run("verify"))
    assert workspace.containers() == running


def test_moved_data_stays_at_its_path_when_a_service_starts_etcd(systemd_lab: Lab, tmp_path: Path) -> None:
    workspace = moved_and_adopted(systemd_lab, tmp_path)
    manifests = [systemd_lab.run(node, f"cat {MANIFEST}").stdout for node in FOLDERS]
    systemd_lab.run("node-1", f"{ETCDCTL} put old 1")
    deploy_as(workspace, "systemd", etcd_programs=str(programs(DEFAULT_VERSION, tmp_path / "programs")))
    workspace.deploy()
    for node, folder in FOLDERS.items():
        words = systemd_lab.run(node, "tr '\\0' '\\n' </proc/$(pgrep -x etcd)/cmdline").stdout.split()
        assert f"--data-dir={folder}" in words
    assert systemd_lab.run("node-1", f"{ETCDCTL} get --prefix '' --keys-only").stdout.split() == ["old"]
    deploy_as(workspace, "manifest")
    workspace.deploy()
    assert [systemd_lab.run(node, f"cat {MANIFEST}").stdout for node in FOLDERS] == manifests
