"""Decides from a verification what the nightly job may change."""

from collections.abc import Sequence
from datetime import datetime, timedelta
from typing import NamedTuple

from nornir_etcd.checks.data import backups
from nornir_etcd.checks.members.data import COMPARED_AT_NIGHT, HASH_CODE
from nornir_etcd.checks.security import without_security
from nornir_etcd.checks.unfinished import WORK
from nornir_etcd.model.night import Comparison
from nornir_etcd.model.unfinished import SHORT_STOPS
from nornir_etcd.report.model import ClusterReport, Severity
from nornir_etcd.report.problems import problems
from nornir_etcd.settings import Settings


class Decision(NamedTuple):
    """The decision whether a part of the nightly job (maintenance or renewal) runs.

    Attributes:
        runs: whether the part runs.
        only_repairs: whether the part skips all work that can wait, because the cluster has a problem.
        note: the reason why the part does not run although it is due.
    """

    runs: bool
    only_repairs: bool = False
    note: str = ""


def decide_maintenance(state: ClusterReport, problem: str) -> Decision:
    """Decide whether maintenance runs. With a `problem`, it only repairs a full database or an interrupted step."""
    if not problem:
        return Decision(runs=True)
    if _is_full(state) or _has_stopped_member(state):
        return Decision(runs=True, only_repairs=True)
    return Decision(runs=False, note=f"not maintained, because {problem}")


def decide_renewal(state: ClusterReport, problem: str, settings: Settings, now: datetime) -> Decision:
    """Decide whether certificates are renewed. With a `problem`, renewal waits until they are about to expire."""
    days = min(settings.etcd_renew_days, settings.etcd_cert_critical_days) if problem else settings.etcd_renew_days
    if _expires_within(state, days, now):
        return Decision(runs=True)
    if _expires_within(state, settings.etcd_renew_days, now):
        limit = "less than a day is" if days == 1 else f"fewer than {days} days are"
        note = f"certificates are not renewed until {limit} left, because {problem}"
        return Decision(runs=False, note=note)
    return Decision(runs=False)


def reason_not_to_change(state: ClusterReport, parts: Sequence[ClusterReport]) -> str:
    """Return why the nightly job should not change a cluster, or an empty string if it may.

    Warnings, waived findings, open ports and missing encryption keys do not count. Nor do findings about backups: the
    parts show whether this night's backup has failed.

    Args:
        state: the report of the cluster's verification.
        parts: the reports of the job's earlier parts.
    """
    of_backups = {kind.code for kind in backups.check.kinds}
    findings = [finding for finding in without_security(state).findings if finding.code not in of_backups]
    state = state.model_copy(update={"findings": findings})
    if state.stopped or state.exit_code:
        codes = next((problem.codes for problem in problems(state) if problem.counts), ())
        return f"the cluster is not well{f' ({codes[0]})' if codes else ''}"
    return "an earlier part has failed" if any(part.is_aborted for part in parts) else ""


def _is_full(state: ClusterReport) -> bool:
    """Return whether a verification has found the alarm NOSPACE, or a database that is about to raise it."""
    critical = (finding for finding in state.findings if finding.severity is Severity.CRITICAL and not finding.waiver)
    return any(finding.code == "member.db.size" or finding.evidence.get("alarm") == "NOSPACE" for finding in critical)


def _expires_within(state: ClusterReport, days: int, now: datetime) -> bool:
    """Return whether any certificate other than a CA expires in fewer than `days` days."""
    leaves = (certificate for _, certificate in state.owned if not certificate.is_ca)
    return any(certificate.not_after - now < timedelta(days=days) for certificate in leaves)


def _has_stopped_member(state: ClusterReport) -> bool:
    """Return whether a verification has found a member that an unfinished defragmentation or restart has stopped."""
    return any(finding.evidence.get(WORK) in SHORT_STOPS for finding in state.findings)


def comparison_in(state: ClusterReport, now: datetime) -> Comparison | None:
    """Return the result of a verification's own comparison of the members' data; None if it has none."""
    for finding in state.findings:
        is_own = finding.code == HASH_CODE and COMPARED_AT_NIGHT not in finding.evidence
        if is_own and finding.severity in {Severity.OK, Severity.CRITICAL}:
            problem = finding.message if finding.severity is Severity.CRITICAL else ""
            member_ids = tuple(member.member_id for member in state.members if member.member_id)
            return Comparison(at=now, member_ids=member_ids, problem=problem, remedy=finding.remedy)
    return None


def why_uncompared(state: ClusterReport) -> str:
    """Return why a verification could not compare the members' data; empty if it could, or a member was down."""
    unknown = (finding for finding in state.findings if finding.severity is Severity.UNKNOWN and not finding.cause)
    return next((finding.message for finding in unknown if finding.code == HASH_CODE), "")


def with_comparison_of(earlier: ClusterReport, state: ClusterReport) -> ClusterReport:
    """Return a verification with an earlier one's comparison of the members' data, if it has made none itself."""
    compared = next((finding for finding in earlier.findings if finding.code == HASH_CODE), None)
    findings = [
        compared if compared and COMPARED_AT_NIGHT in finding.evidence else finding for finding in state.findings
    ]
    return state.model_copy(update={"findings": findings})
