"""Selects findings by code, by severity, and by what can be read."""

from __future__ import annotations

import difflib
from collections.abc import Iterable, Sequence
from fnmatch import fnmatchcase
from typing import TYPE_CHECKING, Literal, NamedTuple, get_args

from nornir_etcd.checks import cis
from nornir_etcd.exceptions import InventoryError, argument
from nornir_etcd.report.model import Finding, Severity

if TYPE_CHECKING:
    from nornir_etcd.checks.kinds import Kind

MinSeverity = Literal["warning", "critical"]

_HIDDEN_SEVERITIES = {
    None: frozenset[Severity](),
    "warning": frozenset({Severity.OK, Severity.ADVICE}),
    "critical": frozenset({Severity.OK, Severity.ADVICE, Severity.WARNING}),
}
"""The severities that each min_severity hides. Unknown findings are always shown, because they may be critical."""


class Selection(NamedTuple):
    """The user's choice of which checks run and which findings are reported.

    Attributes:
        check: patterns for the selected codes; if empty, all are selected.
        skip: patterns for codes to skip.
        min_severity: the lowest severity to report.
        left_out: codes of checks that are skipped because hosts are not read.
        controls: the numbers of the CIS benchmark that were selected.
    """

    check: tuple[str, ...] = ()
    skip: tuple[str, ...] = ()
    min_severity: MinSeverity | None = None
    left_out: tuple[str, ...] = ()
    controls: tuple[str, ...] = ()

    def selects(self, code: str) -> bool:
        """Return whether findings of this code are selected."""
        return not self.skips(code) and (not self.check or any(matches(pattern, code) for pattern in self.check))

    def skips(self, code: str) -> bool:
        """Return whether findings of this code are skipped, by `--skip` or because the hosts are not read."""
        return code in self.left_out or any(matches(pattern, code) for pattern in self.skip)

    def shows(self, finding: Finding) -> bool:
        """Return whether a finding is severe enough to be reported."""
        return finding.severity not in _HIDDEN_SEVERITIES[self.min_severity]


def matches(pattern: str, code: str) -> bool:
    """Return whether a pattern is a code, a prefix of it (`cert` for `cert.expiring`), or a glob that matches it."""
    return code == pattern or code.startswith(f"{pattern}.") or fnmatchcase(code, pattern)


def unmatched_pattern(pattern: str, kinds: Iterable[Kind]) -> str:
    """Return an error with the most similar code if a pattern matches no code; empty if it matches one."""
    codes = [kind.code for kind in kinds]
    if any(matches(pattern, code) for code in codes):
        return ""
    nearest = difflib.get_close_matches(pattern, [*codes, *(code.partition(".")[0] for code in codes)], 1, 0.0)[0]
    return f"no check has the code '{pattern}'; the nearest is {nearest}"


def _expand_cis_numbers(patterns: Sequence[str], kinds: Sequence[Kind]) -> list[str]:
    """Return the patterns with CIS numbers replaced by check codes, unless they match a user's own `cis.*` codes."""
    return [code for pattern in patterns for code in (_is_free(pattern, kinds) and cis.codes_for(pattern)) or [pattern]]


def _is_free(pattern: str, kinds: Sequence[Kind]) -> bool:
    return not any(matches(pattern, kind.code) for kind in kinds)


def select(
    kinds: Sequence[Kind],
    *,
    check: Sequence[str] = (),
    skip: Sequence[str] = (),
    min_severity: MinSeverity | None = None,
    ssh: bool = True,
) -> Selection:
    """Return the selection for a run's arguments.

    Args:
        kinds: all available kinds of findings.
        check: patterns for codes, see `matches`; all if empty.
        skip: patterns for codes to skip.
        min_severity: the lowest severity to report; unknown is always reported.
        ssh: whether hosts are read. If not, checks that need them are skipped.

    Raises:
        InventoryError: a pattern matches nothing, or no check is left.
    """
    numbers = [number for pattern in check if _is_free(pattern, kinds) for number in cis.numbers_for(pattern)]
    check = _expand_cis_numbers(check, kinds)
    skip = _expand_cis_numbers(skip, kinds)
    problems = [
        f"{argument(name)}: {problem}, and `nornir-etcd checks` prints them all"
        for name, patterns in (("check", check), ("skip", skip))
        for pattern in patterns
        if (problem := unmatched_pattern(pattern, kinds))
    ]
    if min_severity is not None and min_severity not in get_args(MinSeverity):
        expected = " or ".join(get_args(MinSeverity))
        problems.append(f"{argument('min_severity')}: expected {expected}, found '{min_severity}'")
    if problems:
        raise InventoryError(*problems)
    selection = Selection(tuple(check), tuple(skip), min_severity)
    selected = [kind for kind in kinds if selection.selects(kind.code)]
    skipped = () if ssh else tuple(kind.code for kind in selected if "host" in kind.reads)
    if len(selected) == len(skipped):
        verb = "needs" if len(skipped) == 1 else "need"
        without = f" without SSH ({', '.join(skipped)} {verb} it)" if skipped else ""
        raise InventoryError(f"the selection matches no check{without}; `nornir-etcd checks` prints them all")
    controls = [
        number
        for number, recommendation in cis.RECOMMENDATIONS.items()
        if number in numbers and all(map(selection.selects, recommendation.codes))
    ]
    return selection._replace(left_out=skipped, controls=tuple(controls))
