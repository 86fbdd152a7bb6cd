"""Sums up what the other processes on a host have used, by name and owner."""

import re
from collections import Counter, defaultdict
from collections.abc import Mapping
from dataclasses import dataclass, field
from heapq import nlargest
from operator import attrgetter

from nornir_etcd.model.activity.host import ProcessActivity
from nornir_etcd.observe.activity.host.disks import BlockDevices, FileSystem
from nornir_etcd.observe.activity.host.records import TICKS_PER_SECOND, Records

MAX_PROCESSES = 8
"""How many are kept for each of CPU, disk and memory."""
_MAIN_DISK_SHARE = 0.1  # A cgroup uses the disks that have at least this share of its bytes.


@dataclass
class _Usage:
    """What is known about the processes with one name and owner. A set of names is what `storage` returns."""

    weights: Counter[int] = field(default_factory=Counter)  # by process ID
    ticks: int = 0
    disk_bytes: int = 0
    pages: Counter[int] = field(default_factory=Counter)  # by the time of the scan
    files: defaultdict[str, set[frozenset[str]]] = field(default_factory=lambda: defaultdict(set))
    # The bytes of each cgroup on each disk, by time.
    traffic: defaultdict[tuple[str, str], dict[int, int]] = field(default_factory=lambda: defaultdict(dict))


def owner_of(cgroup: str, pods: Mapping[str, str]) -> str:
    """Return the Pod, container or unit of a cgroup. `pods` has the names that the script found, by cgroup."""
    if match := re.match(r"([^_]+)_([^_]+)", pods.get(cgroup, "")):
        return f"Pod {match[1]}/{match[2]}"
    if match := re.search(r"pod([-_0-9a-f]{32,36})", cgroup):
        return f"Pod {match[1].replace('_', '-')}"
    if match := re.search(r"[-/:]([0-9a-f]{12})[0-9a-f]{52}", cgroup):
        return f"container {match[1]}"
    # The owner of a unit can name the cgroups below it freely, so the outermost unit counts.
    return next((name for name in cgroup.split("/") if name.endswith((".service", ".scope"))), "")


def other_processes(
    records: Records, scans: Mapping[int, Records], devices: BlockDevices, page_bytes: int
) -> tuple[ProcessActivity, ...]:
    """Return the processes that used the most, in the order of their CPU time."""
    seconds = (max(scans, default=0) - min(scans, default=0)) / TICKS_PER_SECOND
    if not seconds:
        return ()
    systems = [FileSystem(*fields) for _, *fields in records["mount"]]
    member_disks = {devices.label(system): devices.storage(system) for system in systems}
    processes = [
        ProcessActivity(
            name=name,
            pid=usage.weights.most_common(1)[0][0],
            owner=owner,
            cores=usage.ticks / TICKS_PER_SECOND / seconds,
            disk_bytes_per_second=usage.disk_bytes / seconds,
            devices=_shared_devices(usage, seconds, member_disks),
            resident_bytes=max(usage.pages.values()) * page_bytes,
        )
        for (name, owner), usage in _collect_usage(records, scans, devices).items()
        if usage.weights
    ]
    figures = map(attrgetter, ("cores", "disk_bytes_per_second", "resident_bytes"))
    top = (process for figure in figures for process in nlargest(MAX_PROCESSES, filter(figure, processes), key=figure))
    return tuple(sorted(dict.fromkeys(top), key=attrgetter("cores"), reverse=True))


def _collect_usage(
    records: Records, scans: Mapping[int, Records], devices: BlockDevices
) -> dict[tuple[str, str], _Usage]:
    pods: dict[str, str] = dict(records["pod"])
    member_pids = {pid for pid, *_ in records["member"]}
    children = defaultdict[int, Counter[str]](Counter)
    for _, _, parent, child, weight in records["child"]:
        children[parent][child] += weight
    child_names = {parent: names.most_common(1)[0][0] for parent, names in children.items()}
    usages = defaultdict[tuple[str, str], _Usage](_Usage)

    def usage_of(name: str, cgroup: str, parent: int) -> _Usage:
        return usages[child_names.get(parent, name), owner_of(cgroup, pods)]

    for moment, scan in scans.items():
        for *group, pid, ticks, disk_bytes, pages in scan["use"]:
            if pid in member_pids:  # A restarted member is only recognised once it has opened its database.
                continue
            usage = usage_of(*group)
            usage.weights[pid] += ticks + disk_bytes
            usage.ticks += ticks
            usage.disk_bytes += disk_bytes
            usage.pages[moment] += pages
    for name, cgroup, parent, evidence, *system in records["file"]:
        if storage := devices.storage(FileSystem(*system)):
            usage_of(name, cgroup, parent).files[evidence].add(storage)
    for name, cgroup, parent, number, moment, total in records["traffic"]:
        if (disk := devices.names.get(number)) and devices.is_disk(disk):
            usage_of(name, cgroup, parent).traffic[cgroup, disk][moment] = total
    return usages


def _shared_devices(usage: _Usage, seconds: float, member_disks: Mapping[str, frozenset[str]]) -> frozenset[str] | None:
    """Return the member's devices whose disks the processes use, from the best evidence that is unambiguous."""

    def labels(storage: frozenset[str]) -> frozenset[str]:
        return frozenset(label for label, disks in member_disks.items() if disks & storage)

    if not any(member_disks.values()):
        return None
    if usage.files["used"]:
        return labels(frozenset().union(*usage.files["used"]))
    for candidates in (_cgroup_disks(usage, seconds), usage.files["open"]):
        answers = set(map(labels, candidates))
        if len(answers) == 1:
            return answers.pop()
    return None


def _cgroup_disks(usage: _Usage, seconds: float) -> set[frozenset[str]]:
    """Return the main disks of the processes' cgroup, if its bytes are about theirs.

    Version 1 does not count buffered writes, and other processes may share the cgroup.
    """
    rates = defaultdict[str, float](float)
    for (_, disk), totals in usage.traffic.items():
        first = min(totals)
        last = max(totals)
        if last > first:
            rates[disk] += (totals[last] - totals[first]) * TICKS_PER_SECOND / (last - first)
    total = sum(rates.values())
    if not total / 2 < usage.disk_bytes / seconds < total * 2:
        return set()
    return {frozenset({disk}) for disk, rate in rates.items() if rate >= _MAIN_DISK_SHARE * total}
