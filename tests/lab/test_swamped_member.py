"""A member that has just restarted is silent for a while, as when all its API servers connect again."""

from __future__ import annotations

import time
from contextlib import contextmanager
from typing import TYPE_CHECKING

import pytest

from nornir_etcd.lab.clusters import DEFAULT_VERSION
from tests.lab.services import provide
from tests.lab.workspace import PROGRAM, Workspace
from tests.steps.boundaries import Boundary, HeldRun

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

    from nornir_etcd.lab import Lab

pytestmark = pytest.mark.lab

SILENCE = 5.0
"""Seconds: longer than one observation waits for a member, and shorter than three do."""
FORMS = pytest.mark.parametrize("form", ["static-pod", "systemd"])


@pytest.fixture
def workspace(request: pytest.FixtureRequest, form: str, tmp_path: Path) -> Workspace:
    is_service = form == "systemd"
    lab: Lab = request.getfixturevalue("systemd_lab" if is_service else "fresh_lab")
    made = Workspace(lab, tmp_path)
    if is_service:
        provide(made, DEFAULT_VERSION)
        made.inventory(data={"etcd_deploy_mode": form, "etcd_programs": f"programs/{DEFAULT_VERSION}/usr/local/bin"})
        made.deploy()
    else:
        made.inventory()
        made.deployed()
    return made


def roll(workspace: Workspace) -> HeldRun:
    """Start a rolling restart that waits after its first member."""
    argv = (str(PROGRAM), "deploy", "--set", "etcd_snapshot_count=20000")
    return HeldRun(workspace, argv, Boundary("after", "replace-manifest", 1))


@contextmanager
def silenced(workspace: Workspace, held: HeldRun) -> Iterator[str]:
    """Let the run go on while the member that it has restarted hangs. Yield its host."""
    host = held.host_at_boundary(120)
    assert host, (workspace.directory / "out").read_text()
    workspace.lab.run(host, "pkill -STOP -x etcd")
    try:
        held.release()
        yield host
    finally:
        workspace.lab.run(host, "pkill -CONT -x etcd")


@FORMS
def test_the_roll_goes_on_when_it_answers_again(workspace: Workspace) -> None:
    held = roll(workspace)
    with silenced(workspace, held):
        time.sleep(SILENCE)
        assert held.actions().count("replace-manifest") == 1
    run = workspace.finish(held.process)
    assert run.code == 0, run.out
    assert [step["status"] for step in run.steps("replace-manifest")] == ["done"] * 3


@FORMS
def test_no_other_member_is_changed_if_it_stays_silent(workspace: Workspace) -> None:
    held = roll(workspace)
    with silenced(workspace, held) as host:
        run = workspace.finish(held.process)
    assert run.code == 3, run.out
    assert "quorum would be lost" in run.out
    assert f"{host} does not answer" in run.out
    assert [step["status"] for step in run.steps("replace-manifest")] == ["done", "failed", "skipped"]
    assert [member["name"] for member in run.cluster["members"] if member["changed"]] == [host]
