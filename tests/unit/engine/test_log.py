"""What is written to nornir.log, with the shipped format."""

from __future__ import annotations

import re
import sys
from typing import TYPE_CHECKING

import pytest

from tests.unit.program import PROGRAM, ROOT, run

if TYPE_CHECKING:
    from pathlib import Path

LINE = r"\d{4}-\d\d-\d\d \d\d:\d\d:\d\d,\d{3} (INFO|WARNING|ERROR) \S.*"
SCRIPT = """
from nornir_etcd import verify
from nornir_etcd.cli import script
from nornir_etcd.exceptions import CommandFailed

def greet(task, password):
    task.run(task=inner)

def inner(task):
    raise {error}

def main(nr):
    nr.run(task=greet, password="PASS-NOT-SHOWN")
    return verify(nr)

script(main)
"""


PLAIN = """
from nornir import InitNornir
from nornir_etcd import clusters_in, verify
from nornir_etcd.tasks import place_files

nr = InitNornir(config_file="config.yaml")
verify(nr)
nr.run(task=lambda task, word: word, name="greet", word="hello")
nr.run(task=place_files, cluster=clusters_in(nr.inventory)[0][0])
"""


def logged(folder: Path, error: str = "", script: str = SCRIPT) -> str:
    """Return the log of a script with a task that fails, and then verify of a host that does not answer."""
    logging = (ROOT / "config.yaml").read_text(encoding="utf-8").partition("\nlogging:")[2]
    (folder / "config.yaml").write_text(f"logging:{logging}", encoding="utf-8")
    (folder / "groups.yaml").write_text("etcd: {}\n", encoding="utf-8")
    (folder / "hosts.yaml").write_text("node-1: {hostname: 127.0.0.1, port: 1, groups: [etcd]}\n", encoding="utf-8")
    (folder / "own.py").write_text(script.format(error=error), encoding="utf-8")
    run(sys.executable, "own.py", cwd=folder)
    return (folder / "nornir.log").read_text(encoding="utf-8")


@pytest.mark.costly
def test_each_event_is_one_readable_line(tmp_path: Path) -> None:
    text = logged(tmp_path, "CommandFailed('a command', host='node-1', found='two\\nlines')")
    lines = text.splitlines()
    assert [line for line in lines if not re.fullmatch(LINE, line)] == []
    said = [line.split(" ", 3)[3] for line in lines]
    assert said[:4] == [
        "task greet: 1 hosts",
        "node-1: a command: two lines",
        "verify: run started",
        next(line for line in said if line.startswith("node-1: no SSH session with 127.0.0.1:1: ")),
    ]
    assert said[-1] == "verify: run finished: exit code 1"
    assert "PASS-NOT-SHOWN" not in text
    assert max(map(len, lines)) < 300


@pytest.mark.costly
def test_an_internal_error_keeps_its_traceback(tmp_path: Path) -> None:
    text = logged(tmp_path, "ValueError('a bug')")
    assert text.count("Traceback (most recent call last)") == 1, "once, and not again for the task around it"
    assert "ValueError: a bug" in text


@pytest.mark.costly
def test_a_program_with_its_own_nornir_gets_the_same_lines_and_keeps_those_of_its_own_tasks(tmp_path: Path) -> None:
    lines = logged(tmp_path, script=PLAIN).splitlines()
    assert [line for line in lines if not re.fullmatch(LINE, line) or len(line) > 300] == []
    (tmp_path / "nornir.log").unlink()
    run(PROGRAM, "verify", cwd=tmp_path)
    command = [line.split(" ", 2)[2] for line in (tmp_path / "nornir.log").read_text(encoding="utf-8").splitlines()]
    program = [line.split(" ", 2)[2] for line in lines]
    assert program[: len(command)] == command
    own, ours, *_, error = program[len(command) :]
    assert own == "INFO Running task 'greet' with args {'word': 'hello'} on 1 hosts"
    assert ours == "INFO task place_files: 1 hosts"
    assert error.startswith("ERROR node-1: ")
