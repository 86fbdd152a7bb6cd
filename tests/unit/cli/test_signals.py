"""Signals, a terminal that closes and a full disk: no step is cut off, and the exit code says what was done."""

from __future__ import annotations

import json
import os
import pty
import signal
import subprocess
import sys
import time
from contextlib import contextmanager, suppress
from typing import TYPE_CHECKING, Any

import pytest

from tests.mentions import Mentions
from tests.unit.program import PROGRAM, full_device, start
from tests.unreachable_fleet import write_fleet

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator
    from pathlib import Path

pytestmark = pytest.mark.costly

SECONDS = 60
RUNBOOK = """
import time
from pathlib import Path
from nornir_etcd import load_workspace, runbook
from nornir_etcd.cli import script
from nornir_etcd.report.outputs import output

def wait(task=None, word="step"):
    Path(f"{word}-begun").touch()
    for _ in range(1200):
        if Path(f"{word}-may-end").exists():
            break
        time.sleep(0.05)
    Path(f"{word}-ended").touch()

@output(".slow")
def slow(report):
    wait(word="report")
    return "written"

@runbook(reads_only=True)
def own(run, more: bool = False):
    run.read(task=wait)
    if more:
        run.read(task=lambda task: Path("second-step").touch(), name="second")

if __name__ == "__main__":
"""
ALL = (signal.SIGHUP, signal.SIGHUP, signal.SIGTERM, signal.SIGINT, signal.SIGTERM, signal.SIGHUP)
"""Any number of signals, with only one Ctrl-C."""


@pytest.fixture
def folder(tmp_path: Path) -> Path:
    write_fleet(tmp_path, [""])
    (tmp_path / "own.py").write_text(f"{RUNBOOK}    script(own)\n")
    return tmp_path


def wait_until(condition: Callable[[], object]) -> None:
    deadline = time.monotonic() + SECONDS
    while not condition():
        assert time.monotonic() < deadline
        time.sleep(0.02)


@contextmanager
def started(folder: Path, *argv: str, **streams: Any) -> Iterator[subprocess.Popen[bytes]]:
    """Start a command in a process group of its own, by default with its output in the files out and err."""
    with (folder / "out").open("w") as out, (folder / "err").open("w") as err:
        options = {"stdin": subprocess.DEVNULL, "stdout": out, "stderr": err, "start_new_session": True} | streams
        process = start(*argv, cwd=folder, env={"TERM": "xterm"}, **options)
    with process:
        try:
            yield process
        finally:
            with suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)


def strike(folder: Path, process: subprocess.Popen[bytes], *signals: int, at: str = "step") -> int:
    """Send signals while a step runs, let the step end, and return the exit code."""
    wait_until((folder / f"{at}-begun").exists)
    for number in signals:
        os.killpg(process.pid, number)
        time.sleep(0.1)  # Otherwise two of a kind would arrive as one.
    time.sleep(0.6)  # A signal just before a wait is handled half a second later.
    (folder / f"{at}-may-end").touch()
    return process.wait(SECONDS)


def text(folder: Path, name: str) -> str:
    return (folder / name).read_text()


def statuses(folder: Path) -> list[str]:
    return [step["status"] for cluster in json.loads(text(folder, "r.json"))["clusters"] for step in cluster["plan"]]


def last_event(folder: Path) -> tuple[str, str]:
    event = json.loads(text(folder, "events").splitlines()[-1])
    return event["event"], event["status"]


OWN = (sys.executable, "own.py", "--output", "r.json", "--events", "events")


