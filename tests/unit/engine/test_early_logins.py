"""The command line logs in while it still loads modules."""

from __future__ import annotations

import socket
import subprocess
import sys
from typing import TYPE_CHECKING

import pytest

from tests.unreachable_fleet import write_fleet

if TYPE_CHECKING:
    from pathlib import Path

# It stops the program where it begins to load the checks, until its stdin ends.
PAUSED = """
import os, sys
def pause(event, arguments):
    if event == "import" and arguments[0] == "nornir_etcd.checks":
        sys.stdin.read()
        os._exit(0)
sys.addaudithook(pause)
from nornir_etcd.cli.__main__ import main
main()
"""


@pytest.mark.costly
@pytest.mark.parametrize("command", ["verify", "deploy"])
def test_the_host_is_greeted_before_the_checks_are_loaded(tmp_path: Path, command: str) -> None:
    hosts = write_fleet(tmp_path, [""]) / "hosts.yaml"
    with socket.create_server(("127.9.0.1", 0)) as server:
        server.settimeout(60)
        hosts.write_text(hosts.read_text().replace("port: 1\n", f"port: {server.getsockname()[1]}\n"))
        paused = [sys.executable, "-c", PAUSED, command]
        run = subprocess.Popen(paused, cwd=tmp_path, stdin=subprocess.PIPE)  # noqa: S603 - the program under test
        with run, server.accept()[0] as connection:
            assert connection.recv(8) == b"SSH-2.0-"
    assert run.returncode == 0, "it did not stop at the checks"
