"""Decides from a verification what the nightly job may change."""

from collections.abc import Sequence
from datetime import datetime, timedelta
from typing import NamedTuple

from nornir_etcd.checks.security import without_security
from nornir_etcd.checks.unfinished import WORK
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
        note = f"certificates are not renewed until fewer than {days} days are left, because {problem}"
        return Decision(runs=False, note=note)
    return Decision(runs=False)


def reason_not_to_change(state: ClusterReport, parts: Sequence[ClusterReport]) -> str:
    """Return why the nightly job should not change a cluster, or an empty string if it may.

    Warnings, waived findings, open ports and missing encryption keys do not count.

    Args:
        state: the report of the cluster's verification.
        parts: the reports of the job's earlier parts.
    """
    state = without_security(state)
    if state.stopped or state.exit_code:
        codes = next((problem.codes for problem in problems(state) if problem.counts), ())
        return f"the cluster is not well{f' ({codes[0]})' if codes else ''}"
    return "an earlier part has failed" if any(part.stopped for part in parts) else ""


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
