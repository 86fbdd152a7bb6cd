"""`python -m tests.reliability` writes the figures of docs/reliability.md, once for a release, from `make faults`."""

from __future__ import annotations

import sys
from collections import Counter
from pathlib import Path
from statistics import median
from typing import TYPE_CHECKING, Any

from benchmarks.page import with_block
from hatch_build import RELEASE
from tests.junit import latest_results
from tests.parts import PARTS, RESULTS

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

    from tests.junit import Result

PAGE = Path(__file__).parents[1] / "docs/reliability.md"
OUTCOMES = ("passed", "failed", "skipped")
Figures = dict[str, Any]


def with_figures(page: str, results: Sequence[Result]) -> str:
    """Return the page with new text between its markers."""
    cases = [result.figures | {"passed": result.outcome == "passed"} for result in results if "fault" in result.figures]
    totals = {name: f"{sum(case.get(name, 0) for case in cases):,}" for name in ("reads", "swaps", "violations")}
    answered = f"Besides the writes, {totals['reads']} reads and {totals['swaps']} swaps were answered."
    ran_with = f"They ran with etcd {_releases(results, 'etcd')}, and Kubernetes {_releases(results, 'kubernetes')}."
    blocks = {
        "summary": _summary(results, cases),
        "cases": f"{_cases(cases)}\n\n{answered} The linearizability checker found {totals['violations']} violations.",
        "pauses": _pauses(cases),
        "walks": walks_total(results),
        "slowness": slowness_table(results),
        "parsers": _parsers([result.figures for result in results if "examples" in result.figures]),
        "tests": f"{_folders(results)}\n\n{_not_passed(results)}\n\n{ran_with}",
    }
    for name, text in blocks.items():
        page = with_block(page, name, text)
    return page


def _summary(results: Sequence[Result], cases: Sequence[Figures]) -> str:
    counts = Counter(result.outcome for result in results)
    tests = ", ".join(f"{counts[outcome]:,} {outcome}" for outcome in OUTCOMES)
    writes = sum(case.get("writes", 0) for case in cases)
    lost = sum(case.get("lost", 0) for case in cases)
    return (
        f"These are the results for release {RELEASE}. Tests: {tests}.\n"
        f"In {len(cases):,} runs with a fault, etcd acknowledged {writes:,} writes, and {lost:,} of them were lost."
    )


def _folders(results: Sequence[Result]) -> str:
    rows = []
    for folder in sorted({result.folder for result in results}):
        own = [result for result in results if result.folder == folder]
        counts = Counter(result.outcome for result in own)
        rows.append((f"`{folder}`", *(f"{counts[outcome]:,}" for outcome in OUTCOMES)))
    return _table(("tests", *OUTCOMES), rows)


def _not_passed(results: Sequence[Result]) -> str:
    lines = [f"- Failed: `{result.test}`" for result in results if result.outcome == "failed"]
    reasons = Counter(result.reason for result in results if result.outcome == "skipped")
    lines += [f"- Skipped ({count}): `{reason.replace('`', '')}`" for reason, count in reasons.most_common()]
    return "\n".join(lines) or "No test has failed or was skipped."


def _table(head: Sequence[str], rows: Iterable[Sequence[object]]) -> str:
    return "\n".join(f"| {' | '.join(map(str, row))} |" for row in (head, ["---"] * len(head), *rows))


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


def walks_total(results: Iterable[Result]) -> str:
    walks = [result.figures for result in results if "unfinished" in result.figures and result.outcome != "skipped"]
    writes, discarded, lost = (sum(walk.get(name, 0) for walk in walks) for name in ("writes", "discarded", "lost"))
    return (
        f"In {len(walks)} walks, etcd acknowledged {writes:,} writes. "
        f"Confirmed restores discarded {discarded:,}, and {lost:,} were lost."
    )


def slowness_table(results: Iterable[Result]) -> str:
    causes = [result.figures for result in results if "slowness" in result.figures]
    rows = [
        (
            cause["slowness"].replace("_", " "),
            cause["runs"],
            cause.get("on_leader", "-"),
            cause["right"],
            cause["not_slow"],
        )
        for cause in causes
    ]
    return _table(("cause", "runs", "on the leader", "first line right", "called not slow"), rows)


def _parsers(parsers: Sequence[Figures]) -> str:
    inputs = sorted({figures["input"] for figures in parsers})
    return f"It tried {sum(figures['examples'] for figures in parsers):,} examples of: {'; '.join(inputs)}."


def _releases(results: Sequence[Result], program: str) -> str:
    releases = {release for result in results for release in result.figures.get(program, ())}
    return ", ".join(sorted(releases, key=lambda release: tuple(map(int, release.split("."))))) or "none"


def main() -> None:
    """Write the page, if every test has a result."""
    page = PAGE.read_text(encoding="utf-8")
    results = latest_results(RESULTS)
    if to_do := [str(part.number) for part in PARTS if not results.keys() >= set(part.tests)]:
        sys.exit(f"error: these parts have tests without a result: {', '.join(to_do)}; run `make faults`")
    PAGE.write_text(with_figures(page, [results[test] for part in PARTS for test in part.tests]), encoding="utf-8")


if __name__ == "__main__":
    main()
