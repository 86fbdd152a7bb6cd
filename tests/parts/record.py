"""The latest result of every test, as it is committed: one file for each folder of tests, one line for each entry."""

from __future__ import annotations

import json
from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass, field
from pathlib import Path
from typing import Any

from tests.parts.folders import file_of, folder_of, rules_of
from tests.parts.plan import grouped
from tests.parts.results import History, due, outcome_of

FOLDER = Path("tests/results")


@dataclass(frozen=True)
class Entry:
    """The result of a test, or of a whole file in a folder of quick tests. Without a commit it has never run."""

    name: str
    tests: int
    passed: int = 0
    failed: list[str] = field(default_factory=list)
    """Why, for each test that failed."""
    skipped: list[str] = field(default_factory=list)
    seconds: float = 0
    date: str = ""
    commit: str = ""
    package: str = ""
    """The digest of the package's code."""
    source: str = ""
    """The digest of the test's file, and of the pages that it reads."""
    figures: list[dict[str, Any]] = field(default_factory=list)


Record = Mapping[str, Entry]


def name_of(test: str) -> str:
    return file_of(test) if rules_of(folder_of(test)).quick else test


def updated(
    record: Record, tests: Sequence[str], history: History, package: str, sources: Mapping[str, str]
) -> dict[str, Entry]:
    """Return an entry for each of `tests`: from this run if it is complete there, or else as it was."""
    entries = {}
    for name, members in grouped(tests, name_of).items():
        if due(members, history):
            entries[name] = record.get(name) or Entry(name, len(members))
        else:
            entries[name] = _entry(name, members, history, package, sources[file_of(name)])
    return entries


def _entry(name: str, tests: Sequence[str], history: History, package: str, source: str) -> Entry:
    results = [
        next(result for result in history[test] if result.outcome == outcome_of(history[test])) for test in tests
    ]
    last = max(results, key=lambda result: result.date)
    return Entry(
        name,
        len(tests),
        Counter(result.outcome for result in results)["passed"],
        [result.reason for result in results if result.outcome == "failed"],
        [result.reason for result in results if result.outcome == "skipped"],
        round(sum(result.seconds for result in results), 1),
        last.date.partition(" ")[0],
        last.commit,
        package,
        source,
        [result.figures for result in results if result.figures],
    )


def missing(record: Record, tests: Sequence[str], package: str | None, sources: Mapping[str, str]) -> list[str]:
    """Return the tests that have failed, or have not run as they are now on this package; with None, on any."""

    def counts(test: str) -> bool:
        entry = record.get(name_of(test))
        return (
            entry is not None
            and package in (entry.package, None)
            and entry.source == sources[file_of(test)]
            and not entry.failed
        )

    return [test for test in tests if not counts(test)]


def read(root: Path = Path()) -> dict[str, Entry]:
    lines = (line for path in sorted((root / FOLDER).glob("*.jsonl")) for line in path.read_bytes().splitlines())
    return {entry.name: entry for entry in (Entry(**json.loads(line)) for line in lines)}


def write(record: Record) -> None:
    FOLDER.mkdir(parents=True, exist_ok=True)
    for folder, names in grouped(sorted(record), folder_of).items():
        fields = ({key: value for key, value in asdict(record[name]).items() if value} for name in names)
        path = FOLDER / f"{Path(folder).name.lstrip('.')}.jsonl"
        path.with_suffix(".new").write_text("".join(f"{json.dumps(line)}\n" for line in fields), encoding="utf-8")
        path.with_suffix(".new").replace(path)
