"""Says which causes were ruled out, and what could not be read. A cause that was not measured is never ruled out."""

from collections import defaultdict
from collections.abc import Iterator, Sequence

from nornir_etcd.checks.slowness import cpu, disk, maintenance, memory, network, reads, writes
from nornir_etcd.checks.slowness.suspect import Mechanism, Suspect
from nornir_etcd.model.activity.cluster import ClusterActivity
from nornir_etcd.model.activity.member import MemberActivity
from nornir_etcd.model.activity.series import at_least
from nornir_etcd.model.state import ClusterState
from nornir_etcd.unknown import NOT_ASKED, NOT_READ, Unknown

_DOUBTS: dict[Mechanism, str] = {"slow_disk": "a slow disk", "busy_disk": "a slow disk", "cut": "packet loss"}
"""A disk that hangs and a link that is cut produce no figures that could reach a limit."""


def has_measured_disks(activity: ClusterActivity) -> bool:
    """Return whether all members have written for long enough to show a slow disk."""
    return all(activity.excess(disk.fsync_latency(member), 0) is not None for member in activity.members)


def ruled_out(activity: ClusterActivity, state: ClusterState, suspects: Sequence[Suspect]) -> Iterator[str]:
    """Yield the causes whose first figure was measured on all members, and whose figures never reached their limits."""
    settings = state.members[0].settings
    figures_by_cause = {
        "a slow disk": (disk.fsync_figure(settings), disk.commit_figure(settings)),
        "network delay": (network.DELAY,),
        "packet loss": (network.LOSS,),
        "too little CPU": (cpu.WAITING, cpu.THROTTLED, cpu.STEAL),
        "too little memory": (memory.FAULTS, memory.PRESSURE),
        "expensive reads": (reads.SENT, reads.RANGES, reads.CORES),
        "too many writes": (writes.WRITES, writes.WRITTEN),
        "slow watchers": (writes.SLOW_WATCHERS, writes.EVENTS),
        "etcd's own work": maintenance.KINDS_OF_WORK,
    }
    suspected = {suspect.figure for suspect in suspects}
    doubted = {_DOUBTS.get(suspect.mechanism) for suspect in suspects}
    if any(isinstance(member.log, Unknown) or member.has_unlogged_reads for member in activity.members):
        doubted.add("expensive reads")  # A read can go through a million keys and return none.
    for name, figures in figures_by_cause.items():
        is_measured = all(activity.excess(figures[0].series(member), 0) is not None for member in activity.members)
        peaks = (at_least(figure.series(member), figure.limit) for figure in figures for member in activity.members)
        if is_measured and not any(peaks) and suspected.isdisjoint(figures) and name not in doubted:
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
    if member.has_unlogged_reads:
        yield "the keys of streamed lists (RangeStream): etcd does not log them"
    # The first request only grants the lease.
    if member.has_answered and member.writes[1:] and all(write.outcome == "failed" for write in member.writes[1:]):
        yield f"the time of a write: {member.writes[-1].error}"
    error = state.member(member.name).host.error
    if error and isinstance(member.host, Unknown):  # If only sudo has failed, the host was watched without root.
        why = "they need SSH" if error.reason.startswith(NOT_ASKED) else reason(error)
        yield f"CPU, memory, packet loss, other processes and the log: {why}"
        return
    for label, source in (("the host", member.host), ("the log", member.log), ("the log", member.earlier_log)):
        if not isinstance(source, Unknown):
            yield from source.unread
        elif source != NOT_READ:
            yield f"{label}: {reason(source)}"
