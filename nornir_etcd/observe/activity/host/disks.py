"""Finds the disks below a file system, and what they have done."""

import re
from collections import defaultdict
from typing import NamedTuple

from nornir_etcd.model.activity.host import DiskActivity
from nornir_etcd.observe.activity.host.cgroups import Cgroups
from nornir_etcd.observe.activity.host.records import TICKS_PER_SECOND, Records

_SECTOR_BYTES = 512  # /proc/diskstats has this unit, whatever the disk's own is.
_STORAGE_TYPES = ("nfs", "ceph", "cifs", "smb", "zfs", "fuse", "virtiofs", "9p")


class FileSystem(NamedTuple):
    """A mounted file system, as mountinfo describes it."""

    number: str
    type: str
    source: str


class BlockDevices:
    """A host's block devices, by the kernel's names such as sda1 or dm-0."""

    def __init__(self, records: Records) -> None:
        """Collect what `show_topology` in watch.sh has printed, and the counters."""
        self.names: dict[str, str] = {}  # by device number
        self._paths: dict[str, str] = {}
        self._parts = defaultdict[str, set[str]](set)
        pools = defaultdict[str, set[str]](set)
        for (line,) in records["block"]:
            if match := re.fullmatch(r"sys/block/([^/]+)/dev:(.*)", line):
                self.names[match[2]] = match[1]
            elif match := re.fullmatch(r"sys/block/([^/]+)/(\1p?[0-9]+)/dev:(.*)", line):
                self.names[match[3]] = match[2]
                self._parts[match[2]].add(match[1])
            elif match := re.fullmatch(r"sys/block/([^/]+)/dm/name:(.*)", line):
                self._paths[match[1]] = f"/dev/mapper/{match[2]}"
            elif match := re.fullmatch(r"sys/block/([^/]+)/slaves/([^*]+)", line):
                self._parts[match[1]].add(match[2])
            elif match := re.fullmatch(r"sys/fs/btrfs/([^/]+)/devices/([^*]+)", line):
                pools[match[1]].add(match[2])
        self._pools = {name: pool for pool in pools.values() for name in pool}
        self._by_path = {f"/dev/{name}": name for name in self.names.values()}
        self._by_path |= {path: name for name, path in self._paths.items()}
        self._counters = defaultdict[str, list[list[int]]](list)
        for name, *counters in records["disk"]:
            self._counters[name].append(counters)

    def label(self, system: FileSystem) -> str:
        """Return the path of a file system's device, or else the source of its mount."""
        name = self._device(system)
        return self._paths.get(name, f"/dev/{name}") if name else system.source

    def is_disk(self, name: str) -> bool:
        """Whether a device is not built on others. A loop device counts as a disk, because it has its own queue."""
        return name not in self._parts

    def storage(self, system: FileSystem) -> frozenset[str]:
        """Return the whole disks below a file system, or else its export or pool; empty for one such as /proc."""
        if disks := frozenset(filter(self.is_disk, self._stack(system))):
            return disks
        if system.type == "zfs":
            return frozenset({system.source.partition("/")[0]})
        return frozenset({system.source} if system.type.startswith(_STORAGE_TYPES) else ())

    def activity(self, system: FileSystem, cgroups: Cgroups) -> DiskActivity:
        """Return the traffic of all disks below a file system, and the load of the busiest one."""
        stack = self._stack(system)
        limit = cgroups.disk_limit({number for number, name in self.names.items() if name in stack})
        rates = [rate for name in stack if self.is_disk(name) and (rate := self._rates(name))]
        if not rates:
            return DiskActivity(self.label(system), limit=limit)
        sectors, operations, milliseconds = zip(*rates, strict=True)
        busy_share = min(1.0, max(milliseconds) / 1000)
        return DiskActivity(self.label(system), sum(sectors) * _SECTOR_BYTES, sum(operations), busy_share, limit)

    def _device(self, system: FileSystem) -> str:
        # btrfs has a device number of its own, so only the source names its device.
        return self.names.get(system.number) or self._by_path.get(system.source, "")

    def _stack(self, system: FileSystem) -> set[str]:
        """Return a file system's devices, and all that they are built on."""
        device = self._device(system)
        stack: set[str] = set()
        layer = self._pools.get(device, {device}) - {""}
        while layer:
            stack |= layer
            layer = {part for name in layer for part in self._parts.get(name, ())} - stack
        return stack

    def _rates(self, name: str) -> list[float]:
        if not (counters := self._counters[name]):
            return []
        ticks, *amounts = (last - first for first, last in zip(counters[0], counters[-1], strict=True))
        if ticks <= 0 or min(amounts) < 0:
            return []
        return [amount * TICKS_PER_SECOND / ticks for amount in amounts]
