"""One case each, while clients write: a member that stands still for minutes, a clock that jumps, and five members."""

from __future__ import annotations

import time
from contextlib import ExitStack
from typing import TYPE_CHECKING

import pytest

from tests.faults.faults import wait_for
from tests.lab.conftest import wide_lab, wiped_wide_lab
from tests.lab.membership import lossless, members, voters, writer
from tests.lab.releases import NEEDS_UPGRADE
from tests.lab.trials import ask
from tests.lab.upgrades import upgraded
from tests.lab.workspace import Workspace
from tests.mentions import Mentions
from tests.steps.boundaries import Boundary, HeldRun
from tests.steps.jobs.deployment import new_flag, new_release
from tests.steps.jobs.job import succeed
from tests.steps.stage import THREE, Stage
from tests.steps.trial import RUN_TIMEOUT, first_line

if TYPE_CHECKING:
    from pathlib import Path

    from nornir_etcd.lab import Lab

__all__ = ["wide_lab", "wiped_wide_lab"]

pytestmark = pytest.mark.lab

STANDSTILL_SECONDS = 180
"""This is longer than each timeout of the run, and than the lease of its lock."""
DATE = "/usr/local/bin/date"
JUMPING_DATE = """#!/bin/sh
echo >>/run/jumps
exec /usr/bin/date -d "+$(wc -l </run/jumps) hours" "$@"
"""
"""It jumps ahead between any two readings. All hosts share the machine's kernel, so etcd's own clock cannot jump."""


@pytest.fixture
def stage(wiped_wide_lab: Lab, tmp_path: Path) -> Stage:
    return Stage(Workspace(wiped_wide_lab, tmp_path / "workspace"))


def test_a_leader_that_stands_still_for_minutes_ends_the_restarts_and_loses_nothing_when_it_wakes(stage: Stage) -> None:
    job = new_flag(stage)
    workspace = stage.workspace
    with writer(workspace, 1, 2, 3, interval=0.05) as writing:
        held = HeldRun(workspace, job.argv, Boundary("after", "replace-manifest", 1))
        assert held.host_at_boundary(RUN_TIMEOUT)
        leader = stage.leader()
        containers = workspace.containers()
        with ExitStack() as repairs:
            stage.lab.run(leader, "pkill -STOP -x 'kubelet|etcd'")  # The kubelet would restart the member.
            repairs.callback(stage.lab.run, leader, "pkill -CONT -x 'kubelet|etcd'")
            wakes_at = time.monotonic() + STANDSTILL_SECONDS
            held.release()
            stopped = workspace.finish(held.process)
            assert (stopped.code, first_line(stopped)) == (3, Mentions(leader)), stopped.out
            assert [ask(workspace, host).code for host in THREE if host != leader] == [1, 1]
            time.sleep(max(0.0, wakes_at - time.monotonic()))
        writing.wait(20)
        assert workspace.containers() == containers
        succeed(stage, "deploy")
        writing.wait(20)
        lossless(writing.stop())
    assert job.is_done()
    workspace.verify()


@NEEDS_UPGRADE
def test_a_clock_that_jumps_ends_no_wait_of_an_upgrade_and_is_named(stage: Stage) -> None:
    job = new_release(stage)
    with writer(stage.workspace, 1, 2, 3, interval=0.05) as writing, ExitStack() as repairs:
        held = HeldRun(stage.workspace, job.argv, Boundary("after", "save-backup", 1))
        assert held.host_at_boundary(RUN_TIMEOUT) is not None
        stage.lab.node("node-2").write(DATE, JUMPING_DATE, 0o755)
        repairs.callback(stage.lab.run, "node-2", f"rm -f {DATE} /run/jumps")
        held.release()
        run = stage.workspace.finish(held.process, RUN_TIMEOUT)
        writing.wait(20)
        lossless(writing.stop())
    assert sorted(upgraded(run)) == list(THREE), run.out
    assert [(code, subject) for _, code, subject in run.amiss] == [("host.clock", "node-2")], run.out
    assert job.is_done()
    stage.workspace.verify()


@NEEDS_UPGRADE
def test_five_members_keep_writing_if_the_leader_dies_while_another_is_upgraded(stage: Stage) -> None:
    lab = stage.lab
    job = new_release(stage, [node.name for node in lab.nodes])
    with writer(stage.workspace, 1, 2, 3, 4, 5, interval=0.05) as writing:
        held = HeldRun(stage.workspace, job.argv, Boundary("before", "upgrade-member", 2))
        assert held.host_at_boundary(RUN_TIMEOUT)
        leader = stage.leader()
        lab.kill(leader)
        held.release()
        stopped = stage.workspace.finish(held.process, RUN_TIMEOUT)
        assert (stopped.code, first_line(stopped), len(upgraded(stopped))) == (3, Mentions(leader), 2), stopped.out
        lab.start(leader)
        wait_for(lambda: stage.ask(leader, "get", "any"), "the former leader serves", 120)
        succeed(stage, "upgrade")
        writing.wait(20)
        lossless(writing.stop())
    assert job.is_done()
    assert members(stage.workspace) == voters(1, 2, 3, 4, 5)
    stage.workspace.verify()
