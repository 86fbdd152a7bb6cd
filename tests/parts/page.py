"""The page on reliability: the text of page.md with the figures of the record. Pure, but for reading that text."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Sequence
from pathlib import Path
from statistics import median
from string import Template
from typing import Any

from tests.parts.folders import folder_of
from tests.parts.plan import grouped
from tests.parts.record import Entry, Record

PAGE = Path("docs/reliability.md")
TEXT = Path(__file__).with_name("page.md")
Figures = dict[str, Any]


def page(record: Record) -> str:
    entries = list(record.values())
    cases = [
        figures | {"passed": not entry.failed} for entry in entries for figures in entry.figures if "fault" in figures
    ]
    parsers = [figures for entry in entries for figures in entry.figures if "examples" in figures]
    return Template(TEXT.read_text(encoding="utf-8")).substitute(
        state=_state(entries),
        folders=_folders(record),
        not_passed=_not_passed(entries),
        cases=_cases(cases),
        pauses=_pauses(cases),
        parsers=_parsers(parsers),
        count=f"{len(cases):,}",
        etcd=_releases(entries, "etcd"),
        kubernetes=_releases(entries, "kubernetes"),
        **{
            name: f"{sum(case.get(name, 0) for case in cases):,}"
            for name in ("writes", "reads", "swaps", "lost", "violations")
        },
    )


def _table(head: Sequence[str], rows: Iterable[Sequence[object]]) -> str:
    return "\n".join(f"| {' | '.join(map(str, row))} |" for row in (head, ["---"] * len(head), *rows))


def _counts(entries: Sequence[Entry]) -> dict[str, int]:
    return {
        "passed": sum(entry.passed for entry in entries),
        "failed": sum(len(entry.failed) for entry in entries),
        "skipped": sum(len(entry.skipped) for entry in entries),
        "not run": sum(entry.tests for entry in entries if not entry.commit),
    }


def _state(entries: Sequence[Entry]) -> str:
    counts = ", ".join(f"{count:,} {name}" for name, count in _counts(entries).items() if count or name == "failed")
    versions = len({entry.package for entry in entries if entry.commit})
    code = "the same code" if versions == 1 else f"{versions} versions"
    return f"Tests: {counts}. They ran on {code} of the package."


def _folders(record: Record) -> str:
    rows = []
    for folder, names in grouped(sorted(record), folder_of).items():
        entries = [record[name] for name in names]
        ran = sorted((entry for entry in entries if entry.commit), key=lambda entry: entry.date)
        commits = ", ".join(dict.fromkeys(entry.commit for entry in ran))
        rows.append((f"`{folder}`", *(f"{count:,}" for count in _counts(entries).values()), commits))
    return _table(("tests", *_counts([]), "commits"), rows)


def _not_passed(entries: Sequence[Entry]) -> str:
    lines = [f"- Failed: `{entry.name}`" for entry in entries if entry.failed]
    reasons = Counter(reason for entry in entries for reason in entry.skipped)
    lines += [f"- Skipped ({count}): `{reason.replace('`', '')}`" for reason, count in reasons.most_common()]
    return "\n".join(lines) or "No test has failed or was skipped."


def _cases(cases: Sequence[Figures]) -> str:
    faults = sorted({case["fault"] for case in cases}, key=str.lower)
    rows = []
    for command in sorted({case["command"] for case in cases}):
        own = [case for case in cases if case["command"] == command]
        cells = [_share([case for case in own if case["fault"] == fault]) for fault in faults]
        rows.append((command, ", ".join(sorted({case["scenario"] for case in own})), *cells))
    return _table(("command", "scenarios", *faults), rows)


def _share(cases: Sequence[Figures]) -> str:
    passed = sum(case["passed"] for case in cases)
    return str(passed) if passed == len(cases) else f"**{passed} of {len(cases)}**"


def _pauses(cases: Sequence[Figures]) -> str:
    def spread(fault: str, may_cost_quorum: bool) -> str:
        alike = [case for case in cases if (case["fault"], case.get("may_cost_quorum")) == (fault, may_cost_quorum)]
        pauses = [case["pause"] for case in alike]
        return f"{median(pauses):.1f} s, **{max(pauses):.1f} s** ({len(pauses)})" if pauses else "no case"

    faults = sorted({case["fault"] for case in cases}, key=str.lower)
    rows = [(fault, spread(fault, False), spread(fault, True)) for fault in faults]
    return _table(("fault", "with a member to spare", "without"), rows)


def _parsers(parsers: Sequence[Figures]) -> str:
    examples: Counter[str] = Counter()
    for figures in parsers:
        examples[figures["input"]] += figures["examples"]
    rows = [*sorted(examples.items()), ("in all", examples.total())]
    return _table(("input", "examples"), ((name, f"{count:,}") for name, count in rows))


def _releases(entries: Sequence[Entry], program: str) -> str:
    found = {release for entry in entries for figures in entry.figures for release in figures.get(program, ())}
    return ", ".join(sorted(found, key=lambda release: tuple(map(int, release.split("."))))) or "none"
