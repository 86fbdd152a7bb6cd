"""Applies `etcd_waivers`: a finding that the user has accepted does not count until its waiver expires.

A waiver with an end date also covers the findings that its finding causes, so a host that is under repair until Friday
needs only one waiver. A waiver without an end date covers only the finding itself. Otherwise, waiving a host's missing
SSH access would hide forever that the host is down.
"""

import difflib
from collections.abc import Collection, Iterable, Iterator, Sequence
from datetime import date

from nornir_etcd.checks import selection
from nornir_etcd.checks.kinds import NOTHING, Kind
from nornir_etcd.model.cluster import Cluster
from nornir_etcd.report.model import Finding, Severity, Waiver
from nornir_etcd.settings.waivers import ALL_SUBJECTS, WaiverRule

KIND = Kind(
    "waiver.expired",
    "Is every waiver still valid?",
    NOTHING,
    "warning",
    settings=("etcd_waivers",),
    description="""
    Cause: The date in `until` of a waiver has passed, so its finding counts again.

    Remedy: Correct what the waiver accepted and remove it from `etcd_waivers`, or set a later date.
    """,
)


def rules(cluster: Cluster) -> tuple[WaiverRule, ...]:
    """Return the waivers of all members in a cluster, without duplicates."""
    return tuple(dict.fromkeys(rule for member in cluster.members for rule in member.settings.etcd_waivers))


def waive(findings: Iterable[Finding], cluster: Cluster, today: date) -> list[Finding]:
    """Return the findings, with the matching waiver attached to each finding that is not ok.

    A finding still counts if only its cause is waived, and that waiver has no end date.

    Args:
        findings: the findings for this cluster.
        cluster: the cluster with the waivers.
        today: the controller's date, in UTC.
    """
    valid = [rule for rule in rules(cluster) if not _has_expired(rule, today)]
    waived = [_with_waiver(finding, valid) for finding in findings]
    endless = {(finding.code, finding.subject) for finding in waived if finding.waiver and not finding.waiver.until}
    for position, finding in enumerate(waived):
        cause = finding.cause
        if cause and finding.severity is not Severity.UNKNOWN and (cause.code, cause.subject) in endless:
            accept = f"to accept this too, add a date in `until` to the waiver of {cause.code} for {cause.subject}"
            waived[position] = finding.model_copy(update={"cause": None, "remedy": f"{finding.remedy}; {accept}"})
    return waived


def expired_waivers(cluster: Cluster, today: date) -> Iterator[Finding]:
    """Yield a finding for each expired waiver, so that somebody reviews it."""
    ended = [rule for rule in rules(cluster) if _has_expired(rule, today)]
    for rule in ended:
        subject = "" if rule.subject == ALL_SUBJECTS else f" for {rule.subject}"
        yield Finding(
            code=KIND.code,
            severity=Severity.WARNING,
            subject=cluster.name,
            message=f"the waiver of {rule.code}{subject} ended on {rule.until}: {rule.reason}",
            evidence={"code": rule.code, "subject": rule.subject},
            remedy="fix the cause and remove the waiver from etcd_waivers, or set another date",
        )
    if rules(cluster) and not ended:
        yield Finding(code=KIND.code, severity=Severity.OK, subject=cluster.name, message="every waiver is valid")


def confirms_validity(finding: Finding) -> bool:
    """Return whether a finding only says that no waiver has expired."""
    return finding.code == KIND.code and finding.severity is Severity.OK


def subject_names(clusters: Iterable[Cluster]) -> set[str]:
    """Return the names of clusters and of their hosts."""
    return {name for cluster in clusters for name in (cluster.name, *(host.name for host in cluster.hosts))}


def unmatched_waivers(cluster: Cluster, kinds: Sequence[Kind], names: Collection[str] = ()) -> Iterator[str]:
    """Yield a line for each waiver that never applies, because its code or its subject does not exist.

    Args:
        cluster: the cluster with the waivers.
        kinds: all kinds of findings.
        names: the `subject_names` of all clusters: they may share a group, and so its waivers.
    """
    names = names or subject_names([cluster])
    for rule in rules(cluster):
        for problem in (selection.unmatched_pattern(rule.code, kinds), _unmatched_subject(rule.subject, names)):
            if problem:
                yield f"cluster {cluster.name}: etcd_waivers: {problem}"


def _unmatched_subject(subject: str, names: Collection[str]) -> str:
    """Return an error with the remedy if a waiver's subject is neither a host nor a cluster; empty if it is one."""
    if subject == ALL_SUBJECTS or subject in names:
        return ""
    if "," in subject or " " in subject:
        remedy = "write one waiver for each"
    else:
        alike = {name.lower(): name for name in sorted(names)}
        remedy = f"the nearest is {alike[difflib.get_close_matches(subject.lower(), alike, 1, 0.0)[0]]}"
    return f"no host or cluster has the name '{subject}'; {remedy}"


def _has_expired(rule: WaiverRule, today: date) -> bool:
    return rule.until is not None and rule.until < today


def _with_waiver(finding: Finding, valid: Sequence[WaiverRule]) -> Finding:
    for rule in valid if finding.severity is not Severity.OK else ():
        if rule.subject in (ALL_SUBJECTS, finding.subject) and selection.matches(rule.code, finding.code):
            return finding.model_copy(update={"waiver": Waiver(reason=rule.reason, until=rule.until)})
    return finding
