"""The password for sudo and the passphrase of the CA's key, asked for on a terminal."""

from __future__ import annotations

import os
import pty
import signal
import subprocess
from typing import TYPE_CHECKING

import pytest

from tests.mentions import Mentions
from tests.unit.cli.terminal import Terminal
from tests.unit.program import PROGRAM, run, start

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

PASSWORD = "PASS-NOT-SHOWN"  # noqa: S105 - the point of the test


@pytest.fixture
def workspace(tmp_path: Path) -> Path:
    """One member at an address where nothing is."""
    extras = "{ssh_strict: false, conn_timeout: 1}"
    host = f"{{hostname: 127.0.0.1, port: 1, groups: [etcd], connection_options: {{netmiko: {{extras: {extras}}}}}}}"
    (tmp_path / "hosts.yaml").write_text(f"node-1: {host}\n")
    (tmp_path / "groups.yaml").write_text("etcd: {}\n")
    logging = "{log_file: nornir.log, level: DEBUG, loggers: [nornir, nornir_etcd, netmiko, paramiko]}"
    (tmp_path / "config.yaml").write_text(f"logging: {logging}\n")
    return tmp_path


@pytest.fixture
def terminal(workspace: Path) -> Iterator[Terminal]:
    made = Terminal(workspace, "verify", "--ask-sudo-password", "--output", "report.json")
    yield made
    made.close()


@pytest.mark.costly
def test_a_password_is_asked_for_once_and_shown_nowhere(terminal: Terminal, workspace: Path) -> None:
    terminal.read_until(b"Password for sudo")
    assert not terminal.echoes
    os.write(terminal.controller, f"{PASSWORD}\n".encode())
    assert terminal.ended() in {1, 4}  # nothing of it could be verified
    assert terminal.echoes
    assert terminal.shown.count(b"Password for sudo") == 1
    assert b"refuse" in terminal.shown
    told = terminal.shown.decode() + (workspace / "nornir.log").read_text() + (workspace / "report.json").read_text()
    assert PASSWORD not in told


@pytest.mark.costly
def test_an_interrupt_while_it_is_asked_for_gives_the_echo_back(terminal: Terminal) -> None:
    terminal.read_until(b"Password for sudo")
    terminal.process.send_signal(signal.SIGINT)
    assert terminal.ended() == 130
    assert terminal.echoes


@pytest.mark.costly
def test_no_answer_is_an_error(terminal: Terminal) -> None:
    terminal.read_until(b"Password for sudo")
    os.write(terminal.controller, b"\n")
    assert terminal.ended() == 2
    assert b"--ask-sudo-password: the password for sudo on the hosts was not entered" in terminal.shown


@pytest.mark.costly
def test_without_a_terminal_nothing_is_asked(workspace: Path) -> None:
    done = run(PROGRAM, "verify", "-K", cwd=workspace)
    assert done.code == 2
    assert done.err.splitlines()[0] == Mentions("error: --ask-sudo-password:", "no terminal")


@pytest.mark.costly
def test_ci_is_never_asked(workspace: Path) -> None:
    controller, end = pty.openpty()
    process = start(
        PROGRAM, "verify", "-K", cwd=workspace, env={"CI": "true"}, stdin=end, stdout=end, stderr=subprocess.PIPE
    )
    _, err = process.communicate(timeout=60)
    os.close(controller)
    os.close(end)
    assert process.returncode == 2
    assert b"there is no terminal to ask on" in err


@pytest.mark.costly
def test_both_secrets_are_asked_for_the_passphrase_twice_and_shown_nowhere(workspace: Path) -> None:
    terminal = Terminal(workspace, "certs", "--ask-ca-passphrase", "--ask-sudo-password")
    try:
        terminal.read_until(b"Password for sudo on the hosts: ")
        os.write(terminal.controller, f"{PASSWORD}\n".encode())
        for prompt in (b"Passphrase of the CA's key: ", b"The passphrase of the CA's key again: "):
            terminal.read_until(prompt)
            assert not terminal.echoes
            os.write(terminal.controller, f"CA-{PASSWORD}\n".encode())
        assert terminal.ended() == 3  # the host cannot be reached, so nothing is changed
        assert terminal.echoes
        assert PASSWORD not in terminal.shown.decode() + (workspace / "nornir.log").read_text()
    finally:
        terminal.close()


@pytest.mark.costly
def test_no_passphrase_and_no_terminal_are_errors_that_name_the_other_sources(workspace: Path) -> None:
    done = run(PROGRAM, "certs", "--ask-ca-passphrase", cwd=workspace)
    assert done.code == 2
    assert done.err == (
        Mentions(
            "error: --ask-ca-passphrase:", "no terminal", "etcd_ca_passphrase_file", "etcd_ca_passphrase_env", lines=1
        )
    )


@pytest.mark.costly
def test_a_passphrase_that_is_another_the_second_time_is_an_error(workspace: Path) -> None:
    terminal = Terminal(workspace, "certs", "--ask-ca-passphrase")
    try:
        for prompt, answer in ((b"Passphrase of", f"{PASSWORD}\n"), (b"The passphrase of", f"{PASSWORD}x\n")):
            terminal.read_until(prompt)
            os.write(terminal.controller, answer.encode())
        assert terminal.ended() == 2
        assert b"the two entries of the passphrase of the CA's key differ" in terminal.shown
        assert PASSWORD.encode() not in terminal.shown
    finally:
        terminal.close()
    assert not (workspace / "certs").exists()
