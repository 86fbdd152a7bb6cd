"""Finds disks that keep a member waiting, and whether they are slow themselves or busy with another process."""

from collections.abc import Iterator
from itertools import islice

from nornir_etcd.checks.slowness.cpu import STEAL, WAITING
from nornir_etcd.checks.slowness.suspect import GUIDE, Figure, Mechanism, Suspect, process_label
from nornir_etcd.model.activity.cluster import ClusterActivity
from nornir_etcd.model.activity.host import DiskActivity, HostActivity, ProcessActivity
from nornir_etcd.model.activity.member import MemberActivity, MemberInterval
from nornir_etcd.model.activity.series import Measurement, Series, at_least, integral
from nornir_etcd.model.state import ClusterState
from nornir_etcd.report.figures import duration, size
from nornir_etcd.settings.defaults import Settings

FSYNC_FACTOR = 2
COMMIT_FACTOR = 4
"""A disk is always a cause from these multiples of the limits of `verify`, which warns before clients notice."""
STALL_SECONDS = 1.0
"""An operation that takes this long is a cause even once. etcd logs "slow fdatasync" from the same time on."""
BLOCKED = Figure(
    "waiting for the disk", "share", 1, lambda member: member.host_series(lambda part: part.is_waiting_for_disk)
)
MIN_NEIGHBOUR_BYTES_PER_SECOND = 512 * 1024
"""Other processes keep a disk busy if they move at least this much, and more than etcd. Logging stays far below it."""
MIN_BUSY_SHARE = 0.5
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


def fsync_figure(settings: Settings) -> Figure:
    """Return the time of an fsync, with the limit that a member's settings give it."""
    return Figure("fsync of the WAL", "seconds", settings.etcd_wal_fsync_warning_ms / 1000, fsync_latency)


def commit_figure(settings: Settings) -> Figure:
    """Return the time of a commit, with the limit that a member's settings give it."""
    return Figure("commit to the database", "seconds", settings.etcd_backend_commit_warning_ms / 1000, _commit_latency)


def disk_suspects(activity: ClusterActivity, state: ClusterState) -> Iterator[Suspect]:
    """Yield the clearest sign of a slow disk for each member that has one."""
    for member in activity.members:
        yield from islice(_signs(activity, member, state.member(member.name).settings), 1)


def _signs(activity: ClusterActivity, member: MemberActivity, settings: Settings) -> Iterator[Suspect]:
    host = member.known_host
    operations = (
        ("an fsync", fsync_figure(settings), FSYNC_FACTOR, host.wal_disk),
        ("a commit", commit_figure(settings), COMMIT_FACTOR, host.database_disk),
    )
    for noun, figure, factor, disk in operations:
        if seconds := activity.excess(figure.series(member), factor * figure.limit):
            yield _suspect(activity, member, disk, figure, _takes(noun, seconds, figure))
    if (blocked := _blocked_seconds(member)) >= 3 * STALL_SECONDS:
        yield _suspect(activity, member, host.wal_disk, BLOCKED, f"it finished no write for {duration(blocked)}")
    for part in member.intervals:
        waited = max(part.growth.fsync_seconds, part.growth.commit_seconds)
        if waited >= part.seconds + STALL_SECONDS / 2:  # Only an operation that began earlier can exceed the interval.
            _, figure, _, disk = operations[waited != part.growth.fsync_seconds]
            yield _suspect(activity, member, disk, figure, f"it kept etcd waiting for {duration(waited)}")
    for noun, figure, _, disk in operations:
        if seconds := activity.excess(figure.series(member), figure.limit):
            suspect = _suspect(activity, member, disk, figure, _takes(noun, seconds, figure))
            if suspect.mechanism == "slow_disk":
                suspect = suspect._replace(mechanism="marginal_disk", stands_out=False)
            yield suspect._replace(needs_symptom=True)


def _takes(noun: str, seconds: float, figure: Figure) -> str:
    return f"{noun} takes {duration(seconds)}, expected under {figure.limit * 1000:g} ms"


def _blocked_seconds(member: MemberActivity) -> float:
    """Return for how long etcd waited for a disk without finishing a write. Its metrics only count finished ones."""
    writes = [part.end.at for part in member.intervals if part.growth.commits or part.growth.fsyncs]
    waits = at_least(BLOCKED.series(member), 1)
    if not member.intervals and not at_least(member.latency(member.reads), STALL_SECONDS):
        return 0  # Without metrics, only the reads show that nothing is finished.
    return sum(wait.seconds for wait in waits if all(abs(at - wait.ended_at) > wait.seconds for at in writes))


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
        weight=figure.means(activity).get(member.name, 0) / figure.limit,
        evidence=figure.comparison(activity) | _disk_evidence(host, disk),
        stands_out=figure.stands_out(activity, member),
        not_caused_by=tuple(_too_weak_causes(member)),
    )
    # A disk with time to spare does not keep etcd waiting for its neighbours, but a limit does.
    is_limited = disk and disk.limit and (disk.busy_share or 0) < MIN_BUSY_SHARE
    if disk and not is_limited and (neighbour := _neighbour(host, disk)):
        load = _disk_load(neighbour)
        remedy = f"limit {neighbour.name} or give it another disk, or {MOVE_DATA}"
        return suspect._replace(mechanism="busy_disk", message=f"busy {place}: {load}, and {measured}", remedy=remedy)
    if disk and disk.limit:
        message = f"slow {place}: etcd's cgroup limits it ({disk.limit}), and {measured}"
        if neighbour := _neighbour(host, disk):  # It may be in the same cgroup, and use up the limit.
            message += f"; {_disk_load(neighbour)} there"
        return suspect._replace(message=message, remedy="remove that I/O limit from etcd's unit, slice or container")
    if disk is None or not _is_only_used_by_etcd(host, disk):
        return suspect._replace(message=f"slow or busy {place}: {measured}")
    return suspect


def _disk_load(process: ProcessActivity) -> str:
    return f"{process_label(process)} reads and writes {size(process.disk_bytes_per_second)}/s"


def _too_weak_causes(member: MemberActivity) -> Iterator[Mechanism]:
    """Yield the mechanisms that cannot account for the time of the member's fsyncs."""
    growth = member.growth
    if growth.put_bytes < LARGE_FSYNC_BYTES * growth.fsyncs:
        yield "writes"
    if integral(STEAL.series(member)) < growth.fsync_seconds / 2:
        yield "steal"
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
