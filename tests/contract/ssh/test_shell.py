"""The task `shell`, with a real sshd."""

from __future__ import annotations

import time
from concurrent.futures import ThreadPoolExecutor
from typing import TYPE_CHECKING, Any

from nornir.core import Nornir
from nornir.core.inventory import Defaults, Groups, Hosts, Inventory
from nornir.plugins.runners import SerialRunner
from nornir_utils.plugins.functions import print_result

from nornir_etcd.exceptions import CommandFailed, CommandTimeout, ConnectionLost
from nornir_etcd.ssh.session import connect
from nornir_etcd.ssh.sudo import sudo_launcher
from nornir_etcd.tasks import shell
from tests import proc

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

    import pytest
    from conftest import Server


def result_of(sshd: Server, command: str, *, dry_run: bool = False, **options: Any) -> Any:
    nr = Nornir(Inventory(Hosts({"node-1": sshd.host()}), Groups(), Defaults()), runner=SerialRunner())
    nr.data.dry_run = dry_run
    return nr.run(task=shell, command=command, **({"sudo": False} | options))["node-1"][0]


def wait_for(path: Path) -> None:
    deadline = time.monotonic() + 60
    while not path.exists():
        assert time.monotonic() < deadline, path
        time.sleep(0.02)


def test_a_failure_keeps_the_output_out_of_the_error(sshd: Server) -> None:
    result = result_of(sshd, r"cat; echo secret; printf '\377\n' >/dev/stderr; exit 3")
    assert (result.failed, result.exit_code, result.result) == (True, 3, "secret\n\ufffd\n")
    assert isinstance(result.exception, CommandFailed)
    assert "secret" not in str(result.exception)


def test_print_result_shows_the_exit_code_of_a_failure(sshd: Server, capsys: pytest.CaptureFixture[str]) -> None:
    print_result(result_of(sshd, "exit 37"))
    assert "exit code 37" in capsys.readouterr().out


def test_long_output_keeps_its_end_and_a_daemon_does_not_delay_it(sshd: Server) -> None:
    result = result_of(sshd, "sleep 20 & seq 3000000; exit 1", accept=(1,), timeout=15)
    assert (result.failed, result.changed) == (False, True)
    assert result.result.endswith("\n3000000\n")
    assert result.result.partition("\n")[0].endswith("earlier bytes left out]")


def test_the_deadline_also_ends_children_in_other_sessions(sshd: Server) -> None:
    result = result_of(sshd, "setsid sleep 60 & echo $!; wait", timeout=2)
    assert isinstance(result.exception, CommandTimeout)
    assert not proc.runs(int(result.result))


def test_a_dry_run_only_runs_what_changes_nothing(sshd: Server, tmp_path: Path) -> None:
    assert result_of(sshd, f"touch {tmp_path}/ran", dry_run=True).exit_code is None
    assert not (tmp_path / "ran").exists()
    assert result_of(sshd, "echo read", dry_run=True, changes=False).result == "read\n"


def test_a_command_outlives_its_session_and_the_task_fails(sshd: Server, tmp_path: Path) -> None:
    command = f"cd {tmp_path}; touch begun; until [ -e cut ]; do sleep 0.05; done; echo more; touch ended"
    with ThreadPoolExecutor(1) as pool:
        running = pool.submit(result_of, sshd, command)
        wait_for(tmp_path / "begun")
        sshd.cut()
        result = running.result()
    (tmp_path / "cut").touch()
    assert (result.failed, result.changed, result.exit_code) == (True, True, None)
    assert isinstance(result.exception, ConnectionLost)
    assert "it may still run" in str(result.exception)
    wait_for(tmp_path / "ended")


def test_a_command_runs_through_sudo_unless_it_is_asked_not_to(
    start_sshd: Callable[..., Server], tmp_path: Path
) -> None:
    """A test cannot add a user or a rule for sudo, so sudo is a stand-in. As root, the session would not choose it."""
    (tmp_path / "sudo").write_text('#!/bin/sh\nwhile [ "$1" != sh ]; do shift; done\nBY_SUDO=yes exec "$@"\n')
    (tmp_path / "sudo").chmod(0o755)
    host = start_sshd(f'ForceCommand PATH={tmp_path}:$PATH; eval "$SSH_ORIGINAL_COMMAND"').host()
    nr = Nornir(Inventory(Hosts({host.name: host}), Groups(), Defaults()), runner=SerialRunner())
    connect(host, nr.config).launcher = sudo_launcher("not shown", "0f" * 16)
    command = 'cat; echo "$BY_SUDO"; exit 3'
    results = [nr.run(task=shell, command=command, sudo=sudo, on_failed=True)[host.name] for sudo in (True, False)]
    assert [(result.result, result.exit_code) for result in results] == [("yes\n", 3), ("\n", 3)]
