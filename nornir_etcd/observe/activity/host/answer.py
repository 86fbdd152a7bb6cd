"""Turns the script's output into a `HostActivity`, and names what is missing in it."""

from collections.abc import Iterator, Sequence
from itertools import pairwise

from nornir_etcd.model.activity.host import HostActivity
from nornir_etcd.observe.activity.host.connections import Peer, busiest_clients, links_by_reading
from nornir_etcd.observe.activity.host.disks import BlockDevices, FileSystem
from nornir_etcd.observe.activity.host.processes import other_processes, owner_of
from nornir_etcd.observe.activity.host.records import Records, by_kind, parse_records, readings
from nornir_etcd.observe.activity.host.ticks import Tick, interval_between, member_usage, parse_tick
from nornir_etcd.unknown import Maybe, Unknown

_SS_PROBLEMS = {
    "ss_missing": "the links and clients: ss is not installed",
    "ss_failed": "the links and clients: ss failed, or nsenter could not enter etcd's network",
    "ss_old": "the loss on links and the traffic of clients: ss or the kernel is too old",
}


def parse_activity(text: str, began_at: float, peers: Sequence[Peer]) -> Maybe[HostActivity]:
    """Parse the output as far as it has arrived. `began_at` is the controller's time at its first line."""
    ordered = parse_records(text)
    records = by_kind(ordered)
    tick_readings = readings(ordered, "tick")
    ticks = [parse_tick(moment, reading) for moment, reading in tick_readings.items()]
    if not records["begin"] or not ticks[1:]:
        return Unknown("the watch ended before its first interval")
    uptime, page_bytes, user = records["begin"][0]
    scans = readings(ordered, "scan")
    links = links_by_reading(list(tick_readings.values())[1:], records, peers)
    devices = BlockDevices(records)
    cgroups = next((tick.cgroups for tick in reversed(ticks) if tick.cgroups.is_read), ticks[-1].cgroups)
    systems = {kind: FileSystem(*fields) for kind, *fields in records["mount"]}
    disks = {kind: devices.activity(system, cgroups) for kind, system in systems.items() if system.source}
    if etcd := member_usage(ticks, page_bytes):
        (cgroup,) = next(reversed(records["member_owner"]), ("",))
        labels = frozenset(disk.device for disk in disks.values())
        etcd = etcd._replace(owner=owner_of(cgroup, dict(records["pod"])), devices=labels or None)
    activity = HostActivity(
        intervals=tuple(
            interval_between(before, after, began_at - uptime)._replace(links=current)
            for (before, after), current in zip(pairwise(ticks), links, strict=True)
        ),
        cores=max(1, ticks[-1].figures.get("cores", 1)),
        wal_disk=disks.get("wal"),
        database_disk=disks.get("database"),
        etcd=etcd,
        others=other_processes(records, scans, devices, page_bytes),
        clients=busiest_clients(scans.values()),
        cpu_limit_cores=min((limit for tick in ticks for limit in tick.cgroups.cpu_limits), default=None),
        memory_limit_bytes=min((limit for tick in ticks for limit in tick.cgroups.memory_limits), default=None),
        available_bytes=min(_memory_bytes(ticks, "MemAvailable"), default=None),
        swapped_bytes=max(_memory_bytes(ticks, "VmSwap"), default=None),
    )
    unread = [*_member_gaps(ticks), *_host_gaps(activity, records), *_link_gaps(activity, records, peers)]
    if user:
        unread.append("the disk traffic and files of other users' processes: the SSH user cannot become root")
    return activity._replace(unread=tuple(dict.fromkeys(unread)))


def _memory_bytes(ticks: Sequence[Tick], name: str) -> list[int]:
    return [tick.figures[name] * 1024 for tick in ticks if name in tick.figures]


def _member_gaps(ticks: Sequence[Tick]) -> Iterator[str]:
    running = [tick for tick in ticks if tick.pid]
    if not running:
        yield "etcd's process: it was not found"
        return
    if not ticks[-1].pid:
        yield "etcd's process for a part of the time: it ended"
    elif len({(tick.pid, tick.started) for tick in ticks}) > 1:
        yield "etcd's process for a part of the time: it restarted"
    if not any(tick.cgroups.is_read for tick in running):
        yield "etcd's limits: its cgroup is not visible in /sys/fs/cgroup"
    if not any("waited" in tick.figures for tick in running):
        yield "how long etcd waited for a CPU: the kernel keeps no schedstat"


def _host_gaps(activity: HostActivity, records: Records) -> Iterator[str]:
    if all(interval.memory_pressure is None for interval in activity.intervals):
        yield "the memory pressure: the kernel has no pressure files"
    for disk in (activity.wal_disk, activity.database_disk):
        if disk is None:
            yield "etcd's disk: its mount was not found"
        elif disk.busy_share is None:
            yield f"the load of {disk.device}: the kernel has no disk statistics for it"
    if ("member", 0) not in records["end"]:
        yield "the host for a part of the time: the watch ended early"
    if not records["scan"][1:]:
        yield "other processes and clients: their scan did not finish"
    elif ("member", 0) in records["end"] and ("neighbours", 0) not in records["end"]:
        yield "other processes and clients for a part of the time: their scan did not finish"
    if activity.etcd and not any(name == "write_bytes" for name, _ in records["figure"]):
        yield "the disk traffic of processes: /proc/PID/io cannot be read"


def _link_gaps(activity: HostActivity, records: Records, peers: Sequence[Peer]) -> list[str]:
    problems = [text for code, text in _SS_PROBLEMS.items() if (code,) in records["unread"]]
    linked = {link.peer for interval in activity.intervals for link in interval.links}
    return problems or [f"the link to {peer.name}: no connection was seen" for peer in peers if peer.name not in linked]
