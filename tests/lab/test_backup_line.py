"""All hosts lose their disks while the store has a backup, and what is advised then is typed."""

from __future__ import annotations

import re
import shlex
from typing import TYPE_CHECKING

import pytest

from tests.lab.workspace import ETCDCTL, Workspace

if TYPE_CHECKING:
    from pathlib import Path

    from nornir_etcd.lab import Lab
    from tests.lab.workspace import Run

pytestmark = pytest.mark.lab

NODES = ("node-1", "node-2", "node-3")


@pytest.fixture
def workspace(fresh_lab: Lab, tmp_path: Path) -> Workspace:
    """Empty hosts, and a backup of the cluster that they had."""
    made = Workspace(fresh_lab, tmp_path)
    made.inventory(data={"etcd_restarts_warning": 20})
    made.deployed()
    fresh_lab.run("node-1", f"{ETCDCTL} put before value")
    assert "new line" not in typed(made, "backup create").out
    for node in NODES:
        fresh_lab.wipe(node)
    return made


def typed(workspace: Workspace, command: str) -> Run:
    run = workspace.run(*shlex.split(command))
    assert run.code == 0, f"{run.out}\n{run.err}"
    return run


def advised(run: Run, code: str, severity: str) -> list[str]:
    (finding,) = run.findings(code, severity)
    return re.findall("`nornir-etcd ([^`]*)`", finding["remedy"])


def has_its_data(workspace: Workspace) -> bool:
    return workspace.lab.run("node-1", f"{ETCDCTL} get before --print-value-only").stdout == "value\n"


def is_one_line(workspace: Workspace) -> bool:
    """Whether nothing reports a break, before and after the next backup."""
    before = workspace.run("verify").findings("backup.line", "ok")
    return bool(before) and "new line" not in typed(workspace, "backup create").out


def test_the_advice_brings_the_data_back_after_an_empty_backup(workspace: Workspace) -> None:
    refused = workspace.deploy(code=3)
    assert "to start empty, pass --accept-empty" in refused.out
    assert advised(refused, "cluster.quorum", "critical") == ["restore"]
    workspace.deploy("--accept-empty")
    workspace.lab.run("node-1", f"for key in before a b c d e f g h; do {ETCDCTL} put $key other; done")
    assert "this backup starts a new line" in typed(workspace, "backup create").out
    undecided = workspace.run("restore", "--confirm", "example")
    assert (undecided.code, undecided.cluster["plan"], len(undecided.cluster["refusals"])) == (3, [], 3)
    back, _ = advised(workspace.run("verify"), "backup.line", "warning")
    typed(workspace, f"{back} --confirm example")
    assert has_its_data(workspace)
    assert is_one_line(workspace)


def test_restore_and_recover_continue_the_line(workspace: Workspace) -> None:
    (restore,) = advised(workspace.run("verify"), "cluster.quorum", "critical")
    typed(workspace, f"{restore} --confirm example")
    for node in NODES[1:]:
        workspace.lab.wipe(node)
    no_leader = f"""until {ETCDCTL} endpoint status -w fields | grep -q '"Leader" : 0$'; do sleep 0.2; done"""
    workspace.lab.run("node-1", no_leader, timeout=60)
    typed(workspace, "recover --confirm example")
    assert has_its_data(workspace)
    assert is_one_line(workspace)


def test_a_new_line_is_accepted_by_the_command_that_is_named(workspace: Workspace) -> None:
    workspace.deploy("--accept-empty")
    _, accept = advised(workspace.run("verify"), "backup.line", "warning")
    newest = typed(workspace, accept).cluster["backup"]["id"]
    assert typed(workspace, "restore --dry-run").cluster["restored_backup"] == newest
    assert is_one_line(workspace)
