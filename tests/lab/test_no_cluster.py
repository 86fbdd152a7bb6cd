"""Every command gives the same one remedy for hosts without etcd."""

from __future__ import annotations

import re
import sys
from typing import TYPE_CHECKING

import pytest

from tests.lab.workspace import Workspace

if TYPE_CHECKING:
    from pathlib import Path

    from nornir_etcd.lab import Lab

pytestmark = pytest.mark.lab

COMMANDS = (
    "verify",
    "certs status",
    "certs rotate-ca",
    "upgrade",
    "backup create",
    "nightly",
    "maintain",
    "members status",
    "members plan",
    "members apply",
    "move-leader",
    "recover",
    "usage",
    "diagnose",
    "undelete",
    "apiservers",
    "safe-to-stop node-1",
)
RUNBOOK = """
from nornir_etcd import runbook
from nornir_etcd.cli import script

@runbook
def reboot(run):
    for member in run.one_at_a_time():
        member.reboot()

script(reboot)
"""


def advised(workspace: Workspace) -> dict[str, list[str]]:
    """Return the commands that each command advises. None of them may succeed."""
    runs = {command: workspace.finish(workspace.start(*command.split())) for command in COMMANDS}
    (workspace.directory / "reboot.py").write_text(RUNBOOK)
    runs["runbook"] = workspace.finish(workspace.launch(sys.executable, "reboot.py"))
    assert all(run.code and not run.err for run in runs.values())
    return {command: re.findall("`nornir-etcd ([^`]*)`", run.out) for command, run in runs.items()}


def test_a_new_cluster_leads_to_deploy_and_a_lost_one_to_restore(fresh_lab: Lab, tmp_path: Path) -> None:
    workspace = Workspace(fresh_lab, tmp_path)
    workspace.inventory()
    assert advised(workspace) == {command: ["deploy"] for command in (*COMMANDS, "runbook")}
    workspace.deploy()
    assert workspace.run("backup", "create").code == 0
    for node in fresh_lab.nodes:
        fresh_lab.wipe(node.name)
    assert advised(workspace) == {command: ["restore"] for command in (*COMMANDS, "runbook")}


def test_the_name_of_a_backup_in_place_of_a_file_gets_its_remedy(fresh_lab, tmp_path):
    workspace = Workspace(fresh_lab, tmp_path)
    workspace.inventory()
    for name in ("newest", "20270104T202645Z"):
        run = workspace.run("restore", "--file", name, "--dry-run")
        assert run.code == 3
        assert "pass a backup with --backup" in " ".join(run.out.split())
