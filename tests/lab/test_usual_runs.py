"""The twelve most usual runs print what tests/data/console/ has. RECORD_OUTPUT=1 writes these files."""

from __future__ import annotations

import json
import os
from difflib import unified_diff
from typing import TYPE_CHECKING

import pytest

from nornir_etcd.apply.locks.holder import this_user_and_machine
from nornir_etcd.report.document import from_json
from nornir_etcd.report.fleet import without_ok_findings
from tests.faults.images import forget_images
from tests.lab.releases import FORMER, LATER, NEEDS_UPGRADE
from tests.lab.workspace import ETCDCTL, ONE_LEADER, Workspace
from tests.usual_runs import FOLDER, REPORTS, with_fixed_values

if TYPE_CHECKING:
    from pathlib import Path

    from nornir_etcd.lab import Lab

pytestmark = pytest.mark.lab

SETTINGS = ONE_LEADER | {
    "etcd_ca": None,
    "etcd_heartbeat_interval": 500,
    "etcd_wal_fsync_warning_ms": 10_000,
    "etcd_backend_commit_warning_ms": 10_000,
    "etcd_read_warning_ms": 10_000,
}
"""A busy machine must not add warnings. Waivers would not do, because the output shows them."""


class Transcript:
    """Runs commands, and keeps what they print."""

    def __init__(self, workspace: Workspace) -> None:
        self.workspace = workspace
        self.outputs: dict[str, str] = {}

    def add(self, name: str, *words: str, code: int = 0) -> None:
        run = self.workspace.run(*words)
        assert (run.code, run.err) == (code, ""), run.out
        self.outputs[name] = with_fixed_values(self._with_fixed_folder(f"$ nornir-etcd {' '.join(words)}\n{run.out}"))
        if os.environ.get("RECORD_OUTPUT"):
            report = from_json(json.dumps(run.report))
            report = report.model_copy(update={"clusters": list(map(without_ok_findings, report.clusters))})
            saved = self._with_fixed_folder(report.model_dump_json(exclude_defaults=True))
            (REPORTS / f"{name}.json").write_text(f"{saved}\n", encoding="utf-8")
            (FOLDER / f"{name}.txt").write_text(self.outputs[name], encoding="utf-8")

    def _with_fixed_folder(self, text: str) -> str:
        text = text.replace("@".join(this_user_and_machine()), "ops@controller")
        return text.replace(str(self.workspace.directory), "/srv/etcd")


@NEEDS_UPGRADE
def test_the_usual_runs_print_what_was_saved(fresh_lab: Lab, tmp_path: Path) -> None:
    forget_images(fresh_lab)  # Images from earlier tests would leave the pulls out of the plans.
    workspace = Workspace(fresh_lab, tmp_path)
    workspace.inventory(data=SETTINGS | {"etcd_version": FORMER})
    transcript = Transcript(workspace)
    transcript.add("01-verify-before-deploy", "verify", code=1)
    fresh_lab.node("node-3").kill()
    transcript.add("02-refused-deploy", "deploy", code=3)
    fresh_lab.start("node-3")
    transcript.add("03-planned-deploy", "deploy", "--dry-run")
    transcript.add("04-first-deploy", "deploy")
    let_the_first_member_lead(workspace)
    transcript.add("05-healthy-verify", "verify")
    transcript.add("06-certificates", "certs", "status")
    transcript.add("07-renewal", "certs", "renew", "--force")
    fresh_lab.run("node-1", f"{ETCDCTL} put saved value")
    transcript.add("08-backup", "backup", "create")
    workspace.inventory(data=SETTINGS | {"etcd_version": LATER})
    transcript.add("09-upgrade", "upgrade")
    let_the_first_member_lead(workspace)
    transcript.add("10-night", "nightly")
    fresh_lab.run("node-1", f"{ETCDCTL} put lost value; {ETCDCTL} put lost again")
    transcript.add("11-restore", "restore", "--confirm", "example")
    let_the_first_member_lead(workspace)
    fresh_lab.node("node-3").kill()
    await_the_loss_of_a_peer(fresh_lab)
    transcript.add("12-member-down", "verify", code=1)

    saved = [path.read_text(encoding="utf-8") for path in sorted(FOLDER.glob("*.txt"))]
    printed = "\n".join(transcript.outputs.values())
    # pytest would cut its own comparison off before the first difference.
    if difference := list(unified_diff("\n".join(saved).split("\n"), printed.split("\n"), lineterm="")):
        pytest.fail("\n".join(difference))


def let_the_first_member_lead(workspace: Workspace) -> None:
    """The leader decides the order of an upgrade, and which member sends a backup."""
    run = workspace.run("move-leader", "--to", "node-1")
    assert run.code == 0, run.out


def await_the_loss_of_a_peer(lab: Lab) -> None:
    """`verify` takes the time of a failure from the other members' logs."""
    log = "crictl logs $(crictl ps -q --name '^etcd$') 2>&1"
    last_change = f"{log} | grep -o 'peer became [a-z]*' | tail -n 1"
    for node in ("node-1", "node-2"):
        lab.run(node, f"until {last_change} | grep -q inactive; do sleep 1; done", timeout=90)
