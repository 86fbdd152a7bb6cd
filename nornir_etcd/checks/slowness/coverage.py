"""Says which causes were ruled out, and what could not be read. A cause that was not measured is never ruled out."""

from collections import defaultdict
from collections.abc import Iterator, Sequence

from nornir_etcd.checks.slowness import cpu, disk, maintenance, memory, network, reads, writes
from nornir_etcd.checks.slowness.suspect import Figure, Mechanism, Suspect
from nornir_etcd.model.activity.cluster import ClusterActivity
from nornir_etcd.model.activity.member import MemberActivity
from nornir_etcd.model.state import ClusterState
from nornir_etcd.unknown import NOT_ASKED, NOT_READ, Unknown

_MEASURED_BY: tuple[tuple[str, Figure, tuple[Mechanism, ...]], ...] = (
    ("network delay", network.DELAY, ("delay",)),
    ("packet loss", network.LOSS, ("loss",)),
    ("too little CPU", cpu.WAITING, ("cpu_limit", "steal", "cpu_neighbour", "busy_cpu")),
    ("too little memory", memory.FAULTS, ("memory",)),
    ("expensive reads", reads.SENT, ("reads", "many_reads")),
    ("too many writes", writes.WRITES, ("writes",)),
    ("slow watchers", writes.SLOW_WATCHERS, ("watchers",)),
    ("etcd's own work", maintenance.DEFRAGMENTATION, ("defragmentation", "background_work")),
)
"""Each cause, a figure that every member has if it was measured, and its mechanisms."""


def has_measured_disks(activity: ClusterActivity) -> bool:
    """Return whether all members have written for long enough to show a slow disk."""
    return all(activity.excess(disk.fsync_latency(member), 0) is not None for member in activity.members)


def ruled_out(activity: ClusterActivity, suspects: Sequence[Suspect]) -> Iterator[str]:
    """Yield the causes that were measured on all members, and found on none."""
    suspected = {suspect.mechanism for suspect in suspects}
    if has_measured_disks(activity) and suspected.isdisjoint(("slow_disk", "busy_disk")):
        yield "a slow disk"
    for name, figure, mechanisms in _MEASURED_BY:
        is_measured = all(activity.excess(figure.series(member), 0) is not None for member in activity.members)
        if is_measured and suspected.isdisjoint(mechanisms):
            yield name


def unread(activity: ClusterActivity, state: ClusterState) -> list[str]:
    """Return what could not be read, with one line for members that have the same gap."""
    names = defaultdict[str, list[str]](list)
    for member in activity.members:
        for gap in dict.fromkeys(_gaps(member, state)):
            names[gap].append(member.name)
    is_shared = {gap: len(members) == len(activity.members) for gap, members in names.items()}
    lines = [gap if is_shared[gap] else f"{', '.join(members)}: {gap}" for gap, members in names.items()]
    if (missing := len(state.listed) - len(activity.members)) > 0:
        source = "the inventory" if state.cluster.declared else "the endpoints"
        lines.append(f"{missing} of the {len(state.listed)} members: not among {source}")
    if isinstance(activity.written, Unknown):
        lines.append(f"the keys that are written: {activity.written.reason}")
    return lines


def _gaps(member: MemberActivity, state: ClusterState) -> Iterator[str]:
    def reason(unknown: Unknown) -> str:
        return unknown.reason.removeprefix(f"{member.name}: ")

    if isinstance(member.readings, Unknown) and member.has_answered:
        yield f"the metrics: {reason(member.readings)}"
    # The first request only grants the lease.
    if member.has_answered and member.writes[1:] and all(write.outcome == "failed" for write in member.writes[1:]):
        yield f"the time of a write: {member.writes[-1].error}"
    if error := state.member(member.name).host.error:
        why = "they need SSH" if error.reason.startswith(NOT_ASKED) else reason(error)
        yield f"CPU, memory, packet loss, other processes and the log: {why}"
        return
    for label, source in (("the host", member.host), ("the log", member.log), ("the log", member.earlier_log)):
        if not isinstance(source, Unknown):
            yield from source.unread
        elif source != NOT_READ:
            yield f"{label}: {reason(source)}"
