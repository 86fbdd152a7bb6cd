"""`--plan` holds a run to a saved dry run, and `--exit-style changes` tells whether a dry run has changes."""

from __future__ import annotations

import json
import sys
from typing import TYPE_CHECKING

import pytest

from tests.lab.membership import want
from tests.lab.runs import actions, succeed
from tests.lab.workspace import MANIFEST, PROGRAM, Workspace
from tests.mentions import Mentions

if TYPE_CHECKING:
    from pathlib import Path

    from nornir_etcd.lab import Lab
    from tests.lab.workspace import Run

pytestmark = pytest.mark.lab

PLAN = ("--plan", "plan.json")
FLAG = ("--set", "etcd_snapshot_count=20000")
RUNBOOK = """
from nornir_etcd import runbook
from nornir_etcd.cli import script
from nornir_etcd.tasks import shell

@runbook
def mark(run, name: str = "a"):
    run.on_all_hosts(shell, command=f"touch /etc/kubernetes/{name}")

script(mark)
"""
RACE = """
import subprocess, sys
from nornir_etcd import deploy, load_workspace

def on_event(event):
    if event.event == "locked":
        subprocess.run(sys.argv[1:], check=True)

nr = load_workspace()
overrides = {"etcd_snapshot_count": "20000"}
plan = deploy(nr, overrides=overrides, dry_run=True)
deploy(nr, overrides=overrides, plan=plan, events=on_event).save("report.json")
"""


@pytest.fixture
def workspace(fresh_lab: Lab, tmp_path: Path) -> Workspace:
    made = Workspace(fresh_lab, tmp_path)
    made.inventory()
    return made


def review(workspace: Workspace, *words: str) -> None:
    run = workspace.run(*words, "--output", "plan.json", "--exit-style", "changes")
    assert run.code == 5, run.out + run.err


def differences(run: Run) -> str:
    assert (run.cluster["outcome"], run.cluster["plan"]) == ("refused", []), run.out
    assert {refusal["code"] for refusal in run.cluster["refused"]} == {"plan.differs"}
    return "\n".join(run.cluster["refusals"])


def test_only_the_reviewed_change_runs_whichever_member_leads(workspace: Workspace) -> None:
    review(workspace, "deploy", "--dry-run")
    assert differences(workspace.run("deploy", *PLAN, "--set", "etcd_cert_days=90")) == Mentions("90 days", "365 days")
    workspace.deploy(*PLAN)
    workspace.deploy("--dry-run", "--exit-style", "changes")

    succeed(workspace, "move-leader", "--to", "node-1")
    review(workspace, "deploy", "--dry-run", *FLAG)
    succeed(workspace, "move-leader", "--to", "node-3")
    containers = workspace.containers()
    other_value = workspace.run("deploy", *PLAN, "--set", "etcd_snapshot_count=30000")
    assert differences(other_value) == Mentions("replace-manifest", "--snapshot-count=30000")
    assert differences(workspace.run("deploy", *PLAN, *FLAG, "--hosts", "node-1")) == Mentions("node-2, node-3")
    assert differences(workspace.run("deploy", *PLAN)) == Mentions("would not be done")
    assert workspace.run("upgrade", *PLAN).code == 2
    assert workspace.containers() == containers
    on_worker = workspace.launch(str(PROGRAM), "deploy", *PLAN, *FLAG, "--processes", "1", "--output", "report.json")
    assert actions(workspace.finish(on_worker)).count("replace-manifest") == 3


def test_a_change_between_the_comparison_and_the_locks_is_refused_too(workspace: Workspace) -> None:
    workspace.deployed()
    edit = f"sed -i 's/--election-timeout=1000/--election-timeout=1100/' {MANIFEST}"
    on_host = (sys.executable, "-m", "nornir_etcd.cli", "lab", "ssh", "--name", workspace.lab.name, "node-2", edit)
    run = workspace.finish(workspace.launch(sys.executable, "-c", RACE, *on_host))
    assert run.code == 0, run.err
    assert run.cluster["outcome"] == "refused"
    assert "--snapshot-count=20000" not in workspace.lab.run("node-1", f"cat {MANIFEST}").stdout
    assert {refusal["code"] for refusal in run.cluster["refused"]} == {"plan.differs"}


def test_members_certificates_and_a_restore_follow_their_plans(workspace: Workspace) -> None:
    workspace.deployed()
    review(workspace, "certs", "renew", "--force", "--dry-run")
    more_names = workspace.run("certs", "renew", "--force", *PLAN, "--set", "etcd_extra_sans=[other.example]")
    assert differences(more_names) == Mentions("other.example")
    succeed(workspace, "certs", "renew", "--force", *PLAN)

    want(workspace, 1, 2, absent=[3])
    review(workspace, "members", "plan")
    apply = ("members", "apply", "--accept-no-margin", *PLAN)
    assert differences(workspace.run(*apply, "--purge")) == Mentions("its data is deleted")
    assert "clear-member" in actions(succeed(workspace, *apply))
    want(workspace, 1, 2, 3)
    review(workspace, "members", "plan")
    assert "promote-member" in actions(succeed(workspace, *apply))

    first = succeed(workspace, "backup", "create").cluster["backup"]["id"]
    review(workspace, "restore", "--dry-run")
    succeed(workspace, "backup", "create")
    assert differences(workspace.run("restore", "--confirm", "example", *PLAN)) == Mentions(first)
    succeed(workspace, "restore", "--confirm", "example", "--backup", first, *PLAN)


def test_the_tasks_of_a_users_runbook_are_held_to_its_plan_and_recorded(workspace: Workspace) -> None:
    workspace.deployed()
    (workspace.directory / "mark.py").write_text(RUNBOOK)

    def mark(*words: str) -> Run:
        return workspace.finish(workspace.launch(sys.executable, "mark.py", *words, "--output", "report.json"))

    assert mark("--dry-run", "--output", "plan.json", "--exit-style", "changes").code == 5
    assert differences(mark(*PLAN, "--name", "b")) == Mentions("touch /etc/kubernetes/b")
    assert mark(*PLAN).code == 0
    assert {"a", "b"} & set(workspace.lab.run("node-1", "ls /etc/kubernetes").stdout.split()) == {"a"}
    last = json.loads(workspace.finish(workspace.start("history", "--format", "json")).out)[-1]
    assert (last["command"], last["reviewed"], last["outcome"]) == ("mark", True, "done")
    assert last["changes"] == "shell on node-1, node-2, node-3"
