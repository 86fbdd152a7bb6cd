"""A host that loses its power does not close its connections, and the leader goes on writing to them.

When their buffer is full, the stream blocks. A removal of that member waits for the stream (`peer.stop` in etcd's
rafthttp), and all clients' writes wait for the removal.
"""

from __future__ import annotations

import time
from typing import TYPE_CHECKING

import pytest

from nornir_etcd.lab import network
from tests.lab.membership import NARROW, OUTAGE, apply, gap, members, steps, voters, want, writer
from tests.lab.upgrades import hand_leadership
from tests.lab.workspace import ETCDCTL, PROGRAM, Workspace
from tests.steps.boundaries import Boundary, HeldRun

if TYPE_CHECKING:
    from pathlib import Path

    from nornir_etcd.lab import Lab

pytestmark = pytest.mark.lab

WRITE_TIMEOUT = 5.0
"""Seconds for which the stream blocks at least: etcd's ConnWriteTimeout. They begin before the removal does."""
BLOCKED = WRITE_TIMEOUT + 5.0
"""Go then closes the TLS connection, which takes another 5 s if its alert does not fit into the buffer either."""


def test_etcd_pauses_writes_if_a_member_is_removed_while_the_leader_waits_to_send_to_it(
    fresh_lab: Lab, tmp_path: Path, request: pytest.FixtureRequest
) -> None:
    workspace = Workspace(fresh_lab, tmp_path / "workspace")
    want(workspace, 1, 2, 3)
    workspace.deployed()
    hand_leadership(workspace, "node-1")
    want(workspace, 1, 2, absent=[3])
    dead = fresh_lab.node("node-3")
    with writer(workspace, 1, 2) as writing:
        argv = (str(PROGRAM), "members", "apply", "--yes", NARROW)
        held = HeldRun(workspace, argv, Boundary("before", "remove-member", 1))
        assert held.host_at_boundary(120) == dead.name
        network.delete_interface(network.veth_name(dead.index, dead.number))
        dead.kill()
        filled_at = time.time()
        fresh_lab.run("node-1", f"head -c 1M /dev/zero | {ETCDCTL} put more-than-the-buffer-holds")
        held.release()
        run = workspace.finish(held.process)
        writing.wait(30)
        verdict = writing.stop()
    assert verdict.ok, (verdict.judgement, verdict.violations)
    assert steps(run, "remove-member") == [(dead.name, "remove-member", "done")], run.out
    pause = gap(run, verdict, ["remove-member"])
    request.node.user_properties.append(("seconds of a removal's pause", round(pause, 1)))
    assert pause == verdict.longest_gap.seconds < BLOCKED + OUTAGE, verdict.longest_gap
    assert verdict.longest_gap.start < filled_at + WRITE_TIMEOUT < verdict.longest_gap.end
    assert members(workspace) == voters(1, 2)
    apply(workspace, "--yes", NARROW)
