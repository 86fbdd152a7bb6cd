"""Ctrl-C during a rollout: the member that is being restarted comes back, and the others are left alone."""

from __future__ import annotations

import signal
import sys
import time
from typing import TYPE_CHECKING

import pytest

from nornir_etcd.lab.reset import wipe_hosts
from tests.lab.examples import EXAMPLES
from tests.lab.workspace import PROGRAM, Workspace

if TYPE_CHECKING:
    from pathlib import Path

    from nornir_etcd.lab import Lab

pytestmark = pytest.mark.lab


def test_an_interrupt_leaves_the_other_members_alone(lab: Lab, tmp_path: Path) -> None:
    workspace = Workspace(wipe_hosts(lab), tmp_path)
    workspace.inventory()
    workspace.deployed()
    (tmp_path / "example.py").write_text(EXAMPLES["Interrupt a run"], encoding="utf-8")
    for count, argv in ((5000, (sys.executable, "example.py")), (6000, (str(PROGRAM), "deploy"))):
        workspace.inventory(data={"etcd_snapshot_count": count})
        (tmp_path / "nornir.log").write_text("")
        process = workspace.launch(*argv)
        until = time.monotonic() + 120
        while "step started: node-" not in (tmp_path / "nornir.log").read_text() and time.monotonic() < until:
            time.sleep(0.05)
        process.send_signal(signal.SIGINT)
        run = workspace.finish(process)
        assert run.code == (0 if count == 5000 else 130), run.err
        assert "Traceback" not in run.err
        assert "stopped between two steps, as requested" in run.out
        planned = workspace.run("deploy", "--dry-run")
        assert len(planned.steps("replace-manifest")) == 2
        assert planned.amiss == []
        workspace.deploy()
