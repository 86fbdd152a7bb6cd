"""Lets `print_result(verify(nr))` show the right call.

`print_result` silently ignores everything but Nornir's three classes of results, and has no hook. `Report` cannot
inherit from one of them, because reading a saved report must not load Nornir. So a program gets this subclass.
"""

import logging
from typing import Any, ClassVar

from nornir.core.task import Result

from nornir_etcd.report.model import Report

_SET_BY_NORNIR = ("name", "severity_level")


class PrintableReport(Report, Result):  # type: ignore[override]  # its `changed` is read-only
    """A `Report` that is also a result of Nornir, as if a task had returned it: its `result` is the report."""

    name: ClassVar[str] = "report"  # type: ignore[misc,assignment]  # not a field of the report
    stdout: ClassVar[str] = "for each host's results, call `print_result(report.results)` or `report.print()`"  # type: ignore[misc]  # as above
    severity_level: ClassVar[int] = logging.INFO  # type: ignore[misc]  # as above
    diff: ClassVar[str] = ""  # type: ignore[misc]  # as above
    host: ClassVar[None] = None  # type: ignore[misc]  # as above
    exception: ClassVar[None] = None  # type: ignore[misc]  # as above
    stderr: ClassVar[None] = None  # type: ignore[misc]  # as above

    @property
    def failed(self) -> bool:  # type: ignore[override]  # read-only
        """Whether the exit code is not 0."""
        return self.exit_code != 0

    @property
    def result(self) -> Report:
        """The report."""
        return Report.model_construct(**dict(self))

    def __setattr__(self, name: str, value: Any) -> None:
        """Stay immutable, without an error if a user's task returns the report and Nornir names it."""
        if name not in _SET_BY_NORNIR:
            super().__setattr__(name, value)

    def __eq__(self, other: object) -> bool:
        """Equal the same report from a file. pydantic also compares the classes."""
        return dict(self) == dict(other) if isinstance(other, Report) else NotImplemented

    __hash__ = Report.__hash__


def printable(report: Report) -> Report:
    """Return the same report for a Python program."""
    return PrintableReport.model_construct(**dict(report))
