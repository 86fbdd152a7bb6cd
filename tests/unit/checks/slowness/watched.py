"""Builds the watch of a cluster that is fast, unless a test changes some of its figures."""

from collections.abc import Sequence
from functools import cache
from typing import Any

from nornir_etcd.checks.facts import ClusterFacts
from nornir_etcd.checks.slowness.diagnosis import diagnose_activity
from nornir_etcd.etcd.counters import Counters, Gauges
from nornir_etcd.model.activity.cluster import ClusterActivity, WatchOptions
from nornir_etcd.model.activity.host import DiskActivity, HostActivity, HostInterval, LinkActivity, ProcessActivity
from nornir_etcd.model.activity.log import LogDigest
from nornir_etcd.model.activity.member import CounterReading, MemberActivity, TimedRequest, WrittenKey
from nornir_etcd.report.data.diagnosis import DiagnosisReport
from nornir_etcd.report.model import Finding
from nornir_etcd.unknown import NOT_READ
from tests.unit.builders import deployed
from tests.unit.checks.seen import evidence

Changes = dict[str, Any]
NAMES = ("master-1", "master-2", "master-3")
START = 1_800_000_000
NIGHT = START - 6 * 3600
MIB = 2**20
GROWTH = Counters(cpu_seconds=0.05, fsyncs=10, fsync_seconds=0.01, commits=10, commit_seconds=0.03, puts=10)
DISK = DiskActivity("/dev/sdb", 300_000, 60, 0.05)
HOST = HostActivity((), 4, DISK, DISK, ProcessActivity("etcd", 7, cores=0.05, disk_bytes_per_second=200_000))
SECOND = HostInterval(0, 1, 0.05, 0.01, 0, 0.1, 0, 0, 0, 0, 0)


@cache
def facts() -> ClusterFacts:
    return evidence(deployed())


def member(name: str, changes: Changes) -> MemberActivity:
    """Apply each change to the type that has a field of its name, in the seconds of `during`."""

    def changed(value: Any, is_due: bool = True) -> Any:
        return value._replace(**{field: changes[field] for field in value._fields if field in changes and is_due})

    gauges = Gauges(has_leader=1, is_leader=name == NAMES[0])
    readings = [CounterReading(START, Counters(), gauges)]
    intervals = []
    pings = []
    reads = []
    for second in range(1, 21):
        at = START + second
        is_due = second in changes.get("during", range(21))
        totals = Counters(*map(sum, zip(readings[-1].counters, changed(GROWTH, is_due), strict=True)))
        readings.append(CounterReading(at, totals, changed(gauges, is_due)))
        links = [LinkActivity(peer, 0.001, 50, 0) for peer in NAMES if peer != name]
        links = [changed(link, is_due and link.peer in changes.get("to", NAMES)) for link in links]
        intervals.append(changed(SECOND._replace(ended_at=at, links=tuple(links)), is_due))
        pings.append(TimedRequest(at, changes.get("ping", 0.001) if is_due else 0.001))
        reads.append(TimedRequest(at, changes.get("read", 0.002) if is_due else 0.002))
    fields = {
        "pings": pings,
        "reads": reads,
        "readings": readings,
        "host": changed(HOST._replace(intervals=tuple(intervals))),
        "log": LogDigest(changes.get("logged", ())),
        "lead_in": (),
        "earlier_log": LogDigest(changes["at_night"]) if "at_night" in changes else NOT_READ,
    }
    return MemberActivity(name, **{field: changes.get(field, value) for field, value in fields.items()})


def diagnosed(
    second: Changes | None = None,
    *,
    first: Changes | None = None,
    everyone: Changes | None = None,
    written: Sequence[WrittenKey] = (),
    cluster: ClusterFacts | None = None,
) -> tuple[list[Finding], DiagnosisReport]:
    """Return findings and diagnosis, with changes for master-2, for the leader master-1, and for all members."""
    own = {"master-1": first, "master-2": second}
    members = [member(name, (everyone or {}) | (own.get(name) or {})) for name in NAMES]
    activity = ClusterActivity(WatchOptions(20, logs_since=START - 12 * 3600), START, members, written)
    return diagnose_activity(activity, cluster or facts())


def causes(*arguments: Any, **keywords: Any) -> list[tuple[str, str]]:
    findings, _ = diagnosed(*arguments, **keywords)
    return [(finding.code, finding.message) for finding in findings]
