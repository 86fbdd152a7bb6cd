"""The command that CONTRIBUTING.md adds, in a copy of the package, on test hosts."""

from __future__ import annotations

import re
import shutil
import sys
import textwrap
from typing import TYPE_CHECKING

import pytest

from tests.lab.workspace import Workspace
from tests.unit.program import ROOT

if TYPE_CHECKING:
    from pathlib import Path

    from nornir_etcd.lab import Lab

pytestmark = [pytest.mark.lab, pytest.mark.long]


def test_three_files_add_a_command_that_changes_hosts(fresh_lab: Lab, tmp_path: Path) -> None:
    section = (
        (ROOT / "CONTRIBUTING.md").read_text(encoding="utf-8").partition("## Add a command")[2].partition("\n## ")[0]
    )
    command, row, function = map(textwrap.dedent, re.findall(r"```python\n(.*?) *```", section, re.DOTALL))
    package = tmp_path / "copy" / "nornir_etcd"
    shutil.copytree(ROOT / "nornir_etcd", package)
    shutil.copytree(ROOT / "templates", package.parent / "templates")
    (package / "runbooks" / "warm.py").write_text(command)
    actions = package / "plan" / "actions.py"
    actions.write_text(actions.read_text().replace("    COMPACT =", f"    {row}    COMPACT ="))
    with (package / "apply" / "actions" / "maintenance.py").open("a") as module:
        module.write(f"import shlex\nfrom nornir_etcd.apply.hosts.shell import shell\n{function}")

    workspace = Workspace(fresh_lab, tmp_path)
    workspace.inventory()
    workspace.deployed()
    program = ("env", f"PYTHONPATH={package.parent}", sys.executable, "-m", "nornir_etcd.cli", "warm")
    for words, outcome, status in ((("--dry-run",), "planned", "planned"), ((), "changed", "done")):
        run = workspace.finish(workspace.launch(*program, *words, "--output", "report.json"))
        assert (run.code, run.cluster["outcome"]) == (0, outcome), run.out + run.err
        assert [step["status"] for step in run.steps("warm")] == [status] * 3
