"""The controller is killed at every boundary of a deploy; the same command resumes from what the hosts show."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import pytest

from tests.faults.boundaries import Watched
from tests.faults.faults import NODES, completes, left_behind, nothing_is_half
from tests.faults.kills import kill_at_every_boundary, place
from tests.lab.membership import await_no_leader
from tests.lab.workspace import ETCDCTL

if TYPE_CHECKING:
    from tests.lab.workspace import Workspace

pytestmark = pytest.mark.lab


def kind(event: dict[str, Any]) -> tuple[str, str]:
    """Return what makes a boundary another one. The steps of a wave run side by side, so their host does not."""
    return event["event"], event["step"].rpartition("/")[2]


def test_a_bootstrap_that_is_killed_at_every_boundary_in_turn_is_completed(workspace: Workspace) -> None:
    struck = kill_at_every_boundary(workspace, kind, "deploy", lives=False)
    steps = {"make-ca", "issue-client", "issue-certificate", "prepare-member", "start-member"}
    assert {("step-started", step) for step in steps} <= struck
    assert {("step-finished", step) for step in steps} <= struck
    assert {(name, "") for name in ("run-started", "observed", "planned", "wave-started", "verified")} <= struck
    assert workspace.deploy().cluster["outcome"] == "unchanged"
    assert [left_behind(workspace.lab, node) for node in NODES] == [[], [], []]


def test_a_roll_that_is_killed_at_every_boundary_in_turn_is_completed_and_keeps_the_quorum(
    workspace: Workspace,
) -> None:
    workspace.deployed()
    before = workspace.containers()
    change = ("--set", "etcd_snapshot_count=20000")
    struck = kill_at_every_boundary(workspace, place, "deploy", *change, lives=True)
    assert {("step-started", f"{node}/replace-manifest") for node in NODES} <= struck
    after = workspace.containers()
    assert all(after.values())
    assert not set(after.values()) & set(before.values())
    completes(workspace, *change)


def test_a_restore_that_is_killed_at_every_boundary_in_turn_is_completed(workspace: Workspace) -> None:
    workspace.deployed()
    put, get = (f"{ETCDCTL} {words}" for words in ("put before value", "get --print-value-only before"))
    workspace.lab.run("node-1", put)
    assert workspace.run("backup", "create").code == 0
    struck = kill_at_every_boundary(workspace, kind, "restore", "--confirm", "example", lives=False)
    steps = {"restore-data", "stop-member", "replace-data", "start-restored-member", "compare-data", "keep-former-data"}
    assert {("step-started", step) for step in steps} <= struck
    assert {("step-finished", step) for step in steps} <= struck
    assert workspace.lab.run("node-1", get).stdout == "value\n"
    assert workspace.deploy().cluster["outcome"] == "unchanged"


def test_a_recovery_that_is_killed_at_its_steps_in_turn_is_completed(workspace: Workspace) -> None:
    workspace.deployed()
    workspace.lab.run("node-1", f"{ETCDCTL} put before value")
    for node in NODES[1:]:
        workspace.lab.run(node, "pkill -KILL -x etcd; find /var/lib/etcd -mindepth 1 -delete")
    await_no_leader(workspace.lab, "node-1")
    for step in (
        ("step-finished", "stop-member"),
        ("step-started", "rebuild-data"),
        ("step-finished", "rebuild-data"),
        ("step-finished", "replace-data"),
        ("step-started", "start-restored-member"),
        ("step-started", "keep-former-data"),
        ("step-finished", "add-learner"),
    ):
        with Watched(workspace, "recover", "--confirm", "example") as run:
            run.step(*step)
            run.kill()
        for node in NODES:
            nothing_is_half(workspace.lab, node)
    run_again = workspace.run("recover", "--confirm", "example")
    assert run_again.code == 0, run_again.out
    assert workspace.lab.run("node-1", f"{ETCDCTL} get --print-value-only before").stdout == "value\n"
    assert all(workspace.containers().values())
