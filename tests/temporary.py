"""A temporary folder for each run of pytest, which no other run touches.

By default all runs of a user share `pytest-of-USER`. Each removes the dead link `pytest-current` there when it ends,
and of two that end together, one crashes with FileNotFoundError (`cleanup_dead_symlinks` in pytest 9.2). A run also
deletes the files of failed tests that are three runs old, and `make faults` has dozens of runs.
"""

from __future__ import annotations

import shutil
import tempfile
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    import pytest


class OwnFolder:
    """A plugin with the folder of one run. It stays if a test has failed."""

    def __init__(self) -> None:
        self.path = tempfile.mkdtemp(prefix="pytest-of-run-")  # short, since a socket's path has at most 107 bytes
        self._failed = False

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        self._failed |= report.failed

    def pytest_unconfigure(self) -> None:
        if not self._failed:
            shutil.rmtree(self.path, ignore_errors=True)
