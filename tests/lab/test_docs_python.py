"""Each example of the pages in docs/python/, run on the hosts of a lab as a user runs it."""

from __future__ import annotations

import json
import os
import subprocess
import sys
import threading
from http.server import BaseHTTPRequestHandler, HTTPServer
from typing import TYPE_CHECKING

import pytest

from nornir_etcd.lab.reset import wipe_hosts
from tests.lab.examples import EXAMPLES, PYTHON_PAGES
from tests.lab.workspace import Workspace
from tests.mentions import Mentions

if TYPE_CHECKING:
    from collections.abc import Iterator

    from nornir_etcd.lab import Lab

pytestmark = pytest.mark.lab

SAID = {
    "Verify, and set the exit code": (1, "cert.expiring"),
    "Send a summary to a chat": (0, ""),
    "Renew certificates that expire soon": (0, "nothing was due"),
    "Change one cluster after the other": (0, "CRITICAL example: "),
    "Interrupt a run": (0, "deploy: 3 of 3 members healthy, nothing changed"),
    "Save a backup": (0, ".tar.zst\n"),
    "Use tables": (0, "node-1  10."),
    "Report only what has changed": (0, ""),
    "Deploy with plain Nornir": (0, ""),  # test_named_tasks.py runs it on empty hosts
    "Add your own tasks": (0, "leader, load "),
    "Read and write keys": (0, "<KeyValue '/example/greeting': 5 bytes, version 1, "),
    "Add your own check": (1, "acme.revisions"),
    "Add your own output format": (0, ""),
    "Progress, questions and logs": (0, "log of node-1: the last 15 distinct messages in "),
}
"""The exit code of each example, and what it prints."""


@pytest.fixture(scope="module")
def workspace(lab: Lab, tmp_path_factory: pytest.TempPathFactory) -> Workspace:
    """A healthy cluster whose certificates are called critical, so that there is something to report."""
    made = Workspace(wipe_hosts(lab), tmp_path_factory.mktemp("workspace"))
    made.inventory()
    made.deployed()
    made.inventory(data={"etcd_cert_critical_days": 400})
    return made


@pytest.fixture
def posted(monkeypatch: pytest.MonkeyPatch) -> Iterator[list[str]]:
    """What a chat at CHAT_WEBHOOK gets."""
    texts: list[str] = []

    class Chat(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            texts.append(json.loads(self.rfile.read(int(self.headers["Content-Length"])))["text"])
            self.send_response(200)
            self.end_headers()

        def log_message(self, *_: object) -> None:
            """Print nothing."""

    with HTTPServer(("127.0.0.1", 0), Chat) as server:
        monkeypatch.setenv("CHAT_WEBHOOK", f"http://127.0.0.1:{server.server_port}/")
        thread = threading.Thread(target=server.serve_forever)
        thread.start()
        yield texts
        server.shutdown()
        thread.join()


def run(workspace: Workspace, title: str) -> str:
    """Run an example as a script, and return what it prints."""
    (workspace.directory / "example.py").write_text(EXAMPLES[title].replace("master-1", "node-1"), encoding="utf-8")
    done = subprocess.run(
        [sys.executable, "example.py", "-v"],
        cwd=workspace.directory,
        env={**os.environ, "COLUMNS": "160"},
        capture_output=True,
        text=True,
        timeout=120,
        check=False,
    )
    code, said = SAID[title]
    assert (done.returncode, "Traceback" in done.stderr) == (code, False), done.stderr
    assert said in done.stdout
    return done.stdout


def test_every_example_is_run() -> None:
    assert list(EXAMPLES) == list(SAID)
    assert PYTHON_PAGES.count("```python\n") == len(SAID)


@pytest.mark.parametrize("title", [title for title, (_, said) in SAID.items() if said])
def test_an_example_prints_what_it_promises(workspace: Workspace, title: str) -> None:
    run(workspace, title)


def test_the_chat_gets_what_is_critical(workspace: Workspace, posted: list[str]) -> None:
    run(workspace, "Send a summary to a chat")
    (text,) = posted
    assert text.splitlines()[0] == Mentions("etcd CRITICAL example: all members:", "certificate expires")


def test_the_own_format_has_every_finding(workspace: Workspace) -> None:
    run(workspace, "Add your own output format")
    assert "critical,node-1,cert.expiring," in (workspace.directory / "findings.csv").read_text(encoding="utf-8")


def test_the_second_report_is_compared_with_the_first(workspace: Workspace) -> None:
    assert run(workspace, "Report only what has changed").startswith("CRITICAL example: all members: its certificate ")
    assert "cert.expiring" not in run(workspace, "Report only what has changed")
