"""A signal or a closed terminal never leaves a cluster down, and a run that is complete never advises itself."""

from __future__ import annotations

import json
import os
import pty
import re
import signal
import subprocess
import sys
import termios
import time
from contextlib import closing
from typing import TYPE_CHECKING

import pytest
import yaml

from tests.faults.boundaries import Watched
from tests.lab import apiserver
from tests.lab.deployments import deployed
from tests.lab.workspace import ETCDCTL, PROGRAM, Workspace
from tests.mentions import Mentions
from tests.unit.cli.terminal import Terminal
from tests.unit.program import full_device

if TYPE_CHECKING:
    from pathlib import Path

    from nornir_etcd.lab import Lab
    from tests.lab.workspace import Run

pytestmark = pytest.mark.lab

NODES = ("node-1", "node-2", "node-3")
RESTORE = ("restore", "--confirm", "example")
NO_ADVICE = Mentions("example", without=["command again", "run it again", "stopped between", "Traceback"])
SCRIPT = """
from nornir_etcd import load_workspace, restore, runbook
from nornir_etcd.cli import script

@runbook
def own(run, more: bool = False):
    run.command(restore, confirm="example")
    run.verify()
    if more:
        run.backup()

"""


@pytest.fixture
def workspace(fresh_lab: Lab, tmp_path: Path) -> Workspace:
    made = deployed(fresh_lab, tmp_path)
    assert made.run("backup", "create").code == 0
    (tmp_path / "nornir.log").write_text("")
    return made


def await_log(workspace: Workspace, process: subprocess.Popen, text: str) -> None:
    deadline = time.monotonic() + 120
    while text not in (workspace.directory / "nornir.log").read_text():
        assert process.poll() is None, workspace.finish(process)
        assert time.monotonic() < deadline
        time.sleep(0.02)


def struck(workspace: Workspace, at: str, *argv: str, group: bool = True) -> Run:
    """Run a command, and send it SIGTERM and SIGHUP as systemd does, once the log has a text."""
    (workspace.directory / "nornir.log").write_text("")
    process = workspace.launch(*argv)
    await_log(workspace, process, at)
    for number in (signal.SIGTERM, signal.SIGHUP):
        (os.killpg if group else os.kill)(process.pid, number)
    return workspace.finish(process)


def assert_serves(workspace: Workspace) -> None:
    for node in NODES:
        assert workspace.lab.run(node, f"{ETCDCTL} put /alive yes").stdout == "OK\n"
    assert workspace.deploy("--dry-run").cluster["plan"] == []


def use_jump_host(workspace: Workspace) -> None:
    """Reach all hosts through a real ssh to the first one."""
    lab = workspace.lab
    options = f"-F none -i {lab.key_file} -o UserKnownHostsFile={lab.known_hosts} -o BatchMode=yes"
    config = workspace.directory / "ssh_config"
    config.write_text(f"Host *\n  ProxyCommand ssh {options} -W %h:%p root@{lab.nodes[0].address}\n")
    path = workspace.directory / "groups.yaml"
    groups = yaml.safe_load(path.read_text())
    netmiko = groups["etcd"].setdefault("connection_options", {}).setdefault("netmiko", {})
    netmiko.setdefault("extras", {})["ssh_config_file"] = str(config)
    path.write_text(yaml.safe_dump(groups))


def test_a_restore_through_a_jump_host_outlives_its_terminal(workspace: Workspace, request) -> None:
    use_jump_host(workspace)
    controller, end = pty.openpty()
    argv = ("setsid", "--ctty", str(PROGRAM), *RESTORE, "--output", "report.json", "--events", "events")
    streams = {"stdin": end, "stdout": end, "stderr": end}
    process = subprocess.Popen(argv, cwd=workspace.directory, env=os.environ | {"TERM": "xterm"}, **streams)  # type: ignore[call-overload] # noqa: S603 - the program under test
    request.addfinalizer(process.kill)  # A run that hangs would keep its locks during the next test.
    os.close(end)
    await_log(workspace, process, "/stop-member")
    assert subprocess.run(["pgrep", "-g", str(process.pid), "-x", "ssh"], check=False).returncode == 0  # noqa: S603, S607 - procps
    os.close(controller)
    for number in (signal.SIGHUP, signal.SIGINT, signal.SIGTERM):
        os.killpg(process.pid, number)
    run = workspace.finish(process)
    assert run.code == 0, run.report
    assert {step["status"] for step in run.cluster["plan"]} == {"done"}
    assert json.dumps(run.report) == NO_ADVICE
    assert json.loads((workspace.directory / "events").read_text().splitlines()[-1])["status"] == "0"
    assert_serves(workspace)


