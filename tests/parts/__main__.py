"""Run all tests with TRIES=all in numbered parts, and keep the results. The same command continues a run.

Exit codes: 0 if no test of the chosen parts has failed or is left, 1 otherwise, 2 for an error, 130 if interrupted.
"""

from __future__ import annotations

import argparse
import signal
import sys
import time
from collections.abc import Sequence
from pathlib import Path
from xml.etree.ElementTree import ParseError

from tests.parts import PartsError, page, processes, record, seconds, table
from tests.parts.folders import file_of
from tests.parts.plan import Part, chosen, plan, ranges_of
from tests.parts.results import Result, due
from tests.parts.store import FOLDER, Store, latest_seconds, only_run
from tests.parts.tree import Tree

CHECK_EVERY = 3
"""Seconds. Reading all files for each of thousands of quick tests would take longer than the tests."""
PROGRESS_EVERY = 120
"""Seconds."""


class Suite:
    """The parts of the code in the current directory, and their results."""

    def __init__(self) -> None:
        self.tree = Tree(Path.cwd())
        code = self.tree.code()
        self.tests = processes.collect()
        self.expected = seconds.expected(self.tests, _measurements())
        self.parts = plan(self.expected.seconds)
        self.store = Store(code, self.tree.commit(), self.tree.pages(set(map(file_of, self.tests))))
        self.history = self.store.history
        self.package = self.tree.package()
        self.sources = self.tree.sources(self.store.pages)
        recorded = record.read()
        self.without_pass = {
            again: set(record.missing(recorded, self.tests, package, self.sources))
            for again, package in (("missing", self.package), ("unproven", None))
        }

    def due(self, tests: Sequence[str], again: str = "") -> list[str]:
        """Return those of the tests that are to run."""
        if again in self.without_pass:
            return [test for test in due(tests, self.history) if test in self.without_pass[again]]
        return due(tests, self.history, again)

    def show_table(self) -> None:
        show(*table.table(self.parts, self.expected, self.history), "")
        show(f"commit {self.store.commit}, results in {self.store.folder}")
        if others := self.store.others():
            show(f"other versions of the code with results in {FOLDER}, which do not count: {others}")
        show(f"left in all parts: {table.time_left(self.parts, due(self.tests, self.history), self.expected)}")

    def show_results(self, tests: Sequence[str]) -> None:
        show("", *table.not_passed(tests, self.history))
        if due(tests, self.history, "failed"):
            show(f"each failure in full: {self.store.failures}")
        show(f"tests: {table.totals(tests, self.history)}")

    def run(self, part: Part, again: str) -> None:
        shares = [self.due(share, again) for share in part.shares]
        tests = [test for share in shares for test in share]
        if not tests:
            return
        show("", f"running part {part.number}: {table.time_left([part], tests, self.expected)}")
        left = set(tests)
        checked = shown = time.monotonic()

        def keep(result: Result) -> None:
            nonlocal checked, shown
            if time.monotonic() - checked > CHECK_EVERY or result.outcome == "failed":
                self._require_same_code()
                checked = time.monotonic()
            self.store.add(result)
            left.discard(result.test)
            if result.outcome == "failed":
                show(f"  failed: {result.test}: {result.reason}")
            if time.monotonic() - shown > PROGRESS_EVERY:
                show(f"  left: {table.time_left([part], left, self.expected)}")
                shown = time.monotonic()

        logs = self.store.folder / "logs" / str(part.number)
        self._require_same_code()
        try:
            processes.run(shares, logs, keep)
        finally:
            self.write_record()
        self.write_summaries()
        if left:
            show(f"pytest did not run {table.tests_in_words(len(left))}, such as {min(left)}: see {logs}")
        else:
            show(*table.summary(part, self.store.code, self.history))

    def write_record(self) -> None:
        """Write what is committed."""
        record.write(record.updated(record.read(), self.tests, self.history, self.package, self.sources))
        write_page()

    def write_summaries(self) -> None:
        finished = [part for part in self.parts if not due(part.tests, self.history)]
        summaries = {part.number: table.summary(part, self.store.code, self.history) for part in finished}
        self.store.write_summaries(summaries)

    def _require_same_code(self) -> None:
        if self.tree.code() != self.store.code:
            raise PartsError("the code changed during the run: undo the change to continue, or start on the new code")


