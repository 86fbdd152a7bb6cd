"""While the only member is down, the lease of the lock in etcd cannot be renewed. The run still brings it back."""

from __future__ import annotations

import os
import signal
from typing import TYPE_CHECKING

import pytest

from nornir_etcd.apply.locks import cluster as locks
from nornir_etcd.lab.clusters import DEFAULT_VERSION
from tests.faults.boundaries import Watched
from tests.faults.images import NEVER_READY, add_image
from tests.forked import Forked
from tests.lab.services import provide
from tests.lab.trials import without_trials
from tests.lab.workspace import ETCDCTL, LOCK_HOLDERS, PROGRAM, Workspace
from tests.mentions import Mentions

if TYPE_CHECKING:
    from pathlib import Path

    from nornir_etcd.lab import Lab
    from tests.lab.workspace import Run

pytestmark = pytest.mark.lab

LEASE_SECONDS = 8
SILENT = 'etcd_extra_args={"client-cert-allowed-hostname": "nobody"}'
"""With this flag, a member runs but answers nobody."""
RUNBOOK = f"""
from nornir_etcd import deploy, runbook
from nornir_etcd.cli import script
from nornir_etcd.tasks import shell

@runbook
def own(run):
    for member in run.plan(deploy).one_at_a_time():
        member.run(task=shell, command="systemctl stop etcd; sleep {LEASE_SECONDS + 2}")
        member.run(task=shell, command="systemctl start etcd")
        member.apply()

script(own)
"""


@pytest.fixture
def workspace(systemd_lab: Lab, tmp_path: Path) -> Workspace:
    made = Workspace(systemd_lab, tmp_path)
    provide(made, DEFAULT_VERSION)
    return made


def write_inventory(workspace: Workspace, mode: str, members: int = 1, **data: object) -> None:
    programs = f"programs/{DEFAULT_VERSION}/usr/local/bin"
    usual = {"etcd_deploy_mode": mode, "etcd_programs": programs, "etcd_health_timeout": 20, "etcd_start_timeout": 20}
    left_out = dict.fromkeys(node.name for node in workspace.lab.nodes[members:])
    workspace.inventory(data=usual | {"etcd_version": DEFAULT_VERSION} | data, hosts=left_out)


def deploy(workspace: Workspace, mode: str) -> None:
    write_inventory(workspace, mode)
    workspace.deploy()
    workspace.lab.run("node-1", f"{ETCDCTL} put /kept value")


def shorten_lease() -> None:
    locks.LEASE_SECONDS = LEASE_SECONDS


def change(workspace: Workspace, *argv: str) -> Run:
    """Run a command with a short lease."""
    folder = workspace.directory
    words = (*argv, "--accept-downtime", "--output", "report.json")
    with without_trials(workspace.lab):
        return workspace.finish(Forked(words, folder, os.environ, folder / "out", folder / "err", shorten_lease))


def assert_rolled_back(workspace: Workspace, run: Run, action: str, rollback: str) -> None:
    (failed,) = run.steps(action)
    assert (run.code, failed["status"]) == (3, "failed"), run.out + run.err
    assert [step["status"] for step in run.steps(rollback)] == ["done"], run.out
    assert failed["seconds"] > LEASE_SECONDS
    assert workspace.lab.run("node-1", f"{ETCDCTL} get --print-value-only /kept").stdout == "value\n"


@pytest.mark.parametrize(("mode", "other"), [("manifest", "systemd"), ("systemd", "manifest")])
def test_a_flag_and_a_move_are_rolled_back(workspace: Workspace, mode: str, other: str) -> None:
    deploy(workspace, mode)
    run = change(workspace, str(PROGRAM), "deploy", "--set", SILENT)
    assert_rolled_back(workspace, run, "replace-manifest", "roll-back-member")
    run = change(workspace, str(PROGRAM), "deploy", "--set", SILENT, "--set", f"etcd_deploy_mode={other}")
    assert_rolled_back(workspace, run, "move-member", "move-back")
    assert workspace.deploy().cluster["outcome"] == "unchanged"


def test_an_upgrade_is_rolled_back(workspace: Workspace) -> None:
    deploy(workspace, "manifest")
    add_image(workspace.lab, "ikubeops", NEVER_READY, workspace.directory, ["3.5.30-neverready"])
    run = change(workspace, str(PROGRAM), "upgrade", "--to", "3.5.30-neverready", "--skip-rehearsal")
    assert_rolled_back(workspace, run, "upgrade-member", "roll-back-member")


