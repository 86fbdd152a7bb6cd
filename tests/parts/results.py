"""The result of a test, and what several results amount to."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, Literal

Outcome = Literal["passed", "skipped", "failed"]


@dataclass(frozen=True)
class Result:
    test: str
    outcome: Outcome = "passed"
    seconds: float = 0
    """With setup and teardown."""
    reason: str = ""
    """Why it failed or was skipped, in one line."""
    text: str = ""
    """The whole failure."""
    commit: str = ""
    date: str = ""
    pages: str = ""
    """The digest of the pages of the documentation that the test's file reads."""
    figures: dict[str, Any] = field(default_factory=dict)
    """What the test has counted: its `user_properties`."""


History = Mapping[str, Sequence[Result]]
"""The results of each test that has run, the oldest first."""


def outcome_of(results: Sequence[Result]) -> Outcome:
    """A test that has failed once on this code has failed, whatever it did later."""
    return "failed" if any(result.outcome == "failed" for result in results) else results[-1].outcome


def counts(tests: Iterable[str], history: History) -> Counter[str]:
    """Count tests by their outcome, or as `to do`."""
    return Counter(outcome_of(history[test]) if test in history else "to do" for test in tests)


def due(tests: Iterable[str], history: History, again: str = "") -> list[str]:
    """Return the tests that have not run. With an outcome in `again`, return those that have it instead."""
    if again:
        return [test for test in tests if test in history and outcome_of(history[test]) == again]
    return [test for test in tests if test not in history]


def state(tests: Sequence[str], history: History) -> str:
    count = counts(tests, history)
    if count["failed"]:
        return "failed"
    if count["to do"]:
        return "to do" if count["to do"] == len(tests) else "partly done"
    return "passed" if count["passed"] else "skipped"