def show(*lines: str) -> None:
    print(*lines, sep="\n", flush=True)  # noqa: T201 - this is the command


def write_page() -> int:
    page.PAGE.parent.mkdir(exist_ok=True)
    page.PAGE.write_text(page.page(record.read()), encoding="utf-8")
    return 0


def list_parts() -> int:
    suite = Suite()
    suite.show_table()
    if suite.history:
        suite.show_results(suite.tests)
    return 0


def run_parts(choice: str, again: str) -> int:
    ranges = ranges_of(choice) if choice else []
    if again not in ("", "failed", "skipped", "missing", "unproven"):
        raise PartsError(f"AGAIN={again!r} is not known: use failed, skipped, missing or unproven")
    with only_run():
        suite = Suite()
        parts = chosen(suite.parts, ranges)
        tests = [test for part in parts for test in part.tests]
        suite.show_table()
        if ranges or again:
            show(f"in this run: {table.time_left(parts, suite.due(tests, again), suite.expected)}")
        suite.write_summaries()
        for part in parts:
            suite.run(part, again)
    suite.show_results(tests)
    left = suite.due(tests, again if again in suite.without_pass else "")
    return 1 if left or suite.due(tests, "failed") else 0


def measure(junit_files: Sequence[Path]) -> int:
    """Update seconds.json. Kept results win over JUnit files, which may come from a run that tried less."""
    tests = processes.collect()
    measured: dict[str, float] = {}
    for path in junit_files:
        measured |= _junit_seconds(path, tests)
    measured |= latest_seconds()
    Path(seconds.FILE).write_text(seconds.dumps(seconds.updated(_measurements(), tests, measured)), encoding="utf-8")
    show(f"{seconds.FILE}: read the seconds of {len(measured.keys() & tests)} of {table.tests_in_words(len(tests))}")
    return 0


def _junit_seconds(path: Path, tests: Sequence[str]) -> dict[str, float]:
    try:
        return seconds.from_junit(path.read_bytes(), tests)
    except (OSError, ParseError) as error:
        raise PartsError(f"cannot read {path} ({error}): pass a file that `pytest --junitxml` wrote") from None


def _measurements() -> dict[str, seconds.Measurement]:
    try:
        return seconds.loads(Path(seconds.FILE).read_text(encoding="utf-8"))
    except (OSError, ValueError, TypeError) as error:
        raise PartsError(f"cannot read {seconds.FILE} ({error}): restore it with git") from None


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m tests.parts", description=__doc__)
    parser.add_argument("--part", default="", help="such as 3 or 3,5-7 (default: all); `list` only shows the table")
    parser.add_argument(
        "--again",
        default="",
        help="`failed` or `skipped`: run only those tests, again; `missing`: those without a committed pass on "
        "this code of the package; `unproven`: on any",
    )
    parser.add_argument("--page", action="store_true", help=f"only write {page.PAGE} from the committed results")
    parser.add_argument(
        "--measure", nargs="*", type=Path, metavar="JUNIT", help="update seconds.json from kept results and these files"
    )
    options = parser.parse_args()
    # Also if SIGINT is ignored, as after `make faults &` in a script: pytest would inherit that and could not be ended.
    for number in (signal.SIGINT, signal.SIGTERM):
        signal.signal(number, signal.default_int_handler)
    try:
        if options.page:
            return write_page()
        if options.measure is not None:
            return measure(options.measure)
        return list_parts() if options.part == "list" else run_parts(options.part, options.again)
    except PartsError as error:
        print(f"error: {error}", file=sys.stderr)  # noqa: T201
        return 2
    except KeyboardInterrupt:
        show("interrupted: the results so far are kept, and the same command continues")
        return 130


if __name__ == "__main__":
    sys.exit(main())
