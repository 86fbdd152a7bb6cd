"""Decides which of the deletions that the sources show belong to the accident.

A search finds more than the operator wants back. An object may have been deleted twice, several backups may have it,
and other objects were deleted on purpose long ago. Of each name, the newest state comes back, if it was deleted within
an hour of the last deletion. Everything else is named in the report.

For example, a Secret is deleted at 9:00, a pipeline makes a new one, and that is deleted at 9:20. The second one comes
back, and its row has the time that selects the first. A RoleBinding that was deleted at 7:00 is only named.
"""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from typing import NamedTuple

from nornir_etcd.model.objects import ObjectId, Stored
from nornir_etcd.plan.undelete.differences import differences

ACCIDENT = timedelta(hours=1)
"""What was deleted longer than this before the last deletion is only named."""
LOOK_BACK = timedelta(days=1)
"""Backups are searched until they cover this time before the last deletion."""
SAME_MOMENT = timedelta(minutes=1)
"""Other deletions that are this close to those of the accident are named."""
SAME_COMMAND = timedelta(seconds=10)
"""Deletions that follow each other this quickly are taken for the work of one command, such as `kubectl delete -f`."""
GRANTS = ("rolebindings", "clusterrolebindings")
_CLOCK_ERROR = timedelta(seconds=3)
BEFORE_CONTAINER = "it was deleted before its namespace or definition"
LONG_BEFORE = "it was deleted more than an hour before the others"


class Times(NamedTuple):
    """When an object was deleted. A time that no source shows is None.

    Attributes:
        content_at: its content is from this time.
        deleted_at: its deletion began at this time.
        deleted_before: without `deleted_at`, its deletion began before this time.
    """

    content_at: datetime | None = None
    deleted_at: datetime | None = None
    deleted_before: datetime | None = None

    @property
    def earliest(self) -> datetime | None:
        """The earliest time at which the deletion may have begun."""
        return self.deleted_at or self.content_at

    @property
    def latest(self) -> datetime | None:
        """The latest time at which the deletion may have begun."""
        return self.deleted_at or self.deleted_before

    def overlaps(self, periods: Iterable[tuple[datetime, datetime]]) -> bool:
        """Whether the deletion may have begun in one of some periods."""
        return any((self.earliest or start) <= end and start <= (self.latest or end) for start, end in periods)


@dataclass(frozen=True)
class Deleted:
    """A deleted object, as one source has it.

    Attributes:
        stored: the object.
        created: the revision that created it, which tells objects of the same name apart.
        times: when it was deleted.
        revision: that of its content.
        created_at: its creationTimestamp.
        is_routine: whether controllers delete such objects by themselves.
        is_stale: whether the source is a backup from before the deletion, which lacks later changes.
        is_terminating: whether the source has it only from after its deletion began.
        is_late: whether the source has it only from after the time that the operator has chosen.
        others: earlier objects of its name that had other content, the newest first.
    """

    stored: Stored
    created: int = 0
    times: Times = Times()  # noqa: RUF009 - a tuple cannot be changed
    revision: int = 0
    created_at: datetime | None = None
    is_routine: bool = False
    is_stale: bool = False
    is_terminating: bool = False
    is_late: bool = False
    others: tuple["Deleted", ...] = ()

    @property
    def is_provisional(self) -> bool:
        """Whether an older source may have a better state of it."""
        return self.is_terminating or self.is_late

    def skip(self, reason: str) -> "Deleted":
        """Return a copy that does not come back."""
        return replace(self, stored=replace(self.stored, skipped=reason))


def accident_in(deletions: Iterable[Deleted], at: datetime | None) -> dict[ObjectId, Deleted]:
    """Return one state of each object that was found for a target.

    Args:
        deletions: those of newer sources first, and within a source the newer object of a name first.
        at: the time that the operator has chosen. What was created later is not among the deletions.
    """
    newest = [_newest(states) for states in _states_by_name(deletions)]
    last = last_deletion(newest)
    chosen = {}
    for deleted in newest:
        time = deleted.times.latest
        is_old = bool(last and time and time < last - ACCIDENT)
        if at and last and time and last >= at - _CLOCK_ERROR:
            if time < at - _CLOCK_ERROR:
                continue
            is_old = False
        if (is_old or deleted.stored.skipped) and (deleted.is_routine or deleted.stored.exists):
            continue
        chosen[deleted.stored.id] = deleted.skip(LONG_BEFORE) if is_old else deleted
    return chosen


