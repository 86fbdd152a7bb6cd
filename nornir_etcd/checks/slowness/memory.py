"""Finds members that are short of memory.

etcd maps its database into memory. Long before the kernel kills it, it therefore waits for pages that were dropped. A
member that has just started waits for pages too, so the shortage itself must also show.
"""

from collections.abc import Iterator

from nornir_etcd.checks.slowness.suspect import Figure, Suspect, process_label
from nornir_etcd.model.activity.cluster import ClusterActivity
from nornir_etcd.model.activity.member import MemberActivity
from nornir_etcd.model.fault import Fault
from nornir_etcd.model.state import ClusterState
from nornir_etcd.report.figures import size

FAULTS = Figure(
    "pages read back from disk", "per_second", 20, lambda member: member.host_rate(lambda part: part.major_faults)
)
PRESSURE = Figure(
    "time waiting for memory", "share", 0.05, lambda member: member.host_series(lambda part: part.memory_pressure)
)


def memory_suspects(activity: ClusterActivity, _state: ClusterState) -> Iterator[Suspect]:
    """Yield a suspect for each member that waits for memory, and has a reason to."""
    for member in activity.members:
        faults = activity.excess(FAULTS.series(member), FAULTS.limit)
        pressure = activity.excess(PRESSURE.series(member), PRESSURE.limit)
        if faults:
            figure = FAULTS
            measured = f"etcd reads {faults:,.0f} pages a second back from disk"
        elif pressure and _is_at_limit(member):  # At memory.high, the kernel makes a process sleep instead.
            figure = PRESSURE
            measured = f"etcd waits for memory {pressure * 100:.0f} % of the time"
        else:
            continue
        if shortage := _shortage(member, has_pressure=bool(pressure)):
            message = f"too little memory on {member.name}: {shortage.problem}, and {measured}"
            evidence = figure.comparison(activity) | _largest_processes(member)
            yield Suspect("memory", (member.name,), message, shortage.remedy, figure, faults or 0, evidence)


def _is_at_limit(member: MemberActivity) -> bool:
    return any(interval.memory_limit_hits for interval in member.known_host.intervals)


def _shortage(member: MemberActivity, *, has_pressure: bool) -> Fault | None:
    host = member.known_host
    if host.memory_limit_bytes and _is_at_limit(member):
        remedy = "raise the limit: resources.limits.memory of its Pod, or MemoryMax and MemoryHigh of its unit or slice"
        return Fault(f"its limit of {size(host.memory_limit_bytes)} is reached", remedy)
    if host.swapped_bytes and any(interval.swapped_in_pages for interval in host.intervals):
        return Fault(f"{size(host.swapped_bytes)} of it is in swap", "free memory on the host, then turn swap off")
    database_bytes = max((interval.end.gauges.database_bytes for interval in member.intervals), default=0)
    if host.available_bytes is not None and (has_pressure or host.available_bytes < database_bytes):
        return Fault(f"the host has {size(host.available_bytes)} available", "free memory on the host, or add some")
    return None


def _largest_processes(member: MemberActivity) -> dict[str, str]:
    host = member.known_host
    largest = max(host.others, key=lambda process: process.resident_bytes, default=None)
    processes = filter(None, (host.etcd, largest))
    return {f"memory of {process_label(process)}": size(process.resident_bytes) for process in processes}