def test_an_upgrade_to_the_next_minor_version_is_rolled_back(workspace: Workspace) -> None:
    """Only the database shows that the cluster's version was not raised."""
    write_inventory(workspace, "manifest", etcd_version="3.4.23-0")
    workspace.deploy()
    workspace.lab.run("node-1", f"{ETCDCTL} put /kept value")
    add_image(workspace.lab, "ikubeops", NEVER_READY, workspace.directory, ["3.5.30-neverready"])
    run = change(workspace, str(PROGRAM), "upgrade", "--to", "3.5.30-neverready", "--skip-rehearsal")
    assert_rolled_back(workspace, run, "upgrade-member", "roll-back-member")


def test_a_runbook_starts_the_member_that_it_has_stopped_and_rolls_back_its_plan(workspace: Workspace) -> None:
    deploy(workspace, "systemd")
    (workspace.directory / "own.py").write_text(RUNBOOK)
    run = change(workspace, "own.py", "--set", SILENT)
    assert [step["status"] for step in run.steps("task")] == ["done", "done"], run.out + run.err
    assert_rolled_back(workspace, run, "replace-manifest", "roll-back-member")


def test_a_restart_that_outlasts_the_lease_loses_no_lock(workspace: Workspace) -> None:
    write_inventory(workspace, "systemd", etcd_ca="dedicated", etcd_start_timeout=60, etcd_health_timeout=60)
    workspace.deploy()
    folder = "/etc/systemd/system/etcd.service.d"
    slow = f"[Service]\\nExecStartPre=/bin/sleep {LEASE_SECONDS + 2}\\n"
    workspace.lab.run("node-1", f"mkdir -p {folder}; printf '{slow}' >{folder}/slow.conf; systemctl daemon-reload")
    try:
        run = change(
            workspace, str(PROGRAM), "certs", "rotate-ca", "--force", "--clients-trust-new", "--clients-use-new"
        )
    finally:
        workspace.lab.run("node-1", f"rm -r {folder}; systemctl daemon-reload")
    assert run.code == 0, run.out + run.err
    restarts = run.steps("replace-manifest")
    assert len(restarts) > 1
    assert all(step["seconds"] > LEASE_SECONDS for step in restarts)


def test_after_a_signal_it_is_rolled_back_and_the_run_has_failed(workspace: Workspace) -> None:
    deploy(workspace, "manifest")
    with without_trials(workspace.lab), Watched(workspace, "deploy", "--accept-downtime", "--set", SILENT) as watched:
        watched.step("step-started", "replace-manifest")
        watched.process.send_signal(signal.SIGTERM)
        run = watched.finish()
    assert_rolled_back(workspace, run, "replace-manifest", "roll-back-member")
    assert run.err == Mentions("finishing", lines=1)


def test_it_is_not_rolled_back_without_the_lock_of_its_host(workspace: Workspace) -> None:
    deploy(workspace, "manifest")
    with without_trials(workspace.lab), Watched(workspace, "deploy", "--accept-downtime", "--set", SILENT) as watched:
        watched.step("step-started", "replace-manifest")
        workspace.lab.run("node-1", f"kill $({LOCK_HOLDERS})")
        run = watched.finish()
    assert run.steps("roll-back-member") == []
    assert run.steps("replace-manifest")[0]["error"] == Mentions("not rolled back", "lock of the host")


def test_two_members_without_a_quorum_are_rolled_back_together(workspace: Workspace) -> None:
    """A rolling restart is refused with two members. But without a quorum, both are started with the new unit."""
    write_inventory(workspace, "systemd", members=2)
    workspace.deploy()
    workspace.lab.run("node-1", f"{ETCDCTL} put /kept value; systemctl stop etcd")
    run = change(workspace, str(PROGRAM), "deploy", "--set", 'etcd_extra_args={"no-such-flag": "1"}')
    assert [step["status"] for step in run.steps("roll-back-member")] == ["done", "done"], run.out
    assert workspace.lab.run("node-1", f"{ETCDCTL} get --print-value-only /kept").stdout == "value\n"
