"""The steps that are printed for a cluster which cannot be changed work as they are typed."""

from __future__ import annotations

import re
import subprocess
from typing import TYPE_CHECKING

import pytest

from nornir_etcd.lab.clusters import build
from tests.lab.adoption import adopt
from tests.lab.in_place import adopted, vary, vary_group
from tests.lab.membership import await_no_leader
from tests.lab.ways_to_start import WITHOUT_TLS
from tests.lab.workspace import Workspace

if TYPE_CHECKING:
    from pathlib import Path

    from nornir_etcd.lab import Lab

pytestmark = pytest.mark.lab

UNIT = "/etc/systemd/system/etcd.service"
REPEATED = "for _ in $(seq 40); do {} && exit; sleep 1; done; exit 1"
EDIT = r"(set|add|give etcd) `([^`]+)` (?:in|to|beside its flags in) (/[\w./-]+)(?: line (\d+))?"


def edit(lab: Lab, host: str, step: str) -> dict[str, str]:
    """Change the lines that a step names, and return the former content of each file."""
    former: dict[str, str] = {}
    for verb, setting, path, number in re.findall(EDIT, step):
        text = lab.run(host, f"cat {path}").stdout
        former.setdefault(path, text)
        lines = text.splitlines()
        if verb == "add":
            lines.append(setting)
        else:
            old, new = (rf"{setting.partition('=')[0]}=\S*", setting) if verb == "set" else (" --", f" {setting} --")
            lines[int(number) - 1] = re.sub(old, new, lines[int(number) - 1], count=1)
        lab.node(host).write(path, "\n".join([*lines, ""]))
    return former


def follow(lab: Lab, directory: Path, advice: str) -> None:
    """Take the steps on hosts and in the workspace. Instead of asking nornir-etcd, wait for etcd."""
    steps = re.split(r"[:;] \(\d+\) ", advice)[1:]
    assert steps, advice
    host = ""
    former: dict[str, str] = {}
    for step in steps:
        if match := re.match(r"on (\S+), (?:run `([^`]+)`)?", step):
            host, command = match.groups()
            if command:
                lab.run(host, REPEATED.format(command) if "etcdctl member" in command else command, timeout=120)
            elif "stop etcd" in step or "start etcd as usual" in step:
                lab.run(host, f"systemctl daemon-reload; systemctl {step.split()[2]} etcd")
            else:
                former = edit(lab, host, step)
                assert former, step
        elif step.startswith("in the workspace"):
            subprocess.run(step.split("`")[1], shell=True, cwd=directory, check=True)  # noqa: S602 - as it is typed
        elif match := re.fullmatch(r"copy (\S+) to (\S+) on each host", step):
            for node in lab.nodes:
                node.write(match[2], (directory / match[1]).read_bytes())
        elif "undo that edit" in step:
            lab.run(host, REPEATED.format("etcdctl endpoint health"), timeout=120)
            for path, text in former.items():
                lab.node(host).write(path, text)


def instead_of(workspace: Workspace, *words: str) -> None:
    """Run a command that is refused, and take its steps."""
    (refusal,) = workspace.run(*words).cluster["refusals"]
    follow(workspace.lab, workspace.directory, refusal)


def test_a_cluster_without_tls_is_repaired_restored_and_recovered(systemd_lab: Lab, tmp_path: Path) -> None:
    lab = systemd_lab
    build(lab, "systemd")
    for command in (WITHOUT_TLS, "systemctl start --no-block etcd"):
        for node in lab.nodes:
            node.run(command)
    lab.run("node-1", REPEATED.format("etcdctl put key saved"))
    assert adopt(lab, tmp_path).code == 0
    workspace = Workspace(lab, tmp_path / "etcd")
    alone = rf"sed -Ei 's/(--initial-cluster=[^,]*),\S*/\1/' {UNIT}; systemctl daemon-reload"
    lab.run("node-1", f"systemctl stop etcd; rm -r /var/lib/etcd/member; {alone}; systemctl start etcd")
    (split,) = (
        finding for finding in workspace.verify(code=1).cluster["findings"] if finding["code"] == "cluster.split"
    )
    assert "node-2, node-3 are the majority" in split["message"]
    follow(lab, workspace.directory, split["remedy"])

    assert workspace.run("backup", "create").code == 0
    lab.run("node-1", "etcdctl put key later")
    instead_of(workspace, "restore")
    lab.run("node-1", REPEATED.format("etcdctl endpoint health --cluster"))

    for host in ("node-1", "node-2"):
        lab.run(host, "systemctl stop etcd; rm -r /var/lib/etcd/member")
    await_no_leader(lab, "node-3", "etcdctl")
    instead_of(workspace, "recover")
    lab.run("node-3", REPEATED.format("etcdctl endpoint health"))
    instead_of(workspace, "members", "apply")
    # A member only serves once it has published its URLs through raft. That can come seconds after its promotion.
    lab.each(lambda node: node.run(REPEATED.format("etcdctl endpoint health"), timeout=120))
    assert {node.run("etcdctl get key --print-value-only").stdout for node in lab.nodes} == {"saved\n"}


def test_a_process_with_mutual_tls_is_removed(systemd_lab: Lab, tmp_path: Path) -> None:
    workspace = adopted(systemd_lab, "systemd", tmp_path)
    vary_group(workspace, etcd_deploy_mode="process")
    vary(workspace, "node-1", etcd_member="absent")
    instead_of(workspace, "members", "apply")
    assert "the members already match the inventory" in workspace.run("members", "apply").cluster["refusals"][0]
