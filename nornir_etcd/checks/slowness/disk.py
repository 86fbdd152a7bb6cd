"""Finds disks that keep a member waiting, and whether they are slow themselves or busy with another process."""

from collections.abc import Iterator

from nornir_etcd.checks.slowness.suspect import GUIDE, Figure, Mechanism, Suspect, process_label
from nornir_etcd.model.activity.cluster import ClusterActivity
from nornir_etcd.model.activity.host import DiskActivity, HostActivity, ProcessActivity
from nornir_etcd.model.activity.member import MemberActivity, MemberInterval
from nornir_etcd.model.activity.series import Measurement, Series, integral
from nornir_etcd.checks.slowness.cpu import WAITING
from nornir_etcd.model.state import ClusterState
from nornir_etcd.report.figures import duration, size

FSYNC_FACTOR = 2
COMMIT_FACTOR = 4
"""A disk is a cause from these multiples of the limits of `verify`, which warns long before clients notice anything."""
MIN_NEIGHBOUR_BYTES_PER_SECOND = 512 * 1024
"""Other processes keep a disk busy if they move at least this much, and more than etcd. Logging stays far below it."""
LARGE_FSYNC_BYTES = 256 * 1024
"""An fsync of less takes no longer because of its size: a disk of 100 MiB/s writes this much in 2.5 ms."""
MOVE_DATA = f'move the data to a fast disk of its own: see "Move the data to its own disk" in {GUIDE}'


def fsync_latency(member: MemberActivity) -> Series:
    """Return the mean time of an fsync of the WAL in each interval."""
    return [_latency(part, part.growth.fsync_seconds, part.growth.fsyncs) for part in member.intervals]


def _commit_latency(member: MemberActivity) -> Series:
    return [_latency(part, part.growth.commit_seconds, part.growth.commits) for part in member.intervals]


def _latency(interval: MemberInterval, seconds: float, count: float) -> Measurement:
    # etcd counts an operation when it ends, so one that took long also stands for the intervals before.
    return Measurement(interval.end.at, max(interval.seconds, seconds), seconds / count if count else None)


def disk_suspects(activity: ClusterActivity, state: ClusterState) -> Iterator[Suspect]:
    """Yield a suspect for each member whose WAL is slow, or else whose database is."""
    for member in activity.members:
        settings = state.member(member.name).settings
        fsync_limit = settings.etcd_wal_fsync_warning_ms / 1000
        commit_limit = settings.etcd_backend_commit_warning_ms / 1000
        fsync = Figure("fsync of the WAL", "seconds", FSYNC_FACTOR * fsync_limit, fsync_latency)
        commit = Figure("commit to the database", "seconds", COMMIT_FACTOR * commit_limit, _commit_latency)
        if seconds := activity.excess(fsync.series(member), fsync.limit):
            measured = f"an fsync takes {duration(seconds)}, expected under {fsync_limit * 1000:g} ms"
            yield _suspect(activity, member, member.known_host.wal_disk, fsync, measured)
        elif seconds := activity.excess(commit.series(member), commit.limit):
            measured = f"a commit takes {duration(seconds)}, expected under {commit_limit * 1000:g} ms"
            yield _suspect(activity, member, member.known_host.database_disk, commit, measured)


def _suspect(
    activity: ClusterActivity, member: MemberActivity, disk: DiskActivity | None, figure: Figure, measured: str
) -> Suspect:
    host = member.known_host
    place = f"disk {disk.device} on {member.name}" if disk else f"disk on {member.name}"
    suspect = Suspect(
        "slow_disk",
        (member.name,),
        f"slow {place}: {measured}",
        MOVE_DATA,
        figure,
        weight=figure.means(activity)[member.name] / figure.limit,
        evidence=figure.comparison(activity) | _disk_evidence(host, disk),
        stands_out=figure.stands_out(activity, member),
        not_caused_by=tuple(_too_weak_causes(member)),
    )
    if disk and (neighbour := _neighbour(host, disk)):
        load = f"{process_label(neighbour)} reads and writes {size(neighbour.disk_bytes_per_second)}/s"
        remedy = f"stop or limit {neighbour.owner or neighbour.name}, or {MOVE_DATA}"
        return suspect._replace(mechanism="busy_disk", message=f"busy {place}: {load}, and {measured}", remedy=remedy)
    if disk and disk.limit:
        message = f"slow {place}: etcd's cgroup limits it ({disk.limit}), and {measured}"
        return suspect._replace(message=message, remedy="remove that I/O limit from etcd's unit, slice or container")
    if disk is None or not _is_only_used_by_etcd(host, disk):
        return suspect._replace(message=f"slow or busy {place}: {measured}")
    return suspect


def _too_weak_causes(member: MemberActivity) -> Iterator[Mechanism]:
    """Yield the mechanisms that cannot account for the time of the member's fsyncs."""
    growth = member.growth
    if growth.put_bytes < LARGE_FSYNC_BYTES * growth.fsyncs:
        yield "writes"
    # The thread that waits for an fsync is only one of several that wait for a CPU.
    if integral(WAITING.series(member)) < 2 * growth.fsync_seconds:
        yield from ("busy_cpu", "cpu_neighbour")


def _noticeable_bytes_per_second(host: HostActivity) -> float:
    return max(MIN_NEIGHBOUR_BYTES_PER_SECOND, host.etcd.disk_bytes_per_second if host.etcd else 0)


def _is_only_used_by_etcd(host: HostActivity, disk: DiskActivity) -> bool:
    """Return whether etcd accounts for the disk's traffic. The file system's journal multiplies its small writes."""
    journal_factor = 5
    traffic = disk.bytes_per_second
    return traffic is not None and traffic < journal_factor * _noticeable_bytes_per_second(host)


def _neighbour(host: HostActivity, disk: DiskActivity) -> ProcessActivity | None:
    """Return the process that keeps a disk busy. The kernel counts its traffic for all disks together."""
    noticeable = _noticeable_bytes_per_second(host)

    def uses_disk(process: ProcessActivity) -> bool:
        if process.devices is None:  # The disk's own counters must then show its traffic.
            return (disk.bytes_per_second or 0) >= max(2 * noticeable, process.disk_bytes_per_second / 2)
        return disk.device in process.devices and (disk.bytes_per_second is None or disk.bytes_per_second >= noticeable)

    users = [process for process in host.others if process.disk_bytes_per_second >= noticeable and uses_disk(process)]
    return max(users, key=lambda process: process.disk_bytes_per_second, default=None)


def _disk_evidence(host: HostActivity, disk: DiskActivity | None) -> dict[str, str]:
    evidence = {}
    if disk and disk.bytes_per_second is not None and disk.operations_per_second is not None:
        evidence["the whole disk"] = (
            f"{size(disk.bytes_per_second)}/s in {disk.operations_per_second:,.0f} operations/s"
        )
    if host.etcd:
        evidence["etcd's own part"] = f"{size(host.etcd.disk_bytes_per_second)}/s"
    return evidence
