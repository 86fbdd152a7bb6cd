"""Ctrl-C on a terminal, at any moment: one line, no traceback, and a terminal as it was."""

from __future__ import annotations

import fcntl
import os
import pty
import re
import signal
import subprocess
import sys
import time
from typing import TYPE_CHECKING

import pytest

from nornir_etcd.engine.display.bars import TransferBars
from tests.mentions import Mentions
from tests.unit.cli.terminal import Terminal
from tests.unit.program import PROGRAM, run, start

if TYPE_CHECKING:
    from pathlib import Path

pytestmark = pytest.mark.costly


def shown(terminal: Terminal) -> list[str]:
    """Return the lines that the terminal got, without the progress display and the echo of Ctrl-C."""
    text = re.sub(r"\x1b\[[?\d;]*[a-zA-Z]|\^C|\0end\0", "", terminal.shown.decode())
    return [line.strip() for line in text.splitlines() if line.strip()]


@pytest.mark.parametrize("delay", [0.2, 0.3, 0.4, 0.6])
def test_it_ends_the_program_while_its_modules_load(tmp_path: Path, delay: float) -> None:
    """The first moment is Python's own start, which no program can change: it is over when a module is loaded."""
    code = (
        "import signal, sys, threading, time\n"
        "from nornir_etcd.cli.__main__ import main\n"
        f"threading.Timer({delay} / 2, signal.raise_signal, [signal.SIGINT]).start()\n"
        "sys.argv = ['nornir-etcd', 'report', 'show', '-']\n"
        "main()\n"
    )
    with start(
        sys.executable, "-c", code, cwd=tmp_path, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE
    ) as process:
        assert process.stdout is not None
        assert process.stderr is not None
        assert process.wait(30) == 130
        assert (process.stdout.read(), process.stderr.read()) == (b"", b"interrupted; nothing was changed\n")


@pytest.mark.parametrize("times", [1, 3])
def test_at_a_question_it_gives_the_echo_back_however_often_it_is_pressed(tmp_path: Path, times: int) -> None:
    (tmp_path / "hosts.yaml").write_text("node-1: {hostname: 127.0.0.1, groups: [etcd]}\n")
    (tmp_path / "groups.yaml").write_text("etcd: {}\n")
    (tmp_path / "config.yaml").write_text("logging: {enabled: false}\n")
    terminal = Terminal(tmp_path, "deploy", "--ask-sudo-password")
    try:
        terminal.read_until(b"Password for sudo on the hosts: ")
        for _ in range(times):
            terminal.process.send_signal(signal.SIGINT)
        assert terminal.ended() == 130
        assert terminal.echoes
        assert shown(terminal) == ["Password for sudo on the hosts:", "interrupted; nothing was changed"]
    finally:
        terminal.close()


def test_it_ends_a_question_although_nothing_wakes_the_wait_for_the_answer(tmp_path: Path) -> None:
    """As when it comes just before that wait: here another thread gets the signal, and so the wait goes on."""
    code = (
        "import signal, threading, time\n"
        "from nornir_etcd.cli import interrupt, prompts\n"
        "interrupt.on_interrupt('nothing was changed')\n"
        "def press():\n"
        "    time.sleep(0.5)\n"
        "    signal.pthread_kill(threading.get_ident(), signal.SIGINT)\n"
        "    time.sleep(60)\n"
        "threading.Thread(target=press, daemon=True).start()\n"
        "prompts.{question}\n"
    )
    for question in ("confirm('Sure?')", "ask('-K', 'password', instead='')"):
        controller, end = pty.openpty()
        argv = (sys.executable, "-c", code.format(question=question))
        with start(*argv, cwd=tmp_path, stdin=end, stdout=end, stderr=end, start_new_session=True) as process:
            try:
                assert process.wait(30) == 130, question
            finally:
                process.kill()
                os.close(controller)
                os.close(end)


