"""The limits and counters of a member's cgroups, in version 1 or 2 (admin-guide/cgroup-v2 in the kernel's manual)."""

import re
from collections import defaultdict
from collections.abc import Container

from nornir_etcd.observe.activity.host.records import Records, growth

_UNLIMITED_BYTES = 2**62  # Version 1 shows "no limit" as almost 2**63.
_MEMORY_LIMITS = ("memory.max", "memory.high", "memory.limit_in_bytes")
_V1_DISK_LIMIT = r"blkio\.throttle\.([rw])[a-z]+_(bps|iops)_device"

_Level = tuple[str, int]
"""A controller, and how far an ancestor is from the member's own cgroup."""


class Cgroups:
    """The files of a member's cgroups and their ancestors at one moment."""

    def __init__(self, reading: Records) -> None:
        """Collect the files in one reading of member.awk."""
        self.folders: dict[str, str] = dict(reading["folder"])
        self._levels: dict[_Level, dict[str, list[str]]] = {}
        for controller, distance, name, line in reading["cgroup"]:
            self._levels.setdefault((controller, distance), {}).setdefault(name, []).append(line)

    @property
    def is_read(self) -> bool:
        """Whether any file could be read."""
        return bool(self._levels)

    @property
    def is_frozen(self) -> bool:
        """Whether the member is frozen, or is being frozen.

        Its own cgroup shows that even if an ancestor was frozen. But in version 2, it shows nothing while one thread
        still waits for a disk, although the others already stand still. So the request to freeze counts too.
        """
        if any(self.number(level, "cgroup.freeze") for level in self._levels):
            return True
        states = self._levels.get(("freezer", 0), {}).get("freezer.state")
        return states in (["FROZEN"], ["FREEZING"]) or bool(self.number(("unified", 0), "cgroup.events", "frozen "))

    @property
    def cpu_limits(self) -> list[float]:
        """The CPU limits in cores."""
        quotas = {
            level: self.number(level, "cpu.max") or self.number(level, "cpu.cfs_quota_us") for level in self._levels
        }
        return [quota / period for level, quota in quotas.items() if quota and (period := self._period(level))]

    @property
    def memory_limits(self) -> list[int]:
        """The memory limits in bytes."""
        limits = (self.number(level, name) for level in self._levels for name in _MEMORY_LIMITS)
        return [limit for limit in limits if limit is not None and limit < _UNLIMITED_BYTES]

    def disk_limit(self, numbers: Container[str]) -> str:
        """Return the lowest limits for the devices with these numbers, in the notation of io.max."""
        limits = defaultdict[str, list[int]](list)
        lines = ((name, line) for files in self._levels.values() for name in files for line in files[name])
        for name, line in lines:
            number, _, text = line.partition(" ")
            if number not in numbers:
                continue
            if match := re.fullmatch(_V1_DISK_LIMIT, name):
                text = f"{match[1]}{match[2]}={text}"
            for kind, value in re.findall(r"([rw](?:bps|iops))=([0-9]{1,20})", text):
                limits[kind].append(int(value))
        return " ".join(f"{kind}={min(values)}" for kind, values in sorted(limits.items()))

    def throttled_seconds(self, before: Cgroups) -> float | None:
        """Return the length of the periods in which a CPU limit was reached since an earlier reading."""
        if not self._is_comparable(before):
            return None
        periods = {level: self._growth(before, level, "cpu.stat", "nr_throttled ") or 0 for level in self._levels}
        return max(count * self._period(level) for level, count in periods.items()) / 1e6

    def memory_limit_hits(self, before: Cgroups) -> int | None:
        """Return how often a memory limit was reached since an earlier reading."""
        if not self._is_comparable(before):
            return None
        hits = 0
        for level, files in self._levels.items():
            # An ancestor's memory.events includes the limits of other Pods if the kernel has the local file.
            events = "memory.events.local" if "memory.events.local" in files else "memory.events"
            counters = ((events, "high "), (events, "max "), ("memory.failcnt", ""), ("memory.memsw.failcnt", ""))
            hits += sum(self._growth(before, level, *counter) or 0 for counter in counters)
        return hits

    def stalled_microseconds(self, before: Cgroups) -> int | None:
        """Return how long tasks have waited for memory since an earlier reading."""
        if not self._is_comparable(before):
            return None
        return self._growth(before, ("unified", 0), "memory.pressure", "some .*total=")

    def _is_comparable(self, before: Cgroups) -> bool:
        return self.is_read and before.is_read and self.folders == before.folders

    def _growth(self, before: Cgroups, level: _Level, name: str, prefix: str) -> int | None:
        return growth(before.number(level, name, prefix), self.number(level, name, prefix))

    def _period(self, level: _Level) -> int:
        return self.number(level, "cpu.max", r"\w+ ") or self.number(level, "cpu.cfs_period_us") or 0

    def number(self, level: _Level, name: str, prefix: str = "") -> int | None:
        """Return the number that follows a pattern at the start of a line in a file."""
        matches = (re.match(prefix + "([0-9]{1,20})", line) for line in self._levels.get(level, {}).get(name, ()))
        return next((int(match[1]) for match in matches if match), None)