def test_a_restore_does_not_wait_for_a_stalled_terminal(workspace: Workspace) -> None:
    terminal = Terminal(workspace.directory, *RESTORE, TERM="xterm")
    with closing(terminal):
        await_log(workspace, terminal.process, "/stop-member")
        termios.tcflow(terminal.end, termios.TCOOFF)  # Ctrl-S does the same.
        terminal.process.terminate()
        await_log(workspace, terminal.process, "run finished: exit code 0")
        assert_serves(workspace)
        termios.tcflow(terminal.end, termios.TCOON)
        assert terminal.ended() == 0
    assert re.sub(r"\x1b\[[\d;]*m", "", terminal.shown.decode()) == NO_ADVICE
    assert b"finishing" in terminal.shown


def test_a_script_and_a_runbook_complete_their_restore_and_never_advise_it_again(workspace: Workspace) -> None:
    path = workspace.directory / "own.py"
    path.write_text(f"{SCRIPT}restore(load_workspace(), confirm='example')\nprint('went on')\n")
    run = struck(workspace, "/stop-member", sys.executable, "own.py")
    assert run.out == ""
    assert run.err.splitlines()[-1] == Mentions("RunInterrupted", "restore is complete", without="again")
    assert_serves(workspace)

    path.write_text(f"{SCRIPT}script(own)\n")
    run = struck(workspace, "/stop-member", sys.executable, "own.py")
    assert (run.code, run.out + run.err) == (0, NO_ADVICE)
    run = struck(workspace, "/stop-member", sys.executable, "own.py", "--more")
    assert (run.code, run.err) == (130, Mentions("restore of example is complete"))
    assert run.out + run.err == Mentions("example", without="command again")
    assert_serves(workspace)


def test_a_restore_that_continues_a_killed_one_is_not_stopped(workspace: Workspace) -> None:
    with Watched(workspace, *RESTORE) as killed:
        killed.step("step-finished", "stop-member")
    workspace.lab.run("node-2", "rm -r /var/lib/etcd/*restored*")  # It begins with a step that stops nothing.
    run = struck(workspace, "/restore-data", str(PROGRAM), *RESTORE)
    assert (run.code, run.out + run.err) == (0, NO_ADVICE)
    assert_serves(workspace)


def test_a_recovery_is_not_stopped_between_its_rounds(workspace: Workspace) -> None:
    for node in NODES:
        apiserver.place(workspace.lab, node)
    for node in NODES[1:]:
        workspace.lab.run(node, "pkill -KILL -x etcd; find /var/lib/etcd -mindepth 1 -delete")
    workspace.lab.run(NODES[0], "pkill -KILL -x etcd")  # Otherwise it may still take itself for the leader.
    run = struck(workspace, "/stop-member", str(PROGRAM), "recover", "--confirm", "example", "--output", "report.json")
    assert (run.code, run.out + run.err) == (0, NO_ADVICE)
    assert sorted(step["host"] for step in run.steps("start-apiserver") if step["status"] == "done") == list(NODES)
    for node in NODES:
        assert workspace.lab.run(node, f"{ETCDCTL} put /alive yes").stdout == "OK\n"


@pytest.mark.parametrize("group", [False, True])
def test_workers_stop_after_their_step_whether_or_not_the_signal_reaches_them(
    workspace: Workspace, group: bool
) -> None:
    workspace.inventory(data={"etcd_snapshot_count": 5000})
    use_jump_host(workspace)
    argv = (str(PROGRAM), "deploy", "--processes", "2", "--output", "report.json")
    run = struck(workspace, "step started: node-", *argv, group=group)
    assert (run.code, run.err) == (130, Mentions("finishing", "interrupted", lines=2))
    assert [step["status"] for step in run.steps("replace-manifest")] == ["done", "skipped", "skipped"]


def test_a_change_keeps_its_exit_code_if_the_disk_is_full(workspace: Workspace) -> None:
    full = full_device(workspace.directory)
    argv = (str(PROGRAM), *RESTORE, "--events", str(full), "--output", str(full))
    run = workspace.finish(workspace.launch("sh", "-c", f'exec "$@" >{full}', "sh", *argv))
    assert run.code == 0, run.err
    assert run.err.splitlines() == [Mentions("--output", "No space left"), Mentions("stdout", "No space left")]
    assert_serves(workspace)