def test_it_removes_the_progress_display_and_names_what_was_in_progress(tmp_path: Path) -> None:
    code = (
        "import signal, threading, time, types\n"
        "from nornir_etcd.cli.interrupt import on_interrupt\n"
        "from nornir_etcd.cli.progress import ProgressProcessor\n"
        "with ProgressProcessor() as progress:\n"
        "    on_interrupt('run it again', progress.interrupted)\n"
        "    for name, task in (('node-1', 'start-member'), ('node-2', 'observe_host'), ('node-3', 'observe_host')):\n"
        "        progress.task_instance_started(types.SimpleNamespace(name=task), types.SimpleNamespace(name=name))\n"
        "    time.sleep(0.5)\n"
        "    signal.raise_signal(signal.SIGINT)\n"
    )
    controller, end = os.openpty()
    with start(sys.executable, "-c", code, cwd=tmp_path, env={"TERM": "xterm"}, stderr=end) as process:
        os.close(end)
        text = b""
        while not text.endswith(b"run it again\r\n"):
            text += os.read(controller, 4096)
        assert process.wait(30) == 130
    os.close(controller)
    *_, last = text.decode().split("\x1b[?25h")
    assert last == Mentions("interrupted", "node-1: start-member", "node-2, node-3: reading", "again", lines=2)
    assert text.count(b"\x1b[2K") > text.count(b"start-member") - 1, "the lines are erased"


def test_files_that_are_being_sent_are_named() -> None:
    with TransferBars() as transfers:
        transfers.begin("node-1", 10)(10)
        transfers.begin("node-2", 10)(5)
        assert transfers.stop_and_describe() == "node-2: sending"


def test_a_stopped_terminal_does_not_keep_it(tmp_path: Path) -> None:
    code = (
        "import signal, time\n"
        "from nornir_etcd.cli import interrupt\n"
        "interrupt.MAX_EXIT_SECONDS = 1\n"
        "interrupt.on_interrupt('', lambda: time.sleep(60) or '')\n"
        "signal.raise_signal(signal.SIGINT)\n"
    )
    began = time.monotonic()
    with start(sys.executable, "-c", code, cwd=tmp_path) as process:
        assert process.wait(30) == 130
    assert time.monotonic() - began < 20


def test_the_report_on_the_terminal_may_be_cut(tmp_path: Path) -> None:
    """The reader does not read, so that the program is still printing."""
    with start(PROGRAM, "report", "schema", cwd=tmp_path, stdout=subprocess.PIPE, stderr=subprocess.PIPE) as process:
        assert process.stdout is not None
        assert process.stderr is not None
        fcntl.fcntl(process.stdout, fcntl.F_SETPIPE_SZ, 4096)
        process.stdout.read(1)
        process.send_signal(signal.SIGINT)
        assert process.wait(30) == 130
        assert process.stderr.read() == b"interrupted; nothing was changed\n"


def test_a_run_that_changes_hosts_finishes_its_step_unless_it_is_pressed_again(tmp_path: Path) -> None:
    code = (
        "import signal, types\n"
        "from nornir_etcd.cli.interrupt import on_interrupt\n"
        "from nornir_etcd.cli.progress import ProgressProcessor\n"
        "from nornir_etcd.report.events import Event\n"
        "with ProgressProcessor() as progress:\n"
        "    on_interrupt('run it again', progress.interrupted, finish=progress.finish)\n"
        "    host = types.SimpleNamespace(name='node-1')\n"
        "    progress.task_instance_started(types.SimpleNamespace(name='{step}'), host)\n"
        "    progress.show_event(Event('step-started', 'upgrade', step='node-1/{step}'))\n"
        "    signal.raise_signal(signal.SIGINT)\n"
        "    signal.raise_signal(signal.SIGINT)\n"
    )
    finishing = Mentions("finishing", "node-1: upgrade-member", "Ctrl-C")
    for step, before, advice in (("upgrade-member", [finishing], "verify"), ("save-backup", [], "again")):
        done = run(sys.executable, "-c", code.replace("{step}", step), cwd=tmp_path)
        last = Mentions("interrupted", f"node-1: {step}", advice)
        assert (done.code, done.err.splitlines()) == (130, [*before, last])
