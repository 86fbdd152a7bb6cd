"""An adopted cluster is recovered and restored with what its hosts have, even by a run that follows a killed one."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from nornir_etcd.lab.clusters import KINDS
from tests.contract.releases import newer_patch
from tests.faults.boundaries import Watched
from tests.lab.in_place import adopted, vary_group
from tests.lab.membership import await_no_leader
from tests.lab.runs import succeed

if TYPE_CHECKING:
    from pathlib import Path

    from nornir_etcd.lab import Lab
    from tests.lab.workspace import Run, Workspace

pytestmark = pytest.mark.lab

ABSENT_IMAGE = "127.0.0.1:9/absent/etcd:{{ etcd_version }}"
RECOVER = ("recover", "--confirm", "etcd")
RESTORE = ("restore", "--confirm", "etcd")


def without_registry(lab: Lab, kind: str, folder: Path) -> Workspace:
    """Adopt a cluster whose release is not the default, and which has one key."""
    workspace = adopted(lab, kind, folder, version=newer_patch())
    vary_group(workspace, etcd_image=ABSENT_IMAGE)
    lab.run("node-1", f"{KINDS[kind].client('node-1').etcdctl} put /key kept")
    return workspace


def kill_at(workspace: Workspace, action: str, *words: str) -> None:
    with Watched(workspace, *words) as run:
        events = iter(run.next, None)
        assert any(event["event"] == "step-started" and action in event["step"] for event in events)
        run.kill()


def assert_whole(lab: Lab, kind: str, run: Run) -> None:
    release = newer_patch().partition("-")[0]
    assert [(member["healthy"], member["version"]) for member in run.cluster["members"]] == [(True, release)] * 3
    etcdctl = KINDS[kind].client("node-3").etcdctl
    assert lab.run("node-3", f"{etcdctl} get /key --print-value-only").stdout == "kept\n"


def test_services_are_recovered_and_restored_with_the_survivors_programs(systemd_lab: Lab, tmp_path: Path) -> None:
    lab = systemd_lab
    workspace = without_registry(lab, "kubespray", tmp_path)
    succeed(workspace, "backup", "create")
    lab.node("node-1").wipe()
    lab.run("node-2", "systemctl stop etcd && rm -r /var/lib/etcd/member")
    lab.run("node-3", "systemctl stop etcd && rm /usr/local/bin/etcdutl")
    planned = succeed(workspace, "recover", "--dry-run")
    assert [(step["host"], "copy" in step["reason"]) for step in planned.steps("pull-image")] == [("node-1", True)]
    kill_at(workspace, "rebuild-data", *RECOVER)
    recovered = succeed(workspace, *RECOVER)
    assert not recovered.steps("pull-image") + recovered.steps("place-files")
    assert_whole(lab, "kubespray", recovered)

    lab.node("node-2").wipe()
    kill_at(workspace, "replace-data", *RESTORE)
    assert_whole(lab, "kubespray", succeed(workspace, *RESTORE))
    unit = "cat /etc/systemd/system/etcd.service"
    assert lab.run("node-2", unit).stdout == lab.run("node-3", unit).stdout


def test_pods_are_recovered_with_the_image_that_their_hosts_have(fresh_lab: Lab, tmp_path: Path) -> None:
    lab = fresh_lab
    workspace = without_registry(lab, "kubeadm", tmp_path)
    lab.node("node-1").wipe()
    lab.run("node-2", "pkill -KILL -x etcd; rm -r /var/lib/etcd/member")
    await_no_leader(lab, "node-3", KINDS["kubeadm"].client("node-3").etcdctl)
    kill_at(workspace, "rebuild-data", *RECOVER)
    recovered = succeed(workspace, *RECOVER)
    assert not recovered.steps("pull-image")
    assert_whole(lab, "kubeadm", recovered)


def test_a_release_that_no_file_shows_is_not_the_default(systemd_lab: Lab, tmp_path: Path) -> None:
    """A script starts etcd, and no member runs. Such members cannot join, which must not hold up the rescue."""
    lab = systemd_lab
    workspace = without_registry(lab, "systemd", tmp_path)
    for node in lab.nodes:
        node.write("/opt/start", '#!/bin/sh\nexec /usr/local/bin/etcd "$@"\n', 0o755)
        edit = "sed -i s,/usr/local/bin/etcd,/opt/start, /etc/systemd/system/etcd.service && systemctl daemon-reload"
        lab.run(node.name, f"systemctl stop etcd && {edit}")
    for name in ("node-2", "node-3"):
        lab.run(name, "rm -r /var/lib/etcd/member")
    assert "--lost node-2,node-3" in workspace.run(*RECOVER).out
    rescued = workspace.run(*RECOVER, "--lost", "node-2,node-3")
    assert not rescued.cluster["refusals"] + rescued.steps("pull-image"), rescued.out
    etcdctl = KINDS["systemd"].client("node-1").etcdctl
    assert lab.run("node-1", f"{etcdctl} get /key --print-value-only").stdout == "kept\n"
