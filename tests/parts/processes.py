"""The pytest processes: one that lists the tests, and those that run a part.

pytest-xdist is not used: it gives a whole file to one process, so the second would be idle in a part of a long file.
"""

from __future__ import annotations

import json
import os
import select
import signal
import subprocess
import sys
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from tempfile import TemporaryDirectory

from tests.parts import PartsError
from tests.parts.folders import SCRIPTS, file_of
from tests.parts.results import Result

PLUGINS = ("tests.parts.plugin", "tests.parts.scripts", "no:cacheprovider")
WHOLE_DIFFERENCES = "-overbosity_assertions=2"
"""A failure may not come again, so nothing of its comparison is cut."""
PYTEST = (sys.executable, "-m", "pytest", "-q", WHOLE_DIFFERENCES, *(f"-p{plugin}" for plugin in PLUGINS))
CLEANUP = 60
"""Seconds for an interrupted process to remove what it started. A lab also removes itself if its process is killed."""
NO_TESTS = 5
"""pytest's exit code if it has only files that are skipped as a whole."""


def _environment() -> dict[str, str]:
    """Options such as -k or -x in the caller's PYTEST_ADDOPTS would leave tests out."""
    return {**os.environ, "TRIES": "all", "PYTEST_ADDOPTS": ""}


def collect() -> list[str]:
    """Return the IDs of all tests."""
    with TemporaryDirectory() as folder:
        path = Path(folder, "tests.json")
        # By default pytest leaves out folders with certain names, such as `build`.
        options = ("--collect-only", "-o", "norecursedirs=.* __pycache__", f"--parts-list={path}")
        command = [*PYTEST, *options, "tests", *SCRIPTS]
        pytest = subprocess.run(command, env=_environment(), capture_output=True, text=True, check=False)  # noqa: S603
        if pytest.returncode:
            errors = [line for line in (pytest.stdout + pytest.stderr).splitlines() if line.startswith("ERROR")]
            reason = errors[0] if errors else f"exit code {pytest.returncode}"
            raise PartsError(f"pytest cannot list the tests ({reason}): see `TRIES=all pytest --collect-only -q`")
        return list(json.loads(path.read_bytes()))


class Process:
    """One pytest that runs a list of tests."""

    def __init__(self, tests: Sequence[str], number: int, logs: Path) -> None:
        self.number = number
        self.log = logs / f"process-{number}.log"
        self.left = dict.fromkeys(tests)
        self.running: Result | None = None
        self.ended: list[Result] = []
        self._unread = b""
        share = self.log.with_suffix(".json")
        share.write_text(json.dumps(tests), encoding="utf-8")
        self._pipe, their_end = os.pipe()
        os.set_blocking(self._pipe, False)
        files = dict.fromkeys(map(file_of, tests))
        with self.log.open("ab") as output:
            # In a session of its own, Ctrl-C does not reach it before its pipe is closed. A test that fails because
            # it is interrupted then has no result.
            self._pytest = subprocess.Popen(  # noqa: S603
                [*PYTEST, f"--parts-share={share}", f"--parts-pipe={their_end}", *files],
                env={**_environment(), "PYTEST_XDIST_WORKER": f"gw{number}"},  # tests/ports.py divides ports by it
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=subprocess.STDOUT,
                pass_fds=[their_end],
                start_new_session=True,
            )
        os.close(their_end)

    def fileno(self) -> int:
        return self._pipe

    def exit_code(self) -> int | None:
        return self._pytest.poll()

    def read(self) -> Iterator[Result]:
        """Yield the results of the tests that have ended since the last call."""
        with suppress(BlockingIOError):
            while data := os.read(self._pipe, 65536):
                self._unread += data
            self.wait(0.2)  # the pipe is closed, so pytest is about to exit
        *lines, self._unread = self._unread.split(b"\n")
        for line in lines:
            ended, fields = json.loads(line)
            result = Result(**fields)
            self.running = None if ended else result
            if ended:
                self.ended.append(result)
                self.left.pop(result.test, None)
                yield result

    def crash(self, code: int) -> Result | None:
        """Return a failure if the results do not explain the exit code: of the running test, else of the last one."""
        failed = any(result.outcome == "failed" for result in self.ended)
        explained = code == 1 if failed else code in (0, NO_TESTS)
        if self.running is None and (explained or not self.ended):
            return None
        result = self.running or self.ended[-1]
        self.left.pop(result.test, None)
        reason = f"pytest exited with code {code} {'during' if self.running else 'after'} this test"
        output = self.log.read_text(encoding="utf-8", errors="replace")[-5000:]
        return replace(result, outcome="failed", reason=reason, text=f"{result.text}{reason}\n{output}")

    def close(self) -> None:
        os.close(self._pipe)

    def send(self, number: signal.Signals) -> None:
        """Send a signal to pytest and the programs that it started, as a terminal does."""
        if self.exit_code() is None:
            os.killpg(self._pytest.pid, number)

    def wait(self, seconds: float) -> None:
        with suppress(subprocess.TimeoutExpired):
            self._pytest.wait(seconds)


def run(shares: Sequence[Sequence[str]], logs: Path, keep: Callable[[Result], None]) -> None:
    """Run each share of tests in a process of its own, and pass each result to `keep` as its test ends."""
    logs.mkdir(parents=True, exist_ok=True)
    processes: list[Process] = []
    try:
        for number, tests in enumerate(shares):
            if tests:
                processes.append(Process(tests, number, logs))
        while processes:
            select.select(processes, [], [], 1)
            for process in tuple(processes):
                _follow(process, processes, keep)
    except KeyboardInterrupt:
        for process in processes:
            if process.running and process.running.outcome == "failed":  # only its teardown had not ended
                keep(process.running)
        raise
    finally:
        _interrupt(processes)


def _follow(process: Process, processes: list[Process], keep: Callable[[Result], None]) -> None:
    """Keep a process's new results. If it has crashed, replace it with one for the tests that are left."""
    code = process.exit_code()  # before the pipe is read, so that its last results are not missed
    for result in process.read():
        keep(result)
    if code is None:
        return
    processes.remove(process)
    process.close()
    if crash := process.crash(code):
        keep(crash)
        if process.left:
            processes.append(Process(list(process.left), process.number, process.log.parent))


def _interrupt(processes: Sequence[Process]) -> None:
    """Let the processes clean up. A second Ctrl-C kills them."""
    try:
        for process in processes:
            process.close()
            process.send(signal.SIGINT)
        for process in processes:
            process.wait(CLEANUP)
    finally:
        for process in processes:
            process.send(signal.SIGKILL)
            process.wait(CLEANUP)
