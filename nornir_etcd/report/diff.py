"""Compares two reports: what got better or worse, and what is new or no longer there."""

import json
import re
from collections import Counter
from collections.abc import Iterator
from typing import Literal, NamedTuple

from nornir_etcd.report.aborted import NO_CLUSTER, abort_reason
from nornir_etcd.report.diagnosis.text import is_diagnosed, is_only_diagnosis
from nornir_etcd.report.model import ClusterReport, Finding, MemberReport, Outcome, Report
from nornir_etcd.util.escape import escape_controls

FIGURE = r"\d[\d.]* ([KMG]iB|m?s\b|%)|\bof \d+|^\d+"
"""The pattern for measured numbers in a message. They differ from run to run, so comparisons ignore them.

Messages are compared as text because a report of an earlier release has only sentences.
"""

Direction = Literal["worse", "better", "new", "gone", "changed"]

DIRECTIONS: tuple[Direction, ...] = ("worse", "new", "better", "gone", "changed")
"""The order in which differences are shown. `new`: a finding that is not ok and was not in the first report. It counts
as worse."""
FIELDS = ("version", "role", "hash")
"""The attributes of a member that are compared. Hashes are compared only if they are from the same revision."""
WAIVED = "waived"
NO_PROBLEM = ("ok", "advice", WAIVED)
_RANK = {**dict.fromkeys(NO_PROBLEM, 0), "warning": 1, "critical": 2}


class Difference(NamedTuple):
    """One difference between two reports: in a finding, an attribute of a member, or the outcome of a cluster.

    Attributes:
        direction: worse, better, new, gone or changed.
        cluster: the name of the cluster.
        subject: the member or cluster.
        code: the finding's code; for a member, the name of the attribute; for a cluster's result, `outcome`.
        before: the severity (or `waived`) or the value in the earlier report; empty if that report lacks it.
        after: the severity (or `waived`) or the value in the later report; empty if that report lacks it.
        message: the text of the later finding, or of the earlier finding if it is gone.
    """

    direction: Direction
    cluster: str
    subject: str
    code: str
    before: str
    after: str
    message: str = ""


def differences(before: Report, after: Report) -> list[Difference]:
    """Return the differences between two reports, the worst first."""
    if (reason := abort_reason(after)) and not abort_reason(before):  # Nothing was checked, so no problem is gone.
        return [Difference("worse", NO_CLUSTER, NO_CLUSTER, "outcome", "", Outcome.FAILED.value, reason)]
    old, new = ({cluster.name: cluster for cluster in report.clusters} for report in (before, after))
    unsorted = [
        difference for name in old | new for difference in _cluster_differences(name, old.get(name), new.get(name))
    ]
    return sorted(unsorted, key=lambda difference: DIRECTIONS.index(difference.direction))


def got_worse(changes: list[Difference]) -> bool:
    """Return whether anything got worse. New findings that are not ok count too."""
    return any(change.direction in ("worse", "new") for change in changes)


def to_text(changes: list[Difference]) -> str:
    """Return the differences as lines. The last line has the totals."""
    lines = [to_line(change) for change in changes]
    totals = Counter(change.direction for change in changes)
    lines.append(" · ".join(f"{totals[direction]} {direction}" for direction in DIRECTIONS))
    return "\n".join(lines) + "\n"


def differences_to_json(changes: list[Difference]) -> str:
    """Return the differences as JSON, and whether anything got worse."""
    document = {"worse": got_worse(changes), "differences": [change._asdict() for change in changes]}
    text = json.dumps(document, indent=2, ensure_ascii=False) + "\n"
    return text.encode(errors="backslashreplace").decode()  # A lone surrogate becomes its JSON escape sequence.


def to_line(change: Difference) -> str:
    """Return a difference as one line."""
    subject = "" if change.cluster == change.subject else f" {change.subject}"
    values = f"{change.before or '-'} → {change.after or '-'}"
    line = f"{change.direction}: {change.cluster}{subject} {change.code}: {values}"
    return escape_controls(" ".join((f"{line}: {change.message}" if change.message else line).split()))


