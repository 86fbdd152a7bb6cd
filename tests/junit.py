"""Reads the JUnit files in which pytest keeps the results of `make faults`."""

from __future__ import annotations

import ast
from typing import TYPE_CHECKING, Any, Literal, NamedTuple
from xml.etree import ElementTree as ET

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path


class Result(NamedTuple):
    """What one test did."""

    test: str
    """Its module with dots, and its name."""
    outcome: Literal["passed", "skipped", "failed"]
    reason: str
    commit: str
    seconds: float
    figures: dict[str, Any]
    """What the test has counted: its `user_properties`."""

    @property
    def folder(self) -> str:
        return "/".join(self.test.split(".")[:2])


def name_in_results(nodeid: str) -> str:
    """Return what a JUnit file calls the test with this ID of pytest's."""
    path, bracket, parameters = nodeid.partition("[")
    return path.replace(".py::", "::").replace("/", ".").replace("::", ".") + bracket + parameters


def latest_results(folder: Path) -> dict[str, Result]:
    """Return the latest result of each test, by its name. A retry on the same commit does not hide a failure.

    Args:
        folder: has a file for each run of pytest. Their names sort by time.
    """
    latest: dict[str, Result] = {}
    for path in sorted(folder.glob("*.xml")):
        for result in read_results(path):
            former = latest.get(result.test)
            if not (former and former.outcome == "failed" and former.commit == result.commit):
                latest[result.test] = result
    return latest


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
            yield Result(test, outcome, reason, suite.attrib["name"], float(case.get("time", 0)), figures)


def _value(text: str) -> object:
    """Return a number or a list as the test has recorded it. JUnit keeps only their text."""
    try:
        return ast.literal_eval(text)
    except ValueError, SyntaxError:
        return text
