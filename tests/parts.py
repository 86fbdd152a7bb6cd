"""`make faults`: run all tests in numbered parts. The same command continues with the parts that have no result.

A part is one run of pytest on a share of a folder, which pytest-split chooses. Its results are JUnit files in .faults/.
"""

from __future__ import annotations

import argparse
import os
import re
import shutil
import signal
import subprocess
import sys
from collections import Counter
from datetime import UTC, datetime
from pathlib import Path
from typing import NamedTuple

from tests.junit import AGAIN, Result, results_of_part

RESULTS = Path(".faults")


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
    def directory(self) -> Path:
        """It has the part's JUnit files, and pytest's cache with the tests that have failed."""
        return RESULTS / f"part-{self.number:02}"

    def results(self) -> list[Result]:
        return results_of_part(self.directory)

    def has_failed(self) -> bool:
        return any(result.outcome == "failed" for result in self.results())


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


def run(part: Part, *, only_failed: bool) -> None:
    """Run pytest, and keep its results if it has come to its end."""
    folder = FOLDERS[part.folder]
    part.directory.mkdir(parents=True, exist_ok=True)
    unfinished = part.directory / "unfinished"
    selection = f"--splits {folder.parts} --group {part.group}"
    cache = part.directory / "cache"
    if only_failed:
        # pytest forgets a failure as soon as a retry passes. Each retry gets a copy of the cache, so that it does not.
        cache = shutil.copytree(cache, part.directory / "cache-of-retry", dirs_exist_ok=True)
        selection = "--last-failed --last-failed-no-failures none"
    # A failure may not come again, so its output is kept, and nothing of its comparison is cut.
    settings = {"junit_logging": "all", "junit_log_passing_tests": False, "verbosity_assertions": 2}
    settings |= {"junit_suite_name": commit(), "cache_dir": cache}
    command = [sys.executable, "-m", "pytest", "--quiet", part.folder, f"--junit-xml={unfinished}"]
    command += [*folder.options.split(), *selection.split(), *(f"-o{key}={value}" for key, value in settings.items())]
    # Options such as -k or -x in the caller's PYTEST_ADDOPTS would leave tests out.
    environment = os.environ | {"TRIES": "all", "PYTEST_ADDOPTS": ""}
    code = subprocess.run(command, env=environment, check=False).returncode  # noqa: S603 - pytest
    if code not in (0, 1):
        sys.exit(f"part {part.number} did not finish: pytest exited with {code}; the same command starts it again")
    time = datetime.now(UTC).strftime("%Y%m%dT%H%M%S.%f")
    unfinished.rename(part.directory / (f"{time}-{AGAIN}.xml" if only_failed else f"{time}.xml"))


def table() -> str:
    """Return a line for each part, and one for each test that has failed."""
    lines = []
    for part in PARTS:
        results = part.results()
        counts = Counter(result.outcome for result in results)
        state = ", ".join(f"{count} {outcome}" for outcome, count in sorted(counts.items())) or "to do"
        commits = ", ".join(dict.fromkeys(result.commit for result in results))
        share = f"{part.folder}, {part.group} of {FOLDERS[part.folder].parts}"
        lines.append(f"{part.number:2}  {share:26} {state:36} {commits}".rstrip())
        lines += [f"      failed: {result.test}" for result in results if result.outcome == "failed"]
    return "\n".join([*lines, f"Results stay when the code changes. To start over, remove {RESULTS}/.\n"])


def main() -> int:
    """Run the parts that are due, print the table, and return 1 if a part has failed."""
    parser = argparse.ArgumentParser(prog="python -m tests.parts", description=__doc__)
    parser.add_argument("--part", default="", help="`list`, or parts that run even if they have a result: 3,5-7")
    parser.add_argument("--again", default="", choices=["", "failed"], help="run only the tests that have failed")
    arguments = parser.parse_args()
    if arguments.part == "list":
        sys.stdout.write(table())
        return 0
    parts = chosen_parts(arguments.part) if arguments.part else PARTS
    if arguments.again:
        due = [part for part in parts if part.has_failed()]
    else:
        due = [part for part in parts if arguments.part or not part.results()]
    # Ctrl-C also reaches pytest, which needs time to remove its labs. Its exit code then ends this program.
    signal.signal(signal.SIGINT, lambda *_: None)
    for part in due:
        print(f"== part {part.number} of {len(PARTS)}: {part.folder}", flush=True)  # noqa: T201 - progress
        run(part, only_failed=bool(arguments.again))
    sys.stdout.write(table())
    return int(any(part.has_failed() for part in parts))


if __name__ == "__main__":
    sys.exit(main())
