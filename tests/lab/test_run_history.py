"""The record that runs leave on the hosts, `history`, and the run that `verify` names."""

from __future__ import annotations

import getpass
import json
import time
from typing import TYPE_CHECKING, Any

import pytest

from nornir_etcd import history
from nornir_etcd.model.history import HISTORY_FILE, MAX_FILE_BYTES, MAX_LINE_BYTES
from tests.lab.runs import succeed
from tests.lab.workspace import MANIFEST, Workspace
from tests.mentions import Mentions
from tests.unit.repository import git

if TYPE_CHECKING:
    from pathlib import Path

    from nornir_etcd.lab import Lab

pytestmark = pytest.mark.lab

RENEW = ("certs", "renew", "--force")
IN_PARTS = """
import time
from pathlib import Path

from nornir_etcd import deploy, runbook
from nornir_etcd.cli import script
from nornir_etcd.tasks import put_file


def wait(end):
    Path("waits").write_text(end)
    time.sleep(60)


@runbook
def in_parts(run, end: str = ""):
    run.on_all_hosts(task=put_file, path="/etc/motd", text=end)
    if end == "error":
        raise ValueError(end)
    if end == "in a plan":
        plan = run.plan(deploy, overrides={"etcd_snapshot_count": "20000"})
        for member in plan.one_at_a_time():
            member.run(task=put_file, name="own task", path="/etc/issue", text=end)
            wait(end)
    if end == "between parts":
        wait(end)
    for member in run.one_at_a_time():
        pass


if __name__ == "__main__":
    script(in_parts)
"""


@pytest.fixture
def workspace(fresh_lab: Lab, tmp_path: Path) -> Workspace:
    made = Workspace(fresh_lab, tmp_path)
    made.inventory(data={"note": "none"})
    made.deploy()
    return made


def runs(workspace: Workspace) -> list[dict[str, Any]]:
    run = workspace.finish(workspace.start("history", "--format", "json"))
    assert run.code == 0, run.out + run.err
    return json.loads(run.out)


def await_text(path: Path, text: str) -> None:
    ends = time.monotonic() + 60
    while not path.exists() or text not in path.read_text():
        assert time.monotonic() < ends, f"{path} lacks {text}"
        time.sleep(0.05)


def test_each_change_is_listed_once_with_its_commit_and_its_end(workspace: Workspace) -> None:
    folder = workspace.directory
    (folder / ".gitignore").write_text("out\nerr\nevents\nnornir.log\nreport.json\n")
    for words in (("init", "-q"), ("add", "-A"), ("commit", "-qm", "a")):
        git(folder, *words)
    succeed(workspace, *RENEW, "--set", "note=hunter2")
    for words in (("verify",), ("deploy",), ("backup", "create"), (*RENEW, "--dry-run")):
        succeed(workspace, *words)
    (folder / "runbook.py").write_text("")
    killed = workspace.start("deploy", "--set", "etcd_snapshot_count=20000", "--events", "events")
    await_text(folder / "events", "step-finished")
    killed.kill()
    killed.wait()

    deployed, renewed, begun = runs(workspace)
    assert (deployed["command"], deployed["commit"], deployed["dirty"]) == ("deploy", None, None)
    assert git(folder, "rev-parse", "HEAD").startswith(renewed["commit"])
    assert (renewed["user"], renewed["dirty"], renewed["outcome"]) == (getpass.getuser(), False, "done")
    assert renewed["changes"] == Mentions("place-files", "node-1, node-2, node-3")
    assert (begun["outcome"], begun["finished_at"], begun["dirty"]) == ("begun", None, True)
    assert begun["changes"] == Mentions("replace-manifest")
    assert "hunter2" not in workspace.lab.run("node-1", f"cat {HISTORY_FILE}").stdout
    assert workspace.lab.run("node-1", f"stat -c '%a %u' {HISTORY_FILE}").stdout == "600 0\n"
    table = history(workspace.nornir())
    assert [row["outcome"] for row in table] == ["done", "done", "begun"]
    assert "begun" in table._repr_html_()


def test_a_runbook_is_listed_with_its_own_end_and_not_with_that_of_a_part(workspace: Workspace) -> None:
    (workspace.directory / "in_parts.py").write_text(IN_PARTS)
    words = ("run", "in_parts.py", "--end")
    succeed(workspace, *words, "complete")
    assert workspace.finish(workspace.start(*words, "error")).code
    for end in ("between parts", "in a plan"):
        killed = workspace.start(*words, end)
        await_text(workspace.directory / "waits", end)
        killed.kill()
        killed.wait()
    for host in ("node-2", "node-3"):
        workspace.lab.run(host, f"mv {MANIFEST} /root/")
        workspace.await_stop(host)
    assert workspace.finish(workspace.start(*words, "refused")).code

    _, *listed = runs(workspace)
    assert [row["outcome"] for row in listed] == ["done", "failed", "begun", "begun", "failed"]
    assert listed.pop(3)["changes"] == Mentions("put_file", "own task", "replace-manifest")
    assert {row["changes"] for row in listed} == {"put_file on node-1, node-2, node-3"}


def test_the_record_is_bounded_and_a_damaged_or_unwritable_one_stops_no_run(workspace: Workspace) -> None:
    lab = workspace.lab
    lab.run("node-1", f"head -c {2 * MAX_FILE_BYTES} /dev/urandom >{HISTORY_FILE}")
    lab.run("node-2", f"rm {HISTORY_FILE}; mkdir {HISTORY_FILE}")
    succeed(workspace, *RENEW)
    assert int(lab.run("node-1", f"stat -c %s {HISTORY_FILE}").stdout) < MAX_FILE_BYTES // 2 + 2 * MAX_LINE_BYTES
    assert [run["command"] for run in runs(workspace)] == ["deploy", "certs renew"]
    lab.run("node-3", f"rm {HISTORY_FILE}")
    assert [(run["command"], run["outcome"]) for run in runs(workspace)] == [("certs renew", "done")]
    lab.run("node-2", f"rmdir {HISTORY_FILE}")


def test_verify_names_the_run_right_before_a_fault_and_no_older_one(workspace: Workspace) -> None:
    succeed(workspace, *RENEW)
    workspace.lab.run("node-3", f"mv {MANIFEST} /root/")
    workspace.await_stop("node-3")
    run = workspace.verify(code=1)
    (note,) = (note for note in run.cluster["notes"] if "history" in note)
    assert note == Mentions("node-3", "right after certs renew")

    for node in workspace.lab.nodes:
        workspace.lab.run(node.name, f"""sed -i 's/"at":"2/"at":"1/' {HISTORY_FILE}""")
    assert not [note for note in workspace.verify(code=1).cluster["notes"] if "history" in note]
