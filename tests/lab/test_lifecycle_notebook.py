"""The notebook that goes through certs, deploy, verify and upgrade, run as Jupyter runs it on the hosts of a lab."""

from __future__ import annotations

from typing import TYPE_CHECKING

import nbformat
import pytest

from nornir_etcd.etcd.versions import parse_version
from tests.lab.notebooks import NOTEBOOK, execute_notebook, load_notebook, outputs
from tests.lab.upgrades import deploy, versions, way
from tests.lab.workspace import ONE_LEADER, Workspace
from tests.mentions import Mentions

if TYPE_CHECKING:
    from pathlib import Path

    from nornir_etcd.lab import Lab

LIFECYCLE = NOTEBOOK.with_name("lifecycle.ipynb")


@pytest.fixture
def workspace(fresh_lab: Lab, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Workspace:
    monkeypatch.setenv("ETCD_WORKSPACE", str(tmp_path))
    return Workspace(fresh_lab, tmp_path)


def run_all(typed: str | None, version: str | None = None) -> tuple[dict[str, str], list[str]]:
    """Run all cells with one answer to every question, and return the output of each cell and the questions."""
    questions = []

    def answer(question: str) -> str:
        questions.append(question)
        return str(typed)

    notebook = load_notebook(LIFECYCLE)
    cells = {cell.id: cell for cell in notebook.cells if cell.cell_type == "code"}
    cells["upgrade"].source = cells["upgrade"].source.replace("version = None", f"version = {version!r}")
    execute_notebook(notebook, None if typed is None else answer)
    assert not [output for cell in cells.values() for output in cell.outputs if output.get("name") == "stderr"]
    return {name: outputs(cell) for name, cell in cells.items()}, questions


def test_the_notebook_is_kept_without_outputs() -> None:
    notebook = load_notebook(LIFECYCLE)
    nbformat.validate(notebook)
    assert not any(cell.get("outputs") or cell.get("execution_count") for cell in notebook.cells)


@pytest.mark.lab
def test_it_takes_empty_hosts_to_an_upgraded_cluster_once_somebody_confirms(workspace: Workspace) -> None:
    former, later = way(workspace.lab)[-2:]
    workspace.inventory(data=ONE_LEADER | {"etcd_version": former})
    shown, _ = run_all(None)
    assert "would create 3 members" in shown["deploy"]
    assert not any(workspace.containers().values())
    assert not list(workspace.directory.rglob("*.pem"))

    shown, questions = run_all("yes", later)
    after = workspace.verify("--set", f"etcd_version={later}")
    assert questions == [Mentions(command, after.cluster["name"]) for command in ("certs", "deploy", "upgrade")]
    assert "3 of 3 members healthy" in shown["verify"]
    assert "(check ca.shared)" in shown["verify"]
    assert "/etc/kubernetes/pki/etcd/etcd.pem" in shown["certs-status"]
    assert versions(after) == {str(parse_version(later))}
    assert after.amiss == []


@pytest.mark.lab
def test_run_all_changes_no_running_cluster_without_a_yes(workspace: Workspace) -> None:
    former, later = way(workspace.lab)[-2:]
    deploy(workspace, former, **ONE_LEADER)
    before = workspace.containers()
    shown, questions = run_all("yes", "3.5.1-0")
    assert "refused</span>" in shown["upgrade"]
    assert questions == [], "neither an empty plan nor a refused one is offered"

    workspace.inventory(data=ONE_LEADER | {"etcd_version": former, "etcd_snapshot_count": "20000"})
    shown, questions = run_all("", later)
    assert questions == [Mentions("deploy"), Mentions("upgrade")]
    assert "--snapshot-count=20000" in shown["deploy"]
    assert workspace.containers() == before
    assert not list(workspace.directory.glob("backups/*/*"))
