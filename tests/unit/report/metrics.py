"""These helpers build reports that have every metric, and read Prometheus' text format."""

from __future__ import annotations

from datetime import UTC, date, datetime
from typing import Any

from prometheus_client.parser import text_string_to_metric_families

from nornir_etcd.report.model import (
    BackupReport,
    CertificateReport,
    ClusterReport,
    Finding,
    Link,
    Outcome,
    Severity,
    Waiver,
)
from tests.unit.report import samples

Samples = dict[tuple[str, frozenset[tuple[str, str]]], float]
WAIVER = Waiver(reason="known", until=date(2027, 1, 1))
NOT_AFTER = datetime(2027, 11, 22, 13, 0, 0, tzinfo=UTC)
FIGURES = {
    "db_size": ("db_size_bytes", 20480),
    "db_size_in_use": ("db_in_use_bytes", 4096),
    "db_quota": ("db_quota_bytes", 2147483648),
    "read_seconds": ("read_latency_seconds", 0.012),
    "raft_term": ("raft_term", 3),
    "raft_index": ("raft_index", 512),
    "raft_applied_index": ("raft_applied_index", 511),
    "leader_changes": ("leader_changes", 4),
    "restarts": ("container_restarts", 2),
    "wal_fsync_p99_seconds": ("wal_fsync_p99_seconds", 0.008),
    "backend_commit_p99_seconds": ("backend_commit_p99_seconds", 0.02),
    "clock_offset_seconds": ("clock_offset_seconds", -0.25),
}
"""Fields of MemberReport, and what becomes of each."""


def parsed(text: str) -> Samples:
    """Every sample, by name and labels. No two may be the same, and each has HELP and TYPE; none has a timestamp."""
    found: Samples = {}
    for family in text_string_to_metric_families(text):
        assert family.type == "gauge", family
        assert family.documentation, family
        for one in family.samples:
            assert one.timestamp is None, one
            place = (one.name, frozenset((label, value) for label, value in one.labels.items() if value))
            assert place not in found, one
            found[place] = one.value
    return found


def cluster(**rest: Any) -> ClusterReport:
    """A cluster of one member, or what the test wants of it."""
    made: dict[str, Any] = {"name": "example", "outcome": Outcome.CHECKED, "members": [samples.member("a", "10.0.0.1")]}
    return ClusterReport(**(made | rest))


def names(found: Samples) -> set[str]:
    """The names that have samples."""
    return {name for name, _ in found}


def finding(severity: Severity, code: str = "member.unhealthy", subject: str = "a", **rest: Any) -> Finding:
    """A finding."""
    return Finding(code=code, severity=severity, subject=subject, message="m", **rest)


def certificate(place: str, not_after: datetime = NOT_AFTER, **rest: Any) -> CertificateReport:
    """A certificate of the member a."""
    made: dict[str, Any] = {"subject": "a", "issuer": "kubernetes", "serial": "1f", "not_before": samples.STARTED}
    return CertificateReport(place=place, not_after=not_after, **(made | rest))


def full() -> ClusterReport:
    """A cluster of which everything is known."""
    member = samples.member(
        "a",
        "10.0.0.1",
        **{field: number for field, (_, number) in FIGURES.items()},
        image="registry/etcd:3.5.16-0",
        alarms=["NOSPACE", "CORRUPT"],
        certificates=[certificate("client"), certificate("/etc/kubernetes/pki/etcd/ca.pem", is_ca=True)],
    )
    findings = [*(finding(severity, f"code.{severity.value}") for severity in Severity)]
    return cluster(
        members=[member],
        findings=[*findings, finding(Severity.CRITICAL, waiver=WAIVER)],
        backup=BackupReport(newest_at=NOT_AFTER, proven_at=NOT_AFTER, restore_seconds=41),
        mesh=[Link(source="controller", target="a", state="open")],
    )
