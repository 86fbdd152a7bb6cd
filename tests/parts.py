"""`make faults`: run the tests that have no result yet, in numbered parts.

A part is a share of the tests that a folder has now. Results are JUnit files in .faults/, and belong to the name of a
test, not to its part. So a test keeps its result if it moves to another part, and has none if it is new or renamed.

This module is also the plugin with which pytest selects a part's tests.
"""

from __future__ import annotations

import argparse
import os
import re
import signal
import subprocess
import sys
from collections import Counter
from datetime import UTC, datetime
from functools import cache
from pathlib import Path
from typing import TYPE_CHECKING, NamedTuple

import pytest

from tests.junit import latest_results, name_in_results

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from tests.junit import Result

RESULTS = Path(".faults")
# Options such as -k or -x in the caller's PYTEST_ADDOPTS would leave tests out.
ENVIRONMENT = os.environ | {"TRIES": "all", "PYTEST_ADDOPTS": ""}
PYTEST = (sys.executable, "-m", "pytest", "--quiet")


class Folder(NamedTuple):
    """How the tests of a folder run."""

    parts: int
    """So many that a part takes about 20 minutes on two cores, on average."""
    options: str


BY_FILE = "--numprocesses 2 --dist loadfile"
"""A lab needs a core of its own, and the tests of a file may share a cluster."""
BY_TEST = "--numprocesses 2 --dist worksteal"
"""For a folder with a few long files."""
ALONE = ""
FOLDERS = {
    # These wait much, so more of them run side by side than there are cores.
    "tests/unit": Folder(2, "--numprocesses 4 --dist loadfile"),
    "tests/contract": Folder(1, "--numprocesses 4 --dist loadfile"),
    "tests/lab": Folder(12, BY_FILE),
    "tests/faults": Folder(3, BY_FILE),
    "tests/matrix": Folder(3, BY_TEST),
    "tests/steps": Folder(10, BY_TEST),
    "tests/kubernetes": Folder(5, ALONE),
    "tests/versions": Folder(1, ALONE),
    "tests/slowness": Folder(2, ALONE),
    "tests/guests": Folder(6, ALONE),
}
"""A part has one folder only: the labs of two folders have the same name, and replace each other in a process."""


