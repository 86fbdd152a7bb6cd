"""Reads the JUnit files in which pytest keeps the results of `make faults`."""

from __future__ import annotations

import ast
from typing import TYPE_CHECKING, Any, Literal, NamedTuple
from xml.etree import ElementTree as ET

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

AGAIN = "again"
"""In the name of a file that has only the tests which had failed."""


class Result(NamedTuple):
    """What one test did."""

    test: str
    """Its module with dots, and its name."""
    outcome: Literal["passed", "skipped", "failed"]
    reason: str
    commit: str
    figures: dict[str, Any]
    """What the test has counted: its `user_properties`."""

    @property
    def folder(self) -> str:
        return "/".join(self.test.split(".")[:2])


def results_of_part(folder: Path) -> list[Result]:
    """Return the latest result of each test of a part. A retry on the same commit does not hide a failure.

    Args:
        folder: has a file for each run of the part. Their names sort by time.
    """
    latest: dict[str, Result] = {}
    for path in sorted(folder.glob("*.xml")):
        results = list(read_results(path))
        if AGAIN not in path.name:  # tests may have been renamed, removed or moved to another part
            latest = {result.test: latest[result.test] for result in results if result.test in latest}
        for result in results:
            former = latest.get(result.test)
            if not (former and former.outcome == "failed" and former.commit == result.commit):
                latest[result.test] = result
    return list(latest.values())


def read_results(path: Path) -> Iterator[Result]:
    """Yield the result of each test in a file."""
    for suite in ET.parse(path).iter("testsuite"):  # noqa: S314 - pytest wrote it
        for case in suite.iter("testcase"):
            test = ".".join(filter(None, (case.get("classname"), case.get("name"))))
            figures = {entry.attrib["name"]: _value(entry.attrib["value"]) for entry in case.iter("property")}
            failures = [*case.iter("failure"), *case.iter("error")]
            skips = list(case.iter("skipped"))
            reason = next((entry.get("message", "") for entry in (*failures, *skips)), "").partition("\n")[0]
            if failures:
                outcome = "failed"
            elif skips:
                outcome = "skipped"
            else:
                outcome = "passed"
            yield Result(test, outcome, reason, suite.attrib["name"], figures)


def _value(text: str) -> object:
    """Return a number or a list as the test has recorded it. JUnit keeps only their text."""
    try:
        return ast.literal_eval(text)
    except ValueError, SyntaxError:
        return text
