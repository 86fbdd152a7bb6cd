"""A pytest plugin that lists tests, or runs a list of tests and sends each result through a pipe."""

from __future__ import annotations

import ctypes
import json
import os
import signal
from collections.abc import Generator
from dataclasses import asdict, replace
from pathlib import Path

import pytest

from tests.parts.results import Result

PR_SET_PDEATHSIG = 1  # prctl(2)


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--parts-list", type=Path, help="write the IDs of all tests to this file")
    parser.addoption("--parts-share", type=Path, help="run the tests whose IDs are in this file")
    parser.addoption("--parts-pipe", type=int, help="send their results to this file descriptor")


def pytest_configure(config: pytest.Config) -> None:
    # If the command is killed, this process is interrupted and removes what its test has started.
    ctypes.CDLL(None).prctl(PR_SET_PDEATHSIG, int(signal.SIGINT))
    if path := config.getoption("parts_list"):
        config.pluginmanager.register(Lister(path))
    if path := config.getoption("parts_share"):
        config.pluginmanager.register(Sender(json.loads(path.read_bytes()), config.getoption("parts_pipe")))


class Lister:
    def __init__(self, path: Path) -> None:
        self._path = path
        self._skipped_files: list[str] = []

    def pytest_collectreport(self, report: pytest.CollectReport) -> None:
        """A file that is skipped as a whole counts as one test, so that its reason is shown."""
        if report.skipped:
            self._skipped_files.append(report.nodeid)

    def pytest_collection_finish(self, session: pytest.Session) -> None:
        tests = [item.nodeid for item in session.items] + self._skipped_files
        self._path.write_text(json.dumps(tests), encoding="utf-8")


class Sender:
    """Sends a test's result so far when it starts, fails and ends, so a crash has a test to belong to."""

    def __init__(self, tests: list[str], pipe: int) -> None:
        os.set_inheritable(pipe, False)
        self._tests = tests
        self._pipe = pipe
        self._result = Result("")
        self._listened_to = True

    def pytest_collectreport(self, report: pytest.CollectReport) -> None:
        if report.skipped and report.nodeid in self._tests:
            self._result = Result(report.nodeid, "skipped", reason=_reason(report))
            self._send(ended=True)

    @pytest.hookimpl(trylast=True)
    def pytest_collection_modifyitems(self, items: list[pytest.Item]) -> None:
        by_id = {item.nodeid: item for item in items}
        items[:] = [by_id[test] for test in self._tests if test in by_id]

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_protocol(self, item: pytest.Item) -> Generator[None, object, object]:
        self._result = Result(item.nodeid)
        self._send(ended=False)
        handled = yield
        self._send(ended=True)
        if not self._listened_to:  # also if the code under test has caught the interrupt
            item.session.shouldstop = "`make faults` has ended"
        return handled

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        result = replace(
            self._result, seconds=self._result.seconds + report.duration, figures=dict(report.user_properties)
        )
        if not report.passed and result.outcome != "failed":
            result = replace(result, outcome=report.outcome, reason=_reason(report))
        if report.failed:
            output = "".join(f"---- {title}\n{content}\n" for title, content in report.sections)
            result = replace(result, text=f"{result.text}---- {report.when}\n{report.longreprtext}\n{output}")
        self._result = result
        if report.failed:
            self._send(ended=False)

    def _send(self, ended: bool) -> None:
        line = (json.dumps([ended, asdict(self._result)]) + "\n").encode()
        try:
            while line:
                line = line[_write(self._pipe, line) :]
        except BrokenPipeError:
            self._listened_to = False


_write = os.write  # a test may have replaced it while its result is sent


def _reason(report: pytest.TestReport | pytest.CollectReport) -> str:
    if hasattr(report, "wasxfail"):
        return f"expected to fail: {report.wasxfail}"
    if isinstance(report.longrepr, tuple):
        return report.longrepr[2].removeprefix("Skipped: ").partition("\n")[0]
    crash = getattr(report.longrepr, "reprcrash", None)
    message = (crash.message if crash else report.longreprtext).strip().partition("\n")[0][:200]
    return message if report.when == "call" else f"in {report.when}: {message}"