def _states_by_name(deletions: Iterable[Deleted]) -> list[list[Deleted]]:
    """Return the states of each name, each from the newest source that has it well."""
    by_name: dict[ObjectId, dict[int, Deleted]] = {}
    for deleted in deletions:
        states = by_name.setdefault(deleted.stored.id, {})
        first = states.setdefault(deleted.created, deleted)
        if first.is_provisional and not deleted.is_terminating:
            times = deleted.times
            if first.times.deleted_at:
                times = first.times._replace(content_at=times.content_at)
            states[deleted.created] = replace(deleted, times=times).skip(first.stored.skipped)
    return [list(states.values()) for states in by_name.values()]


def _newest(states: Sequence[Deleted]) -> Deleted:
    distinct = [states[0]]
    for state in () if states[0].is_routine else states[1:]:
        earlier = state.stored
        later = distinct[-1].stored
        if not earlier.body or not later.body or differences(earlier.id, earlier.body, later.body):
            distinct.append(state)
    return replace(states[0], others=tuple(distinct[1:]))


def command_start(end: datetime, earlier: Iterable[datetime]) -> datetime:
    """Return the earliest time at which the command may have begun that has deleted something at the time `end`.

    A manifest may name its namespace after other objects, and these are then deleted first. `earlier` has the
    deletions in the whole cluster: kube-prometheus deletes its definitions between its workloads and its namespace.
    """
    start = end
    for time in sorted(earlier, reverse=True):
        if start - SAME_COMMAND <= time < start:
            start = time
    return start - SAME_COMMAND


def shared_times(states: Iterable[Deleted]) -> dict[ObjectId, datetime]:
    """Return for some states of objects a time at which each existed. Those of one accident get the same time."""
    times = {}
    first_time = None
    first_revision = 0
    for state in sorted(states, key=lambda state: state.revision):
        time = state.times.content_at
        if time is None:
            continue
        if first_time is None or state.created > first_revision or abs(time - first_time) > SAME_MOMENT:
            first_time = time
            first_revision = state.revision
        times[state.stored.id] = first_time
    return times


def significant_deletions(deletions: Iterable[Deleted]) -> list[Deleted]:
    """Return the deletions that show that there was an accident, and when."""
    wanted = (deleted for deleted in deletions if not deleted.stored.skipped)
    return [deleted for deleted in wanted if deleted.stored.is_named or not deleted.is_routine]


def last_deletion(deletions: Iterable[Deleted]) -> datetime | None:
    """Return the time of the accident's last deletion."""
    return max(filter(None, (deleted.times.latest for deleted in significant_deletions(deletions))), default=None)


def needs_older_source(target: ObjectId, accident: dict[ObjectId, Deleted], reach: datetime | None) -> bool:
    """Whether a further backup is searched for a target, if the sources so far reach back to some time."""
    last = last_deletion(accident.values())
    if (
        last is None
        or reach is None
        or any(deleted.is_provisional for deleted in significant_deletions(accident.values()))
    ):
        return True
    itself = accident.get(target)
    if itself and itself.created_at and not itself.stored.exists:
        # While the target existed, no other object of its name can have been deleted.
        reach = min(reach, itself.created_at)
    return reach > last - LOOK_BACK


def periods_of(accident: Iterable[Deleted]) -> list[tuple[datetime, datetime]]:
    """Return the periods in which other deletions may belong to an accident, in their order.

    The time between two sources can be a day, with many deletions that were intended. So it only counts if at least
    half of the accident is in it.
    """
    times = [deleted.times for deleted in significant_deletions(accident)]
    exact = [time for time in times if time.deleted_at]
    if 2 * len(exact) > len(times):
        times = exact
    periods: list[tuple[datetime, datetime]] = []
    for earliest, latest in sorted({(time.earliest, time.latest) for time in times if time.earliest and time.latest}):
        start = earliest - SAME_MOMENT
        end = latest + SAME_MOMENT
        if periods and start <= periods[-1][1]:
            start, earlier_end = periods.pop()
            end = max(end, earlier_end)
        periods.append((start, end))
    return periods
