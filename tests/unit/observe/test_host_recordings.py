"""What the script has printed on a real kernel with cgroup v2. The README beside the files has the conditions."""

from __future__ import annotations

import pytest

from nornir_etcd.model.activity.host import HostActivity
from nornir_etcd.observe.activity.host.answer import parse_activity
from tests.unit.parsers.texts import DATA

AT_MEMORY_LIMIT = {"memory_limit_hits", "memory_pressure"}
SIGNS = {
    "unlimited": set(),
    "cpu-max": {"throttled_share"},
    "memory-max": AT_MEMORY_LIMIT,
    "memory-high": AT_MEMORY_LIMIT,
    "memory-high-sleep": AT_MEMORY_LIMIT,
    "swap-limit": {*AT_MEMORY_LIMIT, "swapped_in_pages"},
    "swap-host": {"memory_pressure", "swapped_in_pages"},
    "io-max": set(),
    "freeze": {"is_stopped"},
    "freezing": {"is_stopped"},
}


def recorded(name: str) -> HostActivity:
    activity = parse_activity((DATA / "cgroup-v2" / f"{name}.txt").read_text(), 0.0, ())
    assert isinstance(activity, HostActivity)
    return activity


@pytest.mark.parametrize("name", SIGNS)
def test_each_condition_shows_only_its_own_signs(name: str) -> None:
    activity = recorded(name)
    fields = {field for signs in SIGNS.values() for field in signs}
    assert {field for field in fields for interval in activity.intervals if getattr(interval, field)} == SIGNS[name]
    assert activity.unread == ()


def test_max_is_no_limit() -> None:
    activity = recorded("unlimited")
    assert (activity.cpu_limit_cores, activity.memory_limit_bytes) == (None, None)


def test_the_cpu_limit_of_an_ancestor_throttles_the_member() -> None:
    activity = recorded("cpu-max")
    assert activity.cpu_limit_cores == 0.05
    assert activity.intervals[0].throttled_share == pytest.approx(0.92, abs=0.01)


@pytest.mark.parametrize(
    ("name", "limit", "hits", "faults", "pressure"),
    [
        ("memory-max", 24453120, 12, 218, 0.03),
        ("memory-high-sleep", 9043968, 227, 32, 0.63),
        ("swap-limit", 14 * 2**20, 67, 143, 0.37),
        ("swap-host", None, 0, 434, 0),
    ],
)
def test_a_lack_of_memory_is_counted(name: str, limit: int | None, hits: int, faults: int, pressure: float) -> None:
    activity = recorded(name)
    interval = activity.intervals[0]
    assert (activity.memory_limit_bytes, interval.memory_limit_hits, interval.major_faults) == (limit, hits, faults)
    assert interval.memory_pressure == pytest.approx(pressure, abs=0.01)


def test_the_swap_of_the_member_and_the_largest_neighbour_are_seen() -> None:
    activity = recorded("swap-host")
    assert (activity.swapped_bytes, activity.available_bytes) == (6832128, 15867904)
    assert max(activity.others, key=lambda process: process.resident_bytes).name == "dd"


def test_a_disk_limit_and_a_writing_neighbour_are_both_seen() -> None:
    activity = recorded("io-max")
    disk = activity.wal_disk
    writer = activity.others[0]
    assert disk
    assert (disk.device, disk.limit) == ("/dev/nvme0n1", "wiops=2")
    assert (writer.name, writer.owner, writer.devices) == ("dd", "backup.service", frozenset({disk.device}))
    assert writer.disk_bytes_per_second == pytest.approx(disk.bytes_per_second, rel=0.05)