class Part(NamedTuple):
    """A share of a folder's tests."""

    number: int
    folder: str
    group: int
    """Which share it is, from 1."""

    @property
    def tests(self) -> list[str]:
        """The names of its tests."""
        tests = tests_in(self.folder)
        parts = FOLDERS[self.folder].parts
        return tests[len(tests) * (self.group - 1) // parts : len(tests) * self.group // parts]


_SHARES = [(name, group) for name, folder in FOLDERS.items() for group in range(1, folder.parts + 1)]
PARTS = [Part(number, name, group) for number, (name, group) in enumerate(_SHARES, 1)]


def chosen_parts(choice: str) -> list[Part]:
    """Read a choice such as `3,5-7`."""
    numbers: set[int] = set()
    for word in choice.split(","):
        match = re.fullmatch(r"([0-9]{1,3})(?:-([0-9]{1,3}))?", word.strip())
        named = range(int(match[1]), int(match[2] or match[1]) + 1) if match else range(0)
        if not named or named[0] < 1 or named[-1] > len(PARTS):
            sys.exit(f"error: PART={choice}: expected numbers from 1 to {len(PARTS)}, such as 3 or 3,5-7, or `list`")
        numbers.update(named)
    return [part for part in PARTS if part.number in numbers]


def commit() -> str:
    """Return the commit on which the tests run, with `-dirty` if files have changed."""
    describe = "git describe --always --dirty --abbrev=8 --exclude '*'"
    return subprocess.getoutput(f"{describe} 2>/dev/null") or "unknown"  # noqa: S605 - a fixed command


@cache
def tests_in(folder: str) -> list[str]:
    """Return the names of a folder's tests, in pytest's order."""
    listed = subprocess.run([*PYTEST, "--collect-only", folder], env=ENVIRONMENT, capture_output=True, text=True)  # noqa: S603, PLW1510 - see below
    if listed.returncode:
        sys.exit(f"{listed.stdout}{listed.stderr}error: pytest cannot collect {folder}")
    return [name_in_results(line) for line in listed.stdout.splitlines() if line.startswith(folder) and "::" in line]


def due_tests(tests: Sequence[str], results: Mapping[str, Result], again: str) -> list[str]:
    """Return the tests to run: those without a result, or `again` the failed ones or all.

    A failed test may have been renamed, so the failed ones include those without a result in the same file.
    """
    if not again:
        return [test for test in tests if test not in results]
    if again == "all":
        return list(tests)
    failed = {test for test, result in results.items() if result.outcome == "failed"}
    files = set(map(_module, failed))
    return [test for test in tests if test in failed or (test not in results and _module(test) in files)]


def _module(test: str) -> str:
    return test.partition("[")[0].rpartition(".")[0]


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--only", type=Path, help="a file with the name of a test on each line")


@pytest.hookimpl(trylast=True)
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    names = set(config.option.only.read_text(encoding="utf-8").splitlines())
    items[:] = [item for item in items if name_in_results(item.nodeid) in names]


def run(part: Part, tests: Sequence[str]) -> None:
    """Run some tests of a part. pytest writes the results of those that have ended, even after Ctrl-C."""
    RESULTS.mkdir(exist_ok=True)
    stem = RESULTS / f"{datetime.now(UTC):%Y%m%dT%H%M%S%f}-part-{part.number}"
    only = stem.with_suffix(".txt")
    only.write_text("\n".join(tests), encoding="utf-8")
    # A failure may not come again, so its output is kept, and nothing of its comparison is cut.
    settings = {"junit_logging": "all", "junit_log_passing_tests": False, "verbosity_assertions": 2}
    settings |= {"junit_suite_name": commit()}
    command = [*PYTEST, "-p", "tests.parts", part.folder, f"--only={only}", f"--junit-xml={stem}.xml"]
    command += [*FOLDERS[part.folder].options.split(), *(f"-o{key}={value}" for key, value in settings.items())]
    code = subprocess.run(command, env=ENVIRONMENT, check=False).returncode  # noqa: S603 - pytest
    only.unlink()
    if code not in (0, 1):
        sys.exit(f"part {part.number} did not finish: pytest exited with {code}; the same command continues it")


def table(parts: Sequence[Part], results: Mapping[str, Result]) -> str:
    """Return a line for each part, and one for each test that has failed. The minutes are the sum of its tests."""
    lines = []
    for part in parts:
        own = [results[test] for test in part.tests if test in results]
        counts = Counter(results[test].outcome if test in results else "to do" for test in part.tests)
        state = ", ".join(f"{count} {outcome}" for outcome, count in sorted(counts.items()))
        minutes = sum(result.seconds for result in own) / 60
        commits = ", ".join(dict.fromkeys(result.commit for result in own))
        share = f"{part.folder}, {part.group} of {FOLDERS[part.folder].parts}"
        lines.append(f"{part.number:2}  {share:26} {state:36} {minutes:3.0f} min  {commits}".rstrip())
        lines += [f"      failed: {result.test}" for result in own if result.outcome == "failed"]
    return "\n".join([*lines, f"Results stay when the code changes. To start over, remove {RESULTS}/.\n"])


def main() -> int:
    """Run the tests that are due, print the table, and return 1 if a test of these parts has failed."""
    parser = argparse.ArgumentParser(prog="python -m tests.parts", description=__doc__)
    parser.add_argument("--part", default="", help="`list`, or the parts to run: 3,5-7")
    parser.add_argument("--again", default="", choices=["", "failed", "all"], help="repeat tests that have a result")
    arguments = parser.parse_args()
    if arguments.part == "list":
        sys.stdout.write(table(PARTS, latest_results(RESULTS)))
        return 0
    parts = chosen_parts(arguments.part) if arguments.part else PARTS
    # Ctrl-C also reaches pytest, which needs time to remove its labs. Its exit code then ends this program.
    signal.signal(signal.SIGINT, lambda *_: None)
    for part in parts:
        if tests := due_tests(part.tests, latest_results(RESULTS), arguments.again):
            print(f"== part {part.number} of {len(PARTS)}: {part.folder}", flush=True)  # noqa: T201 - progress
            run(part, tests)
    results = latest_results(RESULTS)
    sys.stdout.write(table(parts, results))
    return int(any(results[test].outcome == "failed" for part in parts for test in part.tests if test in results))


if __name__ == "__main__":
    sys.exit(main())