def _cluster_differences(name: str, before: ClusterReport | None, after: ClusterReport | None) -> Iterator[Difference]:
    yield from _outcome_differences(name, before, after)
    absent = ClusterReport(name=name, outcome=Outcome.CHECKED, members=[])
    clusters = (before or absent, after or absent)
    findings = [list(_compared_findings(cluster)) for cluster in clusters]
    # Compare messages too, because a code can occur several times: alarms, unexpected members.
    counts = [Counter((finding.subject, finding.code) for finding in group) for group in findings]
    repeated = {key for key, count in (counts[0] | counts[1]).items() if count > 1}
    old, new = ({_finding_key(finding, repeated): finding for finding in group} for group in findings)
    # A finding is not reported as gone if the later run could not check it.
    unchecked = {(finding.subject, finding.code) for finding in clusters[1].findings if finding.cause}
    for key in old | new:
        if key in new or not (key[:2] in unchecked or clusters[1].error or _is_out_of_scope(old[key], *clusters)):
            yield from _finding_differences(name, old.get(key), new.get(key))
    rows, later_rows = ({member.name: member for member in cluster.members} for cluster in clusters)
    for member in rows | later_rows:
        yield from _member_differences(name, member, rows.get(member), later_rows.get(member))


def _compared_findings(cluster: ClusterReport) -> Iterator[Finding]:
    """Yield the findings that no other finding causes. Of a diagnosis, each code and subject yields only its gravest.

    The messages of `diagnose` have times, rates and clients, so they cannot identify a cause from run to run.
    """
    diagnosed = set()
    for finding in cluster.findings:
        if not finding.cause and (finding.subject, finding.code) not in diagnosed:
            yield finding
        if is_diagnosed(finding):
            diagnosed.add((finding.subject, finding.code))


def _is_out_of_scope(finding: Finding, before: ClusterReport, after: ClusterReport) -> bool:
    """Return whether the later run could not have found a finding: `diagnose` and the checks look for other things."""
    if before.diagnosis and is_diagnosed(finding):
        return after.diagnosis is None or after.diagnosis.verdict == "unknown"
    return is_only_diagnosis(after) and not is_only_diagnosis(before)


def _finding_key(finding: Finding, repeated: set[tuple[str, str]]) -> tuple[str, str, str]:
    is_repeated = (finding.subject, finding.code) in repeated
    return finding.subject, finding.code, re.sub(rf"{FIGURE}|\d+ days?", "", finding.message) if is_repeated else ""


def _outcome_differences(name: str, before: ClusterReport | None, after: ClusterReport | None) -> Iterator[Difference]:
    """Yield a difference if a cluster is in only one report, or if only one of its two runs ended early.

    A run that ends early has fewer findings, so comparing findings alone would not show that it is worse.
    """
    old, new = (cluster.outcome.value if cluster else "" for cluster in (before, after))
    if before is None or after is None:
        # A new cluster in the report is not a problem.
        yield Difference("gone" if before else "changed", name, name, "outcome", old, new)
    elif before.stopped != after.stopped:
        reason = after.error or next(iter(after.refusals), "")
        yield Difference("worse" if after.stopped else "better", name, name, "outcome", old, new, reason)


def _finding_differences(cluster: str, before: Finding | None, after: Finding | None) -> Iterator[Difference]:
    old = _severity_or_waived(before)
    new = _severity_or_waived(after)
    latest = after or before
    if latest and old != new and (direction := _direction(old, new)):
        yield Difference(direction, cluster, latest.subject, latest.code, old, new, latest.message)
    elif before and after and old == new != WAIVED and before.evidence.get("alarm") != after.evidence.get("alarm"):
        yield Difference("new", cluster, after.subject, after.code, "", new, after.message)


def _severity_or_waived(finding: Finding | None) -> str:
    if finding is None:
        return ""
    return WAIVED if finding.waiver else finding.severity.value


def _direction(before: str, after: str) -> Direction | None:
    """Return the direction of a change; None if it does not matter.

    A value that has become unknown is worse. A value that is known again is better, unless it is critical.
    """
    if not before:
        return None if after in NO_PROBLEM else "new"
    if not after:
        return None if before in NO_PROBLEM else "gone"
    if "unknown" in (before, after):
        return "worse" if after in ("unknown", "critical") else "better"
    if _RANK[before] == _RANK[after]:
        return "changed"
    return "worse" if _RANK[after] > _RANK[before] else "better"


def _member_differences(
    cluster: str, name: str, before: MemberReport | None, after: MemberReport | None
) -> Iterator[Difference]:
    if before is None or after is None:
        old, new = ("in the inventory" if member else "" for member in (before, after))
        yield Difference("changed", cluster, name, "member", old, new)
        return
    for field in FIELDS:
        old = str(getattr(before, field))
        new = str(getattr(after, field))
        comparable = field != "hash" or before.hash_revision == after.hash_revision
        if old != new and old and new and comparable:
            yield Difference("changed", cluster, name, field, old, new)
