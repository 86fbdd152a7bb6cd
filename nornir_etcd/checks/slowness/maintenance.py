"""Finds members that are busy with work of their own: a defragmentation, a compaction, a snapshot or a hash."""

from collections.abc import Callable, Iterator

from nornir_etcd.checks.slowness.suspect import Figure, Suspect
from nornir_etcd.etcd.counters import Counters
from nornir_etcd.model.activity.cluster import ClusterActivity
from nornir_etcd.model.activity.member import CounterReading, MemberActivity
from nornir_etcd.model.activity.series import Measurement, Series, integral
from nornir_etcd.model.state import ClusterState
from nornir_etcd.report.figures import duration, size

MIN_BLOCKED_SECONDS = 0.5
"""A member serves no write while it defragments or hashes, so even a short time of that is a cause."""
MIN_WORK_SHARE = 0.1
MIN_WORK_SECONDS = 2.0
"""Other work runs beside the requests. It must take this share of the watch, or this long."""

REMEDIES = {
    "defragmentation": "find the job that defragments, and replace it with `nornir-etcd maintain`, "
    "which only defragments if it pays, and one member at a time",
    "compaction": "compact more often, so that each compaction has less to do; `nornir-etcd usage` shows which keys "
    "have the most revisions",
    "snapshot": "take snapshots less often, or from a follower at a quiet time; one for a peer ends by itself",
    "hashing": "find what asks for hashes, such as `etcdctl endpoint hashkv` or etcd's corrupt-check-time, and replace "
    "it with `nornir-etcd nightly`, which compares the members' data without a pause",
}


def _work(
    title: str, ended: Callable[[Counters], float], is_running: Callable[[CounterReading], bool] = lambda _: False
) -> Figure:
    """Return the share of the time that a member spends on some work.

    etcd adds the seconds to a counter when the work ends, so they are spread over the intervals before. Work that has
    not ended with the watch only shows in `is_running`.
    """

    def series(member: MemberActivity) -> Series:
        shares = []
        remaining = 0.0
        is_unfinished = True
        for interval in reversed(member.intervals):
            is_unfinished = is_unfinished and is_running(interval.end) and not ended(interval.growth)
            remaining += interval.seconds if is_unfinished else ended(interval.growth)
            seconds = min(remaining, interval.seconds)
            remaining -= seconds
            shares.append(Measurement(interval.end.at, interval.seconds, seconds / interval.seconds))
        return shares[::-1]

    return Figure(title, "share", MIN_WORK_SHARE, series)


def _sends_snapshot(reading: CounterReading) -> bool:
    return reading.counters.snapshots_started > reading.counters.snapshots_ended or reading.gauges.peer_snapshots > 0


DEFRAGMENTATION = _work(
    "defragmentation",
    lambda growth: growth.defragmentation_seconds,
    lambda reading: reading.gauges.defragmentations > 0,
)
COMPACTION = _work("compaction", lambda growth: growth.compaction_milliseconds / 1000)
SNAPSHOT = _work("snapshot", lambda growth: growth.snapshot_seconds, _sends_snapshot)
HASHING = _work("hashing", lambda growth: growth.hash_seconds)
KINDS_OF_WORK = (DEFRAGMENTATION, COMPACTION, SNAPSHOT, HASHING)


def maintenance_suspects(activity: ClusterActivity, _state: ClusterState) -> Iterator[Suspect]:
    """Yield a suspect for each member and kind of work that took long."""
    watched = activity.options.seconds
    for figure in KINDS_OF_WORK:
        blocks = figure in (DEFRAGMENTATION, HASHING)
        for member in activity.members:
            seconds = min(watched, integral(figure.series(member)))
            if seconds >= (MIN_BLOCKED_SECONDS if blocks else min(MIN_WORK_SECONDS, MIN_WORK_SHARE * watched)):
                effect = "blocked the member" if blocks else "ran"
                yield Suspect(
                    "blocking_work" if blocks else "background_work",
                    (member.name,),
                    f"{figure.title} on {member.name}: it {effect} for {duration(seconds)} of {duration(watched)}",
                    REMEDIES[figure.title],
                    figure,
                    seconds,
                    {"database": size(member.intervals[-1].end.gauges.database_bytes)},
                    # Every member makes the same compaction. If it takes longer on one, that has another cause.
                    stands_out=figure is not COMPACTION,
                    needs_symptom=not blocks,
                )
