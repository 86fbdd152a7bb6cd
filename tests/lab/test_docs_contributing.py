"""The command that CONTRIBUTING.md adds, in a copy of the package, on test hosts."""

from __future__ import annotations

import shutil
import sys
from typing import TYPE_CHECKING

import pytest

from tests.contributing import examples
from tests.lab.workspace import Workspace
from tests.unit.program import ROOT

if TYPE_CHECKING:
    from pathlib import Path

    from nornir_etcd.lab import Lab

pytestmark = pytest.mark.lab

DATABASE = "/var/lib/etcd/member/snap/db"


def test_four_files_add_a_command_that_changes_hosts(fresh_lab: Lab, tmp_path: Path) -> None:
    command, description, row, function = examples("Add a command")
    package = tmp_path / "copy" / "nornir_etcd"
    shutil.copytree(ROOT / "nornir_etcd", package)
    shutil.copytree(ROOT / "templates", package.parent / "templates")
    (package / "runbooks" / "warm.py").write_text(command)
    (package / "runbooks" / "commands" / "warm.py").write_text(description)
    actions = package / "plan" / "actions.py"
    actions.write_text(actions.read_text().replace("    COMPACT =", f"    {row}    COMPACT ="))
    with (package / "apply" / "actions" / "maintenance.py").open("a") as module:
        module.write(f"import shlex\nfrom nornir_etcd.apply.hosts.shell import shell\n{function}")

    workspace = Workspace(fresh_lab, tmp_path)
    workspace.inventory()
    workspace.deployed()
    program = ("env", f"PYTHONPATH={package.parent}", sys.executable, "-m", "nornir_etcd.cli", "warm")
    fresh_lab.each(lambda node: node.run(f"touch -a --date=@0 {DATABASE}"))
    for words, outcome, status in ((("--dry-run",), "planned", "planned"), ((), "changed", "done")):
        run = workspace.finish(workspace.launch(*program, *words, "--output", "report.json"))
        assert (run.code, run.cluster["outcome"]) == (0, outcome), run.out + run.err
        assert [step["status"] for step in run.steps("warm")] == [status] * 3
        was_read = [node.run(f"stat --format=%X {DATABASE}").stdout != "0\n" for node in fresh_lab.nodes]
        assert was_read == [status == "done"] * 3
