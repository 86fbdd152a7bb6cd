"""Workspaces of earlier releases on hosts: their files, scripts and notebooks, and every command of today."""

from __future__ import annotations

import json
import os
import subprocess
import sys
from typing import TYPE_CHECKING

import pytest

from tests.lab.notebooks import execute_notebook, load_notebook
from tests.lab.workspace import PROGRAM
from tests.unit.releases import PROMISED, RELEASES, copy_of

if TYPE_CHECKING:
    from pathlib import Path

    from nornir_etcd.lab import Lab

pytestmark = pytest.mark.lab

RESTORE = {"927b9dc": "--file kept/example/*.db"}
"""927b9dc saved snapshots, and later releases backups."""
COMMANDS = """
    verify
    deploy
    certs
    certs status
    certs renew --force --hosts node-1
    certs rotate-ca --dry-run --set etcd_ca=dedicated
    members status
    members plan
    members apply
    upgrade --dry-run
    backup create
    backup list
    backup check
    maintain
    usage
    nightly
    images list
    hosts trust
    init ../to-verify --to-verify
"""
TASKS = """
from nornir import InitNornir
from nornir_etcd import clusters_in
from nornir_etcd.tasks import save_snapshot, write_manifest

nr = InitNornir(config_file="config.yaml")
cluster = clusters_in(nr.inventory)[0][0]
nr.run(task=write_manifest, cluster=cluster, dry_run=True).raise_on_error()
results = nr.filter(name="node-2").run(task=save_snapshot, cluster=cluster)
results.raise_on_error()
saved = results["node-2"][0].result
print(saved.path, saved.revision, len(saved.removed))
nr.close_connections()
"""


def shell(line: str, folder: Path) -> str:
    """Run a line as its user would, and return what it printed."""
    env = {**os.environ, "PATH": f"{PROGRAM.parent}:{os.environ['PATH']}", "COLUMNS": "1000"}
    done = subprocess.run(  # noqa: S602 - a line of the test's own, with a pattern for the shell
        line, shell=True, cwd=folder, env=env, capture_output=True, text=True, timeout=240, check=False
    )
    assert done.returncode == 0, f"{line}\n{done.stdout}\n{done.stderr}"
    return done.stdout


@pytest.mark.parametrize("release", RELEASES, ids=lambda path: path.name)
def test_a_cluster_is_restored_from_it_and_every_command_works(
    release: Path, fresh_lab: Lab, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    workspace = copy_of(release, tmp_path / "etcd")
    texts = {path: path.read_text(encoding="utf-8") for path in workspace.glob("inventory/*.yaml")}
    for path, text in texts.items():
        for number, node in enumerate(fresh_lab.nodes, 1):
            text = text.replace(f"10.77.0.1{number}\n", f"{node.address}\n")  # noqa: PLW2901 - one after the other
        path.write_text(text.replace("/run/nornir-etcd-lab/rel/id_ed25519", str(fresh_lab.key_file)), encoding="utf-8")
    (workspace / "known_hosts").write_bytes(fresh_lab.known_hosts.read_bytes())

    shell(f"nornir-etcd restore --confirm example {RESTORE.get(release.name, '')}", workspace)
    for command in map(str.strip, COMMANDS.strip().splitlines()):
        assert "internal error" not in shell(f"nornir-etcd {command}", workspace), command
    *_, saved = json.loads(shell("nornir-etcd backup list --format json", workspace))
    assert saved["keys"] == 20
    if release != PROMISED:
        shell("nornir-etcd init . --yes", workspace)
    for name in ("certs", "deploy", "members", "upgrade", "verify"):
        shell(f"{sys.executable} runbooks/{name}.py {'' if name == 'verify' else '--dry-run'}", workspace)

    monkeypatch.setenv("ETCD_WORKSPACE", str(workspace))
    (workspace / "report.html").unlink(missing_ok=True)
    execute_notebook(load_notebook(workspace / "notebooks" / "ops.ipynb"))
    assert (workspace / "report.html").exists()
    assert shell(f"nornir-etcd lab ssh --name {fresh_lab.name} node-1 -- uname -n", workspace).strip() == "node-1"
    (workspace / "tasks.py").write_text(TASKS, encoding="utf-8")
    path, revision, _ = shell(f"{sys.executable} tasks.py", workspace).split()
    assert path.endswith(f"-rev{revision}.db")
    shell("nornir-etcd verify --output after.json", workspace)
    before, after = (
        json.loads((workspace / name).read_text(encoding="utf-8")) for name in ("report.json", "after.json")
    )
    assert after["tool"] != before["tool"], "reports tell versions apart"
