"""Turns the readings of member.awk into intervals, and into the usage of the member's process."""

from collections.abc import Sequence
from itertools import pairwise
from typing import NamedTuple

from nornir_etcd.model.activity.host import HostInterval, ProcessActivity
from nornir_etcd.observe.activity.host.cgroups import Cgroups
from nornir_etcd.observe.activity.host.records import TICKS_PER_SECOND, Records, growth


class Tick(NamedTuple):
    """One reading of the host and the member."""

    uptime: float
    figures: dict[str, int]
    cgroups: Cgroups
    pid: int = 0  # 0: the member's process was not found
    started: int = 0
    name: str = ""
    states: str = ""  # a letter for each thread


def parse_tick(moment: int, reading: Records) -> Tick:
    """Return the tick with these records."""
    process = next(iter(reading["member"]), ())
    return Tick(moment / TICKS_PER_SECOND, dict(reading["figure"]), Cgroups(reading), *process)


def interval_between(before: Tick, after: Tick, booted_at: float) -> HostInterval:
    """Return what was counted between two ticks, without the links."""
    seconds = after.uptime - before.uptime
    busy, idle, steal = (_host_growth(before, after, name) for name in ("busy", "idle", "steal"))
    total = (busy or 0) + (idle or 0) + (steal or 0)
    stalled = after.cgroups.stalled_microseconds(before.cgroups)
    if stalled is None:
        stalled = _host_growth(before, after, "pressure")
    is_frozen = after.cgroups.is_frozen
    return HostInterval(
        ended_at=booted_at + after.uptime,
        seconds=seconds,
        etcd_cores=_ratio(_member_growth(before, after, "cpu"), TICKS_PER_SECOND * seconds),
        waiting_seconds=_ratio(_member_growth(before, after, "waited"), 1e9),
        throttled_share=_share(after.cgroups.throttled_seconds(before.cgroups), seconds),
        busy_share=_share(busy, total),
        steal_share=_share(steal, total),
        major_faults=_member_growth(before, after, "major_faults"),
        swapped_in_pages=_host_growth(before, after, "pswpin"),
        memory_limit_hits=after.cgroups.memory_limit_hits(before.cgroups),
        memory_pressure=_share(stalled, seconds * 1e6),
        is_stopped=is_frozen or after.states.startswith(("T", "t")),
        is_waiting_for_disk="D" in after.states and not is_frozen,
    )


def member_usage(ticks: Sequence[Tick], page_bytes: int) -> ProcessActivity | None:
    """Return what the member has used while it ran; None if it did not run for a whole interval."""
    pairs = [pair for pair in pairwise(ticks) if _is_same_process(*pair)]
    seconds = sum(after.uptime - before.uptime for before, after in pairs)
    if not seconds:
        return None

    def rate(name: str) -> float:
        return sum(_member_growth(before, after, name) or 0 for before, after in pairs) / seconds

    _, last = pairs[-1]
    return ProcessActivity(
        name=last.name,
        pid=last.pid,
        cores=rate("cpu") / TICKS_PER_SECOND,
        disk_bytes_per_second=rate("read_bytes") + rate("write_bytes"),
        resident_bytes=max(tick.figures.get("pages", 0) for tick in ticks) * page_bytes,
    )


def _is_same_process(before: Tick, after: Tick) -> bool:
    return bool(after.pid) and (before.pid, before.started) == (after.pid, after.started)


def _host_growth(before: Tick, after: Tick, name: str) -> int | None:
    return growth(before.figures.get(name), after.figures.get(name))


def _member_growth(before: Tick, after: Tick, name: str) -> int | None:
    return _host_growth(before, after, name) if _is_same_process(before, after) else None


def _ratio(amount: float | None, whole: float) -> float | None:
    return None if amount is None or not whole else amount / whole


def _share(amount: float | None, whole: float) -> float | None:
    return None if amount is None else _ratio(min(amount, whole), whole)
