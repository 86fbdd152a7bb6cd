"""A manifest that a restart has taken out comes back, whatever happens meanwhile."""

from __future__ import annotations

from contextlib import contextmanager
from typing import TYPE_CHECKING

import pytest

from tests.faults.boundaries import Watched
from tests.faults.faults import MANIFEST, Faults, completes, nothing_is_half, wait_for
from tests.mentions import Mentions

if TYPE_CHECKING:
    from collections.abc import Iterator

    from tests.lab.workspace import Workspace

pytestmark = pytest.mark.lab

NODE = "node-1"
OUT = "/etc/kubernetes/etcd.yaml.out"
GUARD = "pgrep -f '[n]ornir-etcd-guard'"


def change(count: int) -> tuple[str, ...]:
    return ("--hosts", NODE, "--set", f"etcd_snapshot_count={count}", "--set", "etcd_restart_pause_ms=2000")


@contextmanager
def taken_out(workspace: Workspace, count: int) -> Iterator[Watched]:
    """Start a deploy, and enter the block while the new manifest is out."""
    out = workspace.lab.root(NODE) / OUT[1:]
    with Watched(workspace, "deploy", *change(count)) as run:
        run.step("step-started", "replace-manifest")
        wait_for(lambda: out.exists() and f"--snapshot-count={count}" in out.read_text(), "it is taken out")
        yield run


def is_back(workspace: Workspace, count: int) -> None:
    """Hold that the member runs the new manifest again without the controller, and that nothing is left."""
    lab = workspace.lab
    manifest = workspace.lab.root(NODE) / MANIFEST[1:]
    wait_for(manifest.exists, "it is back")
    assert f"--snapshot-count={count}" in manifest.read_text()
    nothing_is_half(lab, NODE)
    wait_for(lambda: lab.run(NODE, GUARD, check=False).returncode, "the guard has ended")
    assert lab.run(NODE, "find /etc/kubernetes -name '*.out' -o -name '*.next'").stdout == ""


def kill_script(workspace: Workspace, signal: str) -> None:
    """Signal the whole process group of the script. The guard knows its process."""
    script = f"tr '\\0' '\\n' </proc/$({GUARD} -o)/cmdline | grep -A1 -x 'nornir-etcd-[g]uard' | tail -n 1"
    workspace.lab.run(NODE, f"kill -{signal} -$(ps -o pgid= -p $({script}) | tr -d ' ')")


def test_the_host_puts_it_back_after_a_killed_controller_or_script_also_on_a_full_disk(
    workspace: Workspace, faults: Faults
) -> None:
    faults.disk(NODE, "/etc/kubernetes", "32m")
    workspace.deploy()
    before = workspace.containers()[NODE]
    with taken_out(workspace, 5001) as run:
        run.kill()
    is_back(workspace, 5001)
    workspace.await_restart(NODE, before)

    before = workspace.containers()[NODE]
    with taken_out(workspace, 5002) as run:
        faults.fill(NODE, "/etc/kubernetes")
        kill_script(workspace, "KILL")
        run.kill()
    is_back(workspace, 5002)
    workspace.await_restart(NODE, before)
    faults.make_room(NODE, "/etc/kubernetes")
    assert completes(workspace, *change(5002)) == []


@pytest.mark.parametrize("signal", ["TERM", "KILL"])
def test_a_run_whose_script_is_killed_fails_and_is_continued(workspace: Workspace, signal: str) -> None:
    workspace.deployed()
    with taken_out(workspace, 5001) as run:
        kill_script(workspace, signal)
        assert f"{NODE}: failed to restart etcd" in run.finish().out
    wait_for((workspace.lab.root(NODE) / MANIFEST[1:]).exists, "it is back")
    completes(workspace, *change(5001))
    is_back(workspace, 5001)


def test_the_guard_keeps_trying_while_the_folder_cannot_be_written(workspace: Workspace, faults: Faults) -> None:
    workspace.deployed()
    with taken_out(workspace, 5001) as run:
        faults.read_only(NODE, "/etc/kubernetes/manifests")
        assert "Read-only file system" in run.finish().out
    faults.undo()
    is_back(workspace, 5001)


def test_after_a_power_failure_verify_names_it_and_the_same_command_puts_it_back(workspace: Workspace) -> None:
    workspace.deployed()
    with taken_out(workspace, 5001) as run:
        workspace.lab.kill(NODE)
        run.kill()
    workspace.lab.start(NODE)
    verified = workspace.verify(code=1)
    problem, remedy, *_ = verified.out.splitlines()
    assert problem == Mentions("restart", "manifest out", NODE)
    assert remedy == Mentions("`nornir-etcd deploy`", NODE, f"`mv {OUT} {MANIFEST}`")
    assert [step["action"] for step in completes(workspace, *change(5001))] == ["put-manifest-back"]
    is_back(workspace, 5001)
