"""What the reports of the nightly job's parts allow it to do next, and how they become one. Pure: no I/O."""

from collections.abc import Sequence
from datetime import datetime, timedelta

from nornir_etcd.report.model import ClusterReport, Outcome, Severity, StepReport
from nornir_etcd.report.problems import problems

PROOF = StepReport(
    id="controller/prove-backup",
    host="",
    action="prove-backup",
    reason="restores the newest backup into a temporary etcd",
    disruptive=False,
    precondition="the backup can be read",
    proof="revision, keys and hash are those of the cluster",
    undo="none needed: nothing is changed on the hosts",
)
"""The only step that belongs to no planner: it needs no observation, and no lock."""


def trouble(state: ClusterReport, parts: Sequence[ClusterReport]) -> str:
    """Return why a cluster should not be changed; empty if it is well. Warnings and waived findings are no reason.

    Args:
        state: the report of its verification.
        parts: the reports of other parts.
    """
    if state.stopped or state.exit_code:
        codes = next((problem.codes for problem in problems(state) if problem.counts), ())
        return f"the cluster is not well{f' ({codes[0]})' if codes else ''}"
    return "an earlier part has failed" if any(part.stopped for part in parts) else ""


def is_full(state: ClusterReport) -> bool:
    """Whether a verification has found the alarm NOSPACE, or a database that is about to raise it."""
    critical = (finding for finding in state.findings if finding.severity is Severity.CRITICAL and not finding.waiver)
    return any(finding.code == "member.db.size" or finding.evidence.get("alarm") == "NOSPACE" for finding in critical)


def expires_within(state: ClusterReport, days: int, now: datetime) -> bool:
    """Whether a certificate other than a CA has fewer days left."""
    leaves = (certificate for _, certificate in state.owned if not certificate.is_ca)
    return any(certificate.not_after - now < timedelta(days=days) for certificate in leaves)


def combined(parts: Sequence[ClusterReport], state: ClusterReport, notes: Sequence[str]) -> ClusterReport:
    """Return the members and findings of the last verification, with the steps and the results of all parts."""
    reports = (*parts, state)
    changed = {member.name for report in parts for member in report.members if member.changed}
    update = {
        "outcome": _outcome(reports),
        "members": [member.model_copy(update={"changed": member.name in changed}) for member in state.members],
        "plan": [step for report in parts for step in report.plan],
        "refusals": list(dict.fromkeys(refusal for report in parts for refusal in report.refusals)),
        "notes": list(dict.fromkeys([*(note for report in parts for note in report.notes), *notes, *state.notes])),
        "error": "; ".join(dict.fromkeys(report.error for report in reports if report.error)),
        "usage": next((report.usage for report in parts if report.usage), None),
        "backup": state.backup or next((report.backup for report in parts if report.backup), None),
    }
    return state.model_copy(update=update)


def _outcome(reports: Sequence[ClusterReport]) -> Outcome:
    """Return the outcome of all parts. A backup is no change."""
    outcomes = {report.outcome for report in reports}
    changed = any(report.changed for report in reports)
    if Outcome.FAILED in outcomes or (Outcome.REFUSED in outcomes and changed):
        return Outcome.FAILED
    if changed:
        return Outcome.CHANGED
    return next((outcome for outcome in (Outcome.REFUSED, Outcome.PLANNED) if outcome in outcomes), Outcome.UNCHANGED)