@pytest.mark.parametrize("clusters", [1, 3])
def test_a_run_whose_last_steps_were_running_is_complete(folder: Path, clusters: int) -> None:
    write_fleet(folder, [""] * clusters)
    with started(folder, *OWN) as process:
        wait_until(lambda: (folder / "events").exists() and text(folder, "events").count("step-started") == clusters)
        assert strike(folder, process, *ALL) == 0, text(folder, "err")
    assert statuses(folder) == ["done"] * clusters
    assert last_event(folder) == ("run-finished", "0")
    assert text(folder, "err").splitlines()[-1] == Mentions("own is complete")
    assert text(folder, "out") + text(folder, "err") == Mentions(
        "c0", without=["command again", "stopped between", "Traceback"]
    )


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM, signal.SIGHUP])
def test_each_signal_finishes_the_step_and_starts_no_other(folder: Path, number: int) -> None:
    with started(folder, *OWN, "--more") as process:
        assert strike(folder, process, number) == 130
    assert statuses(folder) == ["done"]
    assert last_event(folder) == ("run-finished", "130")
    assert text(folder, "err").splitlines()[-1] == Mentions("interrupted", "command again")


def test_only_a_second_ctrl_c_ends_it_at_once_and_it_does_not_advise_itself(folder: Path) -> None:
    with started(folder, *OWN) as process:
        assert strike(folder, process, signal.SIGINT, signal.SIGINT) == 130
    assert not (folder / "step-ended").exists()
    assert text(folder, "err").splitlines()[-1] == Mentions("interrupted", "nornir-etcd verify", without="again")
    assert json.loads(text(folder, "r.json"))["clusters"][0]["error"] == Mentions("interrupted")
    assert last_event(folder) == ("run-finished", "130")


def test_under_nohup_sighup_stays_ignored(folder: Path) -> None:
    with started(folder, "nohup", *OWN, "--more") as process:
        assert strike(folder, process, signal.SIGHUP) == 0
    assert statuses(folder) == ["done", "done"]


def test_signals_while_the_report_is_written_change_nothing(folder: Path) -> None:
    (folder / "step-may-end").touch()
    with started(folder, *OWN, "--output", "r.slow") as process:
        assert strike(folder, process, *ALL, at="report") == 0
    assert text(folder, "r.slow") == "written"
    assert text(folder, "out") == Mentions("c0")


@contextmanager
def on_terminal(folder: Path, *argv: str) -> Iterator[tuple[subprocess.Popen[bytes], int]]:
    """Start a command with a controlling terminal. The caller closes the terminal's other end, which is yielded too."""
    controller, end = pty.openpty()
    streams = {"stdin": end, "stdout": end, "stderr": end, "start_new_session": False}
    with started(folder, "setsid", "--ctty", *argv, **streams) as process:
        os.close(end)
        yield process, controller


def test_a_terminal_that_closes_cuts_nothing_off(folder: Path) -> None:
    with on_terminal(folder, *OWN) as (process, controller):
        wait_until((folder / "step-begun").exists)
        os.close(controller)
        assert strike(folder, process, signal.SIGHUP) == 0
    assert statuses(folder) == ["done"]


def test_a_terminal_that_closes_at_a_password_leaves_the_reason_in_the_output(folder: Path) -> None:
    with on_terminal(folder, PROGRAM, "deploy", "-K", "--output", "r.json") as (process, controller):
        assert b"Password" in os.read(controller, 4096)
        os.close(controller)
        assert process.wait(SECONDS) in {2, 130}  # It notices either the end of its input, or the signal.
    assert json.loads(text(folder, "r.json"))["clusters"][0]["outcome"] == "failed"


@pytest.mark.parametrize("ending", ["signal", "closed terminal"])
def test_a_question_during_a_change_is_answered_with_no(folder: Path, ending: str) -> None:
    """Another cluster may be in the middle of a step."""
    code = (
        "from pathlib import Path\n"
        "from nornir_etcd.cli import interrupt, prompts, streams\n"
        "streams.guard_streams()\n"
        "interrupt.on_interrupt('', finish=lambda: True)\n"
        "Path('answers').write_text(str([prompts.confirm('Sure?'), prompts.ask_cluster_name('Which?')]))\n"
    )
    with on_terminal(folder, sys.executable, "-c", code) as (process, controller):
        assert b"Sure?" in os.read(controller, 4096)
        if ending == "signal":
            process.terminate()
            process.wait(SECONDS)
        os.close(controller)
        assert process.wait(SECONDS) == 0
    assert text(folder, "answers") == "[False, '']"


