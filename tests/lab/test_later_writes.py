"""A restore counts the writes of clients that it discards, up to the stop of the members."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from nornir_etcd.model.own_keys import LOCK_KEY
from tests.faults.boundaries import Watched
from tests.lab.membership import await_no_leader
from tests.lab.workspace import ETCDCTL, MANIFEST, Workspace
from tests.mentions import Mentions

if TYPE_CHECKING:
    from pathlib import Path

    from nornir_etcd.lab import Lab
    from tests.lab.workspace import Run

pytestmark = pytest.mark.lab

RESTORE = ("restore", "--confirm=example")


@pytest.fixture
def workspace(fresh_lab: Lab, tmp_path: Path) -> Workspace:
    """Three members with one key and a backup."""
    workspace = Workspace(fresh_lab, tmp_path)
    workspace.inventory()
    workspace.deployed()
    write(workspace, 1)
    assert workspace.run("backup", "create").code == 0
    return workspace


def write(workspace: Workspace, count: int) -> None:
    workspace.lab.run("node-1", f"for n in $(seq {count}); do {ETCDCTL} put key $n || exit; done")


def stop(workspace: Workspace, node: str) -> None:
    workspace.lab.run(node, f"rm {MANIFEST}")
    workspace.await_stop(node)


def loss(run: Run) -> str:
    assert run.code == 0, run.out + run.err
    (note,) = (note for note in run.cluster["notes"] if " lost" in note)
    return str(note)


def test_neither_locks_nor_bumps_count_and_the_last_write_does(workspace: Workspace) -> None:
    assert loss(workspace.run("restore", "--dry-run")) == Mentions("none so far")
    assert workspace.run("certs", "renew", "--force").code == 0
    watch = workspace.lab.run("node-1", f"timeout 3 {ETCDCTL} watch --rev=1 {LOCK_KEY.decode()}", check=False)
    assert "DELETE" in watch.stdout
    run = workspace.run(*RESTORE)
    assert loss(run).startswith("no writes")
    assert "would" not in run.out

    write(workspace, 3)
    assert Mentions("at most 3 ") in workspace.run("restore").cluster["refusals"]
    assert loss(workspace.run(*RESTORE)).startswith("3 later writes")

    with Watched(workspace, *RESTORE) as watched:
        watched.planned()
        puts = workspace.lab.run(
            "node-1", f"while {ETCDCTL} --command-timeout=1s put key value; do :; done", timeout=90
        )
        run = watched.finish()
    acknowledged = puts.stdout.count("OK")
    assert acknowledged
    assert int(loss(run).split()[0]) - acknowledged in {0, 1}, "the failed put may have been applied"


def test_a_number_that_may_be_wrong_is_marked_as_a_bound(workspace: Workspace) -> None:
    write(workspace, 5)
    workspace.lab.run("node-1", f"{ETCDCTL} compact --physical 6")
    stop(workspace, "node-3")
    assert loss(workspace.run(*RESTORE)) == Mentions("at most 5 ", "compacted")

    write(workspace, 2)
    with Watched(workspace, *RESTORE) as killed:
        killed.step("step-started", "start-restored-member")
    assert loss(workspace.run(*RESTORE)) == Mentions("at least 2 ", "interrupted")

    write(workspace, 4)
    stop(workspace, "node-2")
    stop(workspace, "node-3")
    assert loss(workspace.run(*RESTORE)) == Mentions("at least 4 ", "no quorum")


def test_a_recovery_has_no_number_and_its_bump_does_not_count(workspace: Workspace) -> None:
    for node in ("node-2", "node-3"):
        workspace.lab.wipe(node)
    await_no_leader(workspace.lab, "node-1")
    assert loss(workspace.run("recover", "--confirm=example")) == Mentions("node-2", "node-3", "unknown")
    write(workspace, 1)
    assert loss(workspace.run("restore", "--dry-run")) == Mentions("unknown", "recovered")
    assert loss(workspace.run(*RESTORE)) == Mentions("at least 1 ", "recovered")
