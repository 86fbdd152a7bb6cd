"""These helpers deploy a cluster and run a user's runbook on it as a script."""

from __future__ import annotations

import sys
from typing import TYPE_CHECKING, Any

from nornir_etcd.lab.clusters import DEFAULT_VERSION
from nornir_etcd.testing import require_own_pid_namespaces
from tests.contract.releases import programs
from tests.faults.faults import NODES
from tests.lab import workspace as labs
from tests.lab.workspace import Workspace
from tests.unit.program import ROOT

if TYPE_CHECKING:
    import subprocess
    from pathlib import Path

    from nornir_etcd.lab import Lab


def deployed(lab: Lab, folder: Path, hosts: dict[str, Any] | None = None, **data: Any) -> Workspace:
    workspace = Workspace(lab, folder)
    workspace.inventory(data=data, hosts=hosts)
    require_own_pid_namespaces(workspace.nornir())
    for node in NODES:
        lab.run(node, "rm -f /etc/patched /etc/broken /run/reboot-required /run/nornir-etcd-patch")
    assert script(workspace, "deploy").cluster["outcome"] == "changed"
    return workspace


def services(lab: Lab, folder: Path) -> Workspace:
    source = str(programs(DEFAULT_VERSION, folder / "programs"))
    return deployed(lab, folder, etcd_deploy_mode="systemd", etcd_programs=source, etcd_version=DEFAULT_VERSION)


def start(workspace: Workspace, name: str, *words: str) -> subprocess.Popen[str]:
    (workspace.directory / "report.json").unlink(missing_ok=True)
    return workspace.launch(sys.executable, str(ROOT / "runbooks" / f"{name}.py"), *words, "--output", "report.json")


def script(workspace: Workspace, name: str, *words: str, code: int = 0) -> labs.Run:
    run = workspace.finish(start(workspace, name, *words))
    assert run.code == code, f"{run.out}\n{run.err}"
    assert "Traceback" not in run.out + run.err
    return run


def rebooted(run: labs.Run, status: str = "done") -> list[str]:
    return [step["host"] for step in run.steps("reboot") if step["status"] == status]
