"""The notebook for operators, run as Jupyter runs it on the hosts of a lab."""

from __future__ import annotations

import html
import re
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import TYPE_CHECKING

import nbformat
import pytest

from nornir_etcd.etcd.log_entries import MAX_PROBE_GAP_SECONDS
from tests.lab.browser import Browser
from tests.lab.notebooks import execute_notebook, load_notebook, outputs
from tests.lab.workspace import ETCDCTL, MANIFEST, ONE_LEADER, Workspace
from tests.mentions import Mentions
from tests.unit.tools import need

if TYPE_CHECKING:
    from nornir_etcd.lab import Lab


def test_the_notebook_is_kept_without_outputs_and_changes_nothing_by_itself() -> None:
    notebook = load_notebook()
    nbformat.validate(notebook)
    code = [cell for cell in notebook.cells if cell.cell_type == "code"]
    assert not any(cell.outputs or cell.execution_count for cell in code)
    source = "\n".join(cell.source for cell in code)
    assert "sure = False\n" in source
    assert "confirm = None\n" in source
    assert re.findall(r"deploy\(.*", source) == ["deploy(nr, overrides=change, dry_run=not sure)"]


@pytest.fixture
def workspace(fresh_lab: Lab, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Workspace:
    monkeypatch.setenv("ETCD_WORKSPACE", str(tmp_path))
    return Workspace(fresh_lab, tmp_path)


def shown_by(**values: str) -> tuple[dict[str, str], list[str]]:
    """Run the notebook with other values for its variables; return the output of each cell, and the progress."""
    notebook = load_notebook()
    cells = {cell.id: cell for cell in notebook.cells if cell.cell_type == "code"}
    for name, value in values.items():
        cells["change"].source = re.sub(f"(?m)^{name} = .*", f"{name} = {value}", cells["change"].source)
    drawn = execute_notebook(notebook)
    assert not any(output.get("name") == "stderr" for cell in cells.values() for output in cell.outputs)
    return {name: outputs(cell) for name, cell in cells.items()}, drawn


@pytest.mark.lab
def test_the_notebook_plans_a_change_and_makes_it_only_if_sure(workspace: Workspace) -> None:
    workspace.inventory(data=ONE_LEADER)
    first = workspace.deploy()
    assert all(step["started_at"] and step["seconds"] for step in first.cluster["plan"])
    before = workspace.containers()
    change = '{"etcd_snapshot_count": "20000"}'
    shown, _ = shown_by(change=change)
    assert "3 of 3 members healthy" in shown["verify"]
    diff = re.findall(r'<ins>\+ +- "--snapshot-count=20000"</ins>', html.unescape(shown["change"]))
    assert len(diff) == 1, "once for all members"
    assert "would restart 3 members" in shown["change"]
    assert "move-leader" in shown["change"], "another member leads before the leader stops"
    assert "2 of 3 voters stay" in shown["change"]
    assert "manifest.drift" not in shown["again"], "the change was only planned"
    assert workspace.containers() == before

    shown, drawn = shown_by(change=change, sure="True")
    assert any("of 3 hosts" in picture for picture in drawn)
    assert any("of 4 steps" in picture for picture in drawn)
    assert "4 steps done" in shown["change"]
    assert "manifest.drift" not in shown["again"]
    after = workspace.containers()
    assert all(after.values())
    assert not set(before.values()) & set(after.values()), "every member runs anew"
    assert "--snapshot-count=20000" in workspace.lab.run("node-1", f"cat {MANIFEST}").stdout
    assert (workspace.directory / "report.html").read_text(encoding="utf-8").startswith("<!doctype html>")


@pytest.mark.lab
def test_in_an_incident_it_shows_the_causes_since_when_what_to_do_and_the_log(workspace: Workspace) -> None:
    workspace.inventory(data=ONE_LEADER | {"etcd_quota_backend_bytes": 4 * 2**20})
    workspace.deploy()
    (leader,) = (member["name"] for member in workspace.verify().cluster["members"] if member["role"] == "leader")
    dead = max({"node-1", "node-2", "node-3"} - {leader})
    begun = datetime.now(UTC).replace(microsecond=0)
    put = f"head -c 400000 /dev/urandom | base64 | {ETCDCTL} put /large"
    workspace.lab.run(leader, f"for _ in $(seq 40); do {put} || exit 0; done; exit 1", timeout=120)
    workspace.lab.kill(dead)
    port = f"{workspace.lab.node(dead).address}:2380"
    log = "crictl logs $(crictl ps -q --name '^etcd$') 2>&1 | sed -n '/alarm raised/,$p'"
    for peer in {"node-1", "node-2", "node-3"} - {dead}:  # each probes its peers every 30 seconds
        workspace.lab.run(peer, f"until {log} | grep -q 'prober detected.*{port}'; do sleep 1; done", timeout=90)

    shown, _ = shown_by()
    page = workspace.directory / "cells.html"
    page.write_text(f"<!doctype html><meta charset=utf-8>{shown['verify']}{shown['log']}", encoding="utf-8")
    with Browser(need("chromium", "chromium"), workspace.directory) as browser:
        browser.look()
        browser.open(page)
        report, log = browser.run("[...document.querySelectorAll('.nornir-etcd')].map(cell => cell.innerText)")
        assert browser.complaints == []
    order = (
        *("etcd verify at ", f"{dead} is down", "since ", "→ start the host"),
        *("NOSPACE: database full", "since ", "nornir-etcd maintain"),
    )
    assert re.search(".*".join(order), report, re.DOTALL), report
    assert report.count("nornir-etcd maintain") == 1, "once, however many members have raised the alarm"
    assert "member.unhealthy" not in report, "what follows is collapsed"
    assert len(report.split()) < 300
    times = [datetime.fromisoformat(f"{text}+00:00") for text in re.findall(r"since (\S+ \S+) UTC", report)]
    assert begun <= times[1] <= datetime.now(UTC)
    assert begun - timedelta(seconds=MAX_PROBE_GAP_SECONDS) <= times[0] <= datetime.now(UTC)
    assert re.match(rf"log of node-\d, a peer of {dead}: ", log)
    assert port in log


@pytest.mark.lab
def test_a_restore_shows_its_progress_and_its_question_and_is_refused_if_nobody_can_answer(
    workspace: Workspace,
) -> None:
    workspace.inventory()
    workspace.deployed()
    assert workspace.run("backup", "create").code == 0
    prompts = []

    def restore(arguments: str, answer: str | None) -> tuple[str, list[str]]:
        source = f"from nornir_etcd import *\nnr = load_workspace({str(workspace.directory)!r})\n"
        cell = nbformat.v4.new_code_cell(f"{source}print(restore(nr{arguments}).clusters[0].outcome)")
        reply = None if answer is None else lambda prompt: prompts.append(prompt) or answer
        drawn = execute_notebook(nbformat.v4.new_notebook(cells=[cell]), reply)
        return outputs(cell), drawn

    assert restore("", None)[0] == Mentions("refused")
    assert restore(", confirm=input", "yes")[0] == Mentions("all data would be replaced", "refused")
    shown, drawn = restore("", "example")
    assert shown == Mentions("all data would be replaced", "changed")
    assert any("steps" in picture for picture in drawn)
    assert prompts == [Mentions("cluster's name", lines=1)] * 2
