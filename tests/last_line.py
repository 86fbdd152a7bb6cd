"""The last line of `make test` says whether a cluster was deployed: a skipped test is easy to miss."""

from __future__ import annotations

from typing import TYPE_CHECKING

from tests.tiers import LIFE

if TYPE_CHECKING:
    import pytest

DONE = "done"
"""The property under which the test records each thing that it has done with its cluster."""


class LastLine:
    """A plugin that follows the one test of `make test` on hosts."""

    def __init__(self) -> None:
        self._has_run = False
        self._done: list[str] = []
        self._reason = ""

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        if report.nodeid != LIFE:
            return
        self._has_run = True
        self._done = [str(value) for name, value in report.user_properties if name == DONE]
        if report.skipped:
            _file, _line, reason = report.longrepr
            self._reason = reason.removeprefix("Skipped: ")
        elif report.failed:
            self._reason = "the test on hosts failed, see above"

    def pytest_unconfigure(self, config: pytest.Config) -> None:
        if self._has_run:
            config.get_terminal_writer().line(self._line(), green=not self._reason, yellow=bool(self._reason))

    def _line(self) -> str:
        if not self._done:
            return f"No cluster was deployed: {self._reason}"
        line = f"On a real cluster of three members, these runbooks passed: {', '.join(self._done)}."
        return f"{line} The others did not: {self._reason}" if self._reason else line
