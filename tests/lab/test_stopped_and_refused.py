"""Members of adopted clusters that are only stopped, or refuse the controller: what is printed is right, and works."""

from __future__ import annotations

import re
import shlex
from typing import TYPE_CHECKING

import pytest

from nornir_etcd.lab.clusters import DEFAULT_VERSION, KINDS, build
from tests.contract.releases import newer_release, programs
from tests.faults.faults import MANIFEST, wait_for
from tests.lab.adoption import adopt
from tests.lab.in_place import adopted
from tests.lab.workspace import Workspace
from tests.mentions import Mentions

if TYPE_CHECKING:
    from pathlib import Path

    from nornir_etcd.lab import Lab

pytestmark = pytest.mark.lab

GUESSES = r"foreign|move it away|nornir-etcd recover|crictl"
UNIT = "/etc/systemd/system/etcd.service"


def is_healthy(workspace: Workspace) -> bool:
    """Whether all members are."""
    return all(member["healthy"] for member in workspace.run("verify").cluster["members"])


def test_manifests_that_were_moved_out_are_put_back_or_written_again(fresh_lab: Lab, tmp_path: Path) -> None:
    workspace = adopted(fresh_lab, "kubeadm", tmp_path)
    for node in ("node-2", "node-3"):
        fresh_lab.run(node, f"mv {MANIFEST} /root/")
    for node in ("node-2", "node-3"):
        workspace.await_stop(node)
    run = workspace.run("verify")
    assert not re.search(GUESSES, run.out), run.out
    assert Mentions("back", MANIFEST, "`nornir-etcd deploy`") in run.out.splitlines()
    deployed = workspace.run("deploy")
    assert [member["healthy"] for member in deployed.cluster["members"]] == [True] * 3, deployed.out


def test_the_user_that_adopt_names_lets_the_workspace_save_the_cluster(fresh_lab: Lab, tmp_path: Path) -> None:
    build(fresh_lab, "kubeadm", version=newer_release())
    etcdctl = KINDS["kubeadm"].client("node-1").etcdctl
    for user in ("root", "kube-apiserver-etcd-client"):
        fresh_lab.run("node-1", f"{etcdctl} user add {user} --no-password && {etcdctl} user grant-role {user} root")
    fresh_lab.run("node-1", f"{etcdctl} auth enable")
    commands = re.findall(r"`etcdctl ([^`]+)`", adopt(fresh_lab, tmp_path).out)
    assert commands == ["user add nornir-etcd --no-password", "user grant-role nornir-etcd root"]
    workspace = Workspace(fresh_lab, tmp_path / "etcd")
    for words in (("recover", "--dry-run"), ("deploy", "--accept-downtime", "--set", "etcd_snapshot_count=5000")):
        run = workspace.run(*words)
        (refusal,) = run.cluster["refusals"]
        assert re.findall(r"`etcdctl ([^`]+)`", refusal) == commands
        assert not re.search(GUESSES, run.out), run.out
    for command in commands:
        fresh_lab.run("node-1", f"{etcdctl} {command}")
    assert workspace.run("backup", "create").code == 0


def test_a_stopped_service_that_lost_its_data_is_repaired(systemd_lab: Lab, tmp_path: Path) -> None:
    workspace = adopted(systemd_lab, "systemd", tmp_path)
    source = ("--set", f"etcd_programs={programs(DEFAULT_VERSION, tmp_path / 'programs')}")
    systemd_lab.run("node-3", "systemctl stop etcd && rm -r /var/lib/etcd/member")
    run = workspace.run("verify")
    assert not re.search(GUESSES, run.out), run.out
    (finding,) = run.findings("member.data", "critical")
    (command,) = re.findall(r"`nornir-etcd ([^`]+)`", finding["remedy"])
    repaired = workspace.run(*shlex.split(command), *source)
    assert [member["healthy"] for member in repaired.cluster["members"]] == [True] * 3, repaired.out


def test_no_restore_makes_up_the_manifests_of_another_tool(fresh_lab: Lab, tmp_path: Path) -> None:
    workspace = adopted(fresh_lab, "kubeadm", tmp_path)
    assert workspace.run("backup", "create").code == 0
    for node in fresh_lab.nodes:
        fresh_lab.run(node.name, f"mv {MANIFEST} /root/")
    for node in fresh_lab.nodes:
        workspace.await_stop(node.name)
    run = workspace.run("restore", "--dry-run")
    assert [f"put the file back at {MANIFEST}" in line for line in run.cluster["refusals"]] == [True] * 3, run.out
    for node in fresh_lab.nodes:
        fresh_lab.run(node.name, f"mv /root/etcd.yaml {MANIFEST}")
    assert workspace.run("restore", "--confirm", "etcd").cluster["outcome"] == "changed"


def test_services_that_are_stopped_moved_or_masked_start_again(systemd_lab: Lab, tmp_path: Path) -> None:
    workspace = adopted(systemd_lab, "systemd", tmp_path)
    systemd_lab.run("node-1", "systemctl stop etcd")
    for node in ("node-2", "node-3"):
        systemd_lab.run(node, f"systemctl disable --now etcd && mv {UNIT} /root/ && systemctl daemon-reload")
    systemd_lab.run("node-3", "systemctl mask etcd")
    run = workspace.run("verify")
    assert not re.search(GUESSES, run.out), run.out
    assert Mentions("back", UNIT, "`systemctl daemon-reload && systemctl enable --now") in run.out.splitlines()
    (refusal,) = workspace.run("deploy").cluster["refusals"]
    assert refusal == Mentions("node-3:", "etcd.service", "masked", "systemctl unmask")
    systemd_lab.run("node-3", "systemctl unmask etcd.service")
    for node in ("node-2", "node-3"):
        systemd_lab.run(node, f"mv /root/etcd.service {UNIT}")
    deployed = workspace.run("deploy")
    assert deployed.cluster["outcome"] == "changed", deployed.out
    wait_for(lambda: is_healthy(workspace), "all members are healthy", 60)
