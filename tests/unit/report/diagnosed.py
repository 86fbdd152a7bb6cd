"""These helpers build reports of `diagnose`."""

from __future__ import annotations

from datetime import timedelta
from typing import TYPE_CHECKING, Any

from nornir_etcd.report.data.diagnosis import DiagnosisReport, Election, MemberFigures, Point, Timeline, Track, Unit
from nornir_etcd.report.model import ClusterReport, Finding, Outcome, Report, Severity
from tests.unit.report import samples

if TYPE_CHECKING:
    from collections.abc import Sequence

NOT_SLOW = "not slow in 20 s: reads take 2 ms, an fsync 1.1 ms"
UNREAD = "node-1, node-2: the links: ss is not installed"
RULED_OUT = "too little memory"


def cause(code: str, message: str, **rest: Any) -> Finding:
    return Finding(code=code, message=message, **{"severity": Severity.WARNING, "subject": "node-2", **rest})


DISK = cause(
    "slow.disk",
    "slow disk /dev/loop3 on node-2: an fsync takes 63 ms, expected under 10 ms",
    evidence={"other members": "1.2 ms, 0.9 ms", "the device is busy": "97 % of the time"},
    remedy="Give etcd a faster disk. Then run `nornir-etcd diagnose --write`.",
)
READS = cause(
    "slow.reads",
    "expensive reads on node-2: 10.77.0.13 lists pods in shop (/registry/pods/shop/), 57 MiB, 84 times a minute",
    evidence={"slowest": "1.4 s"},
    remedy="Make the client list in pages.",
)
PAST_DISK = cause("slow.disk", "slow disk on node-2 at 03:02: an fsync took 5 s")
UNMEASURED = cause("slow.unmeasured", "node-3 could not be measured", severity=Severity.UNKNOWN, subject="shop")
SPLIT = cause("cluster.split", "two clusters run on the hosts", severity=Severity.CRITICAL, subject="shop")


def track(
    *members: Sequence[float | None], unit: Unit = "seconds", limit: float | None = None, seconds: float = 20
) -> Track:
    points = {
        f"node-{number}": [
            Point(at=samples.STARTED + timedelta(seconds=seconds * index / len(values)), value=value)
            for index, value in enumerate(values, 1)
        ]
        for number, values in enumerate(members, 1)
    }
    return Track(title="latency of a read", unit=unit, limit=limit, points=points)


def timeline(*tracks: Track, seconds: float = 20, elections: Sequence[float] = ()) -> Timeline:
    return Timeline(
        started_at=samples.STARTED,
        ended_at=samples.STARTED + timedelta(seconds=seconds),
        tracks=list(tracks),
        elections=[Election(at=samples.STARTED + timedelta(seconds=at), leader="node-1") for at in elections],
    )


def cluster(*findings: Finding, name: str = "shop", **changes: Any) -> ClusterReport:
    """Return a cluster with these findings. `changes` are fields of its diagnosis."""
    causes = [finding for finding in findings if finding.code.startswith("slow.")]
    names = ("node-1", "node-2", "node-3")
    fields = {
        "verdict": "explained" if causes else "not_slow",
        "summary": next((finding.message for finding in causes if finding.counts), NOT_SLOW),
        "watched_seconds": 20,
        "logs_since": samples.STARTED - timedelta(hours=1),
        "ruled_out": [RULED_OUT],
        "members": [
            MemberFigures(name=member, read_seconds=0.002, fsync_seconds=fsync, cores=0.25, sent_bytes_per_second=2048)
            for member, fsync in zip(names, (0.0012, 0.063, None), strict=True)
        ],
        "timeline": timeline(track([0.001, 0.002], [0.06, 0.07], limit=0.01), elections=[5]),
    }
    return ClusterReport(
        name=name,
        outcome=Outcome.CHECKED,
        members=[samples.member(member, "10.77.0.11") for member in names],
        findings=list(findings),
        diagnosis=DiagnosisReport.model_validate(fields | changes),
    )


def diagnosed(*findings: Finding, **changes: Any) -> Report:
    return samples.report("diagnose", cluster(*findings, **changes))
