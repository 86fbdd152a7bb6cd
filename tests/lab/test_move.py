"""A live cluster moves between services and static Pods, one member at a time on its own data, under writes."""

from __future__ import annotations

import time
from typing import TYPE_CHECKING

import pytest

from tests.faults.boundaries import Watched
from tests.lab.deployments import deploy_as
from tests.lab.in_place import adopted, writer
from tests.lab.trials import without_trials
from tests.mentions import Mentions

if TYPE_CHECKING:
    from pathlib import Path

    from nornir_etcd.lab import Lab
    from tests.lab.workspace import Run, Workspace

pytestmark = pytest.mark.lab

FILES = "cat /etc/systemd/system/etcd.service /etc/etcd.env; systemctl is-enabled etcd; systemctl is-active etcd"


@pytest.fixture
def kubespray(systemd_lab: Lab, tmp_path: Path) -> Workspace:
    """The workspace that `adopt` makes for a cluster that kubespray has built as services."""
    return adopted(systemd_lab, "kubespray", tmp_path)


def files(workspace: Workspace) -> list[str]:
    """Return what starts the service of each host, and whether it does."""
    return [workspace.lab.run(node.name, FILES, check=False).stdout for node in workspace.lab.nodes]


def moved(workspace: Workspace) -> Run:
    """Deploy under writes: each member moves, and no acknowledged write is lost. Another deploy changes nothing."""
    with writer(workspace) as writes:
        run = workspace.deploy()
        writes.wait(5)
        verdict = writes.stop()
    assert verdict.ok, (verdict.judgement, verdict.violations)
    assert [step["status"] for step in run.steps("move-member")] == ["done"] * 3
    assert run.amiss == []
    assert "no trial start" not in run.out
    assert not run.findings("member.next_start", "advice")
    assert workspace.deploy().cluster["outcome"] == "unchanged"
    return run


def test_services_of_kubespray_become_static_pods_and_go_back_to_their_own_units(kubespray: Workspace) -> None:
    before = files(kubespray)
    deploy_as(kubespray, "manifest")
    moved(kubespray)
    assert all(kubespray.containers().values())
    assert all("[Unit]" not in text and text.endswith("\ninactive\n") for text in files(kubespray))
    deploy_as(kubespray, "systemd")
    moved(kubespray)
    assert files(kubespray) == before


def test_a_member_that_does_not_come_up_in_its_new_form_is_moved_back(kubespray: Workspace) -> None:
    before = files(kubespray)
    deploy_as(kubespray, "manifest", etcd_extra_args={"no-such-flag": "x"})
    assert "a trial start failed" in kubespray.deploy(code=3).steps("move-member")[0]["error"]
    with without_trials(kubespray.lab), writer(kubespray) as writes:
        run = kubespray.deploy(code=3)
        writes.wait(5)
        verdict = writes.stop()
    assert verdict.ok, (verdict.judgement, verdict.violations)
    assert [step["status"] for step in run.steps("move-member")] == ["failed", "skipped", "skipped"]
    assert [step["status"] for step in run.steps("move-back")] == ["done"]
    assert files(kubespray) == before
    deploy_as(kubespray, "manifest", etcd_extra_args={})
    moved(kubespray)


def test_a_move_that_was_killed_is_finished_by_the_same_command(kubespray: Workspace) -> None:
    deploy_as(kubespray, "manifest")
    with Watched(kubespray, "deploy") as run:
        first = run.step("step-started", "move-member")["host"]
        run.kill()
    again = kubespray.deploy()
    assert again.steps("move-member")[0]["host"] == first
    assert all(kubespray.containers().values())
    assert kubespray.deploy().cluster["outcome"] == "unchanged"


@pytest.mark.parametrize("seconds", [0.4, 0.8, 1.2])
def test_a_host_that_loses_power_during_a_move_starts_etcd_once(kubespray: Workspace, seconds: float) -> None:
    lab = kubespray.lab
    for mode in ("manifest", "systemd"):
        deploy_as(kubespray, mode)
        with Watched(kubespray, "deploy") as run:
            host = run.step("step-started", "move-member")["host"]
            time.sleep(seconds)
            lab.kill(host)
            run.kill()
        lab.start(host)
        lab.run(host, "until pgrep -x etcd; do sleep 0.2; done", timeout=60)
        for _ in range(10):
            assert len(lab.run(host, "pgrep -x etcd", check=False).stdout.split()) <= 1
            time.sleep(0.5)
        assert kubespray.deploy().cluster["outcome"] == "changed"
        assert kubespray.deploy().cluster["outcome"] == "unchanged"


def test_a_move_is_finished_after_a_power_failure_that_left_both_files(kubespray: Workspace) -> None:
    lab = kubespray.lab
    host = "node-1"
    deploy_as(kubespray, "manifest")
    kubespray.deploy("--hosts", host, code=4)  # the others are yet to be moved
    deploy_as(kubespray, "systemd")
    slow = '#!/bin/sh\n[ "$2" != enable ] || { touch /run/held; sleep 600; }\nexec /usr/bin/systemctl "$@"\n'
    lab.node(host).write("/usr/local/bin/systemctl", slow, 0o755)
    with Watched(kubespray, "deploy", "--hosts", host) as run:
        run.step("step-started", "move-member")
        lab.run(host, "until [ -e /run/held ]; do sleep 0.2; done; rm /run/held /usr/local/bin/systemctl", timeout=120)
        lab.kill(host)
        run.kill()
    lab.start(host)
    lab.run(host, "until pgrep -x etcd; do sleep 0.2; done", timeout=60)
    seen = kubespray.verify(code=4)
    problem, remedy, *_ = seen.out.splitlines()
    assert problem == Mentions("move", "etcd.service", "unfinished", host)
    assert remedy == Mentions("`nornir-etcd deploy`")
    assert [one["message"] for one in seen.findings("container.down", "warning")] == [Mentions("move", "unfinished")]
    assert kubespray.deploy("--hosts", host).cluster["outcome"] == "changed"
    assert kubespray.deploy().cluster["outcome"] == "unchanged"
