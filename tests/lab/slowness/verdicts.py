"""Judges a run of `diagnose` by its first line."""

import re

from tests.lab.slowness.scene import Expected
from tests.lab.workspace import Run


def first_code(run: Run) -> str | None:
    return next((finding["code"] for finding in run.cluster["findings"]), None)


def names_cause(run: Run, expected: Expected) -> bool:
    first_line = run.out.partition("\n")[0]
    is_named = first_code(run) == expected.code or (first_code(run) is None and expected.may_be_harmless)
    return is_named and all(fact in first_line for fact in expected.mentions)


def is_calm(run: Run) -> bool:
    """Return whether a run names no cause, or only the busy machine whose cores all hosts share."""
    findings = run.cluster["findings"]
    return run.code == 0 and all(re.search("the machine is busy|CPU steal", finding["message"]) for finding in findings)