@pytest.mark.parametrize(
    ("argv", "code"),
    [
        ((sys.executable, "own.py"), 2),
        ((sys.executable, "own.py", "--exit-style", "nagios"), 3),
        (OWN, 0),
        ((PROGRAM, "checks"), 2),
        ((PROGRAM, "--help"), 2),
        ((PROGRAM, "init", "new"), 0),
    ],
)
def test_a_full_stdout_only_fails_a_command_that_has_no_other_product(
    folder: Path, argv: tuple[str, ...], code: int
) -> None:
    (folder / "step-may-end").touch()
    with full_device(folder).open("w") as full, started(folder, *argv, stdout=full) as process:
        assert process.wait(SECONDS) == code
    assert text(folder, "err") == Mentions("stdout", "No space left", lines=1)


@pytest.mark.parametrize("redirections", ["<&- >&- 2>&-", ">full 2>full --events full"])
def test_without_any_stream_the_output_is_still_written(folder: Path, redirections: str) -> None:
    full_device(folder)
    with started(folder, "sh", "-c", f'exec "$@" {redirections}', "sh", *OWN, "-v") as process:
        assert strike(folder, process, signal.SIGTERM) == 0
    assert statuses(folder) == ["done"]


def test_news_that_could_not_be_printed_is_not_taken_as_read(folder: Path) -> None:
    argv = (PROGRAM, "verify", "--only-changes", "last.json")
    with full_device(folder).open("w") as full, started(folder, *argv, stdout=full) as process:
        assert process.wait(SECONDS)
    assert not (folder / "last.json").exists()


@pytest.mark.parametrize("more", [False, True])
def test_a_plain_script_finishes_its_step_and_then_stops(folder: Path, more: bool) -> None:
    (folder / "own.py").write_text(f"{RUNBOOK}    own(load_workspace(), more={more})\n    Path('went-on').touch()\n")
    with started(folder, PROGRAM, "run", "own.py") as process:
        assert strike(folder, process, *ALL) == 130
    assert (folder / "step-ended").exists()
    assert not (folder / "second-step").exists()
    assert not (folder / "went-on").exists()
    advice = Mentions("interrupted", "again") if more else Mentions("own is complete", without="again")
    assert text(folder, "err").splitlines()[-1] == advice


def test_a_worker_in_a_programs_own_pool_finishes_its_step(folder: Path) -> None:
    main = (
        "    import concurrent.futures, multiprocessing\n"
        "    with concurrent.futures.ProcessPoolExecutor(1, multiprocessing.get_context('spawn')) as pool:\n"
        "        own(load_workspace(), executor=pool)\n"
    )
    (folder / "own.py").write_text(RUNBOOK + main)
    with started(folder, PROGRAM, "run", "own.py") as process:
        assert strike(folder, process, signal.SIGTERM, signal.SIGTERM) == 130
    assert text(folder, "err").splitlines()[-1] == Mentions("own is complete")


def test_a_program_keeps_its_own_handlers_and_gets_the_default_ones_back(folder: Path) -> None:
    main = (
        "    import signal\n"
        "    signal.signal(signal.SIGTERM, lambda *_: print('handled'))\n"
        "    print(own(load_workspace(), more=True).exit_code, signal.getsignal(signal.SIGHUP) is signal.SIG_DFL)\n"
    )
    (folder / "own.py").write_text(RUNBOOK + main)
    with started(folder, sys.executable, "own.py") as process:
        assert strike(folder, process, signal.SIGTERM) == 0
    assert text(folder, "out") == "handled\n0 True\n"
