"""Decides which deletions belong to the accident, the mistake that the operator wants to undo.

A search finds more than the operator wants back. An object may have been deleted twice, several backups may have it,
and other objects were deleted on purpose long ago.

At most one state of each name is restored: the newest, and only if the last command has deleted it. Deletions count as
one command while each follows the last within seconds. If the target itself was deleted in the hour before, what went
with it is restored too, so that a run can be continued. The report lists earlier states and deletions, and the operator
can name them, or select them with a time (`at`). `grants.py` is stricter with objects that grant access.

For example, a Secret is deleted at 9:00, a pipeline creates it again, and it is deleted again at 9:20. The second
Secret is restored. A ConfigMap that was deleted at 9:19 is skipped:

>>> from datetime import datetime
>>> from nornir_etcd.model.objects import ObjectId, StoredObject
>>> def deletion(name, create_revision, hour, minute):
...     times = DeletionTimes(deleted_at=datetime(2027, 1, 2, hour, minute))
...     return DeletedObject(StoredObject(name, "history"), create_revision, times)
>>> secret = ObjectId("secrets", "shop", "db")
>>> obsolete = ObjectId("configmaps", "shop", "obsolete")
>>> deletions = [deletion(secret, 30, 9, 20), deletion(secret, 20, 9, 0), deletion(obsolete, 10, 9, 19)]
>>> accident = accident_in(deletions, ObjectId("namespaces", "", "shop"), at=None)
>>> print(accident[secret].times.deleted_at)
2027-01-02 09:20:00
>>> accident[obsolete].stored.skipped
'it was deleted before the others'
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from typing import NamedTuple

from nornir_etcd.model.objects import ObjectId, StoredObject
from nornir_etcd.plan.undelete.differences import differences

ACCIDENT_WINDOW = timedelta(hours=1)
"""If the target was deleted and created again, that deletion no longer counts once a later one is this far from it."""
LOOK_BACK = timedelta(days=1)
"""Backups are searched until they reach this far back before the last deletion."""
SAME_MOMENT = timedelta(minutes=1)
"""The report also lists other deletions that are this close in time to the accident."""
SAME_COMMAND = timedelta(seconds=10)
"""Deletions that follow each other this quickly are attributed to one command, such as `kubectl delete -f`."""
_CLOCK_ERROR = timedelta(seconds=3)
BEFORE_CONTAINER = "it was deleted before its namespace or definition"
BEFORE_OTHERS = "it was deleted before the others"


class DeletionTimes(NamedTuple):
    """The times of an object's deletion and of its recovered content. A time that no source shows is None.

    Attributes:
        content_at: the time at which the object had this content.
        deleted_at: the time at which its deletion began.
        deleted_before: an upper bound for `deleted_at`, if that is unknown.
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
        """Whether the deletion may have begun within any of these (start, end) periods."""
        return any((self.earliest or start) <= end and start <= (self.latest or end) for start, end in periods)


@dataclass(frozen=True)
class DeletedObject:
    """A deleted Kubernetes object, as found in etcd's history or in one backup.

    Attributes:
        stored: the object.
        created: the etcd revision that created it, which tells objects of the same name apart.
        times: when it was deleted.
        revision: the etcd revision at which its content was read.
        created_at: its creationTimestamp.
        is_routine: whether controllers delete such objects by themselves.
        is_stale: whether the source is a backup from before the deletion, which lacks later changes.
        is_terminating: whether the source has it only from after its deletion began.
        is_late: whether the source has it only from after the time that the operator has chosen.
        is_taken_along: whether the source shows that it still existed when its namespace, CRD or owner was deleted.
        earlier_states: earlier objects with the same name and different content, the newest first.
    """

    stored: StoredObject
    created: int = 0
    times: DeletionTimes = DeletionTimes()  # noqa: RUF009 - a tuple cannot be changed
    revision: int = 0
    created_at: datetime | None = None
    is_routine: bool = False
    is_stale: bool = False
    is_terminating: bool = False
    is_late: bool = False
    is_taken_along: bool = False
    earlier_states: tuple[DeletedObject, ...] = ()

    @property
    def is_provisional(self) -> bool:
        """Whether an older backup may have a better state: one from before the deletion began, or the chosen time."""
        return self.is_terminating or self.is_late

    def skip(self, reason: str) -> DeletedObject:
        """Return a copy that is marked as not to be restored, for this reason."""
        return replace(self, stored=replace(self.stored, skipped=reason))


def accident_in(
    deletions: Sequence[DeletedObject], target: ObjectId, at: datetime | None
) -> dict[ObjectId, DeletedObject]:
    """Return the newest state of each deleted object. Objects that were deleted earlier are marked as skipped.

    Args:
        deletions: the deletions found for one target, the newest source first, and within it the newest object first.
        target: that target.
        at: the time that the operator has chosen. The search has already dropped objects that were created later.
    """
    newest = {states[0].stored.id: _newest_state(states) for states in _states_by_name(deletions)}
    last = last_deletion(newest.values())
    start = last_command_start(newest.values())
    lifetimes = _lifetimes_of_target(deletions, target, last)
    chosen = {}
    for name, deleted in newest.items():
        time = deleted.times.latest
        has_gone_with_target = any(deleted.created < life.stop and deleted.revision >= life.start for life in lifetimes)
        is_old = bool(start and time and time < start) and not has_gone_with_target
        if at and last and time and last >= at - _CLOCK_ERROR:
            if time < at - _CLOCK_ERROR:
                continue
            is_old = False
        if (is_old or deleted.stored.skipped) and (deleted.is_routine or deleted.stored.exists):
            continue
        chosen[name] = deleted.skip(deleted.stored.skipped or BEFORE_OTHERS) if is_old else deleted
    return chosen


def _lifetimes_of_target(deletions: Iterable[DeletedObject], target: ObjectId, last: datetime | None) -> list[range]:
    """Return the revisions in which the target existed, for each of its deletions that is part of the accident."""
    states: dict[int, list[DeletedObject]] = {}
    for state in deletions:
        if state.stored.id == target:
            states.setdefault(state.created, []).append(state)
    return [
        range(created, max(state.revision for state in same) + 1)
        for created, same in states.items()
        if not (last and (time := same[0].times.latest) and time < last - ACCIDENT_WINDOW)
    ]


def without_earlier_deletions(
    accident: Mapping[ObjectId, DeletedObject], in_history: Mapping[ObjectId, DeletedObject], target: ObjectId
) -> dict[ObjectId, DeletedObject]:
    """Return the accident that a chosen backup shows. What etcd's history shows to be deleted earlier is skipped."""
    in_backup = accident.get(target)
    known = in_history.get(target)
    has_all_content = known and in_backup and known.created == in_backup.created and not known.is_terminating
    result = dict(accident)
    for name, deleted in accident.items():
        if name == target or deleted.is_routine or deleted.stored.exists:
            continue
        if name in in_history:
            result[name] = deleted.skip(deleted.stored.skipped or in_history[name].stored.skipped)
        elif has_all_content:
            result[name] = deleted.skip(BEFORE_OTHERS)
    return result


def _states_by_name(deletions: Iterable[DeletedObject]) -> list[list[DeletedObject]]:
    """Group the deletions by name, with one state for each time that the name was created.

    The state from the newest source wins, unless it is provisional and an older source has one that is not terminating.
    """
    by_name: dict[ObjectId, dict[int, DeletedObject]] = {}
    for deleted in deletions:
        states = by_name.setdefault(deleted.stored.id, {})
        first = states.setdefault(deleted.created, deleted)
        if first.is_provisional and not deleted.is_terminating:
            times = deleted.times
            if first.times.deleted_at:
                times = first.times._replace(content_at=times.content_at)
            is_taken_along = first.is_taken_along or deleted.is_taken_along
            better = replace(deleted, times=times, is_taken_along=is_taken_along)
            states[deleted.created] = better.skip(first.stored.skipped)
    return [list(states.values()) for states in by_name.values()]


def _newest_state(states: Sequence[DeletedObject]) -> DeletedObject:
    distinct = [states[0]]
    for state in () if states[0].is_routine else states[1:]:
        earlier = state.stored
        later = distinct[-1].stored
        if not earlier.body or not later.body or differences(earlier.id, earlier.body, later.body):
            distinct.append(state)
    return replace(states[0], earlier_states=tuple(distinct[1:]))


def command_start(end: datetime, earlier: Iterable[datetime]) -> datetime:
    """Return the earliest time at which a command may have started, given that it deleted an object at `end`.

    A manifest may list its namespace after other objects, which are then deleted first. `earlier` has the times of the
    deletions that may belong to the command.
    """
    start = end
    for time in sorted(earlier, reverse=True):
        if start - SAME_COMMAND <= time < start:
            start = time
    return start - SAME_COMMAND


def last_command_start(deletions: Iterable[DeletedObject]) -> datetime | None:
    """Return the earliest time at which the command of the last deletion may have started; None without times."""
    times = list(filter(None, (deleted.times.latest for deleted in significant_deletions(deletions))))
    return command_start(max(times), times) if times else None


def shared_times(states: Iterable[DeletedObject]) -> dict[ObjectId, datetime]:
    """Return a value of `--at` that selects each of these states. States from the same moment share one value."""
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


def significant_deletions(deletions: Iterable[DeletedObject]) -> list[DeletedObject]:
    """Return the deletions that indicate an accident: not skipped, and not routine unless the operator named them."""
    wanted = (deleted for deleted in deletions if not deleted.stored.skipped)
    return [deleted for deleted in wanted if deleted.stored.is_named or not deleted.is_routine]


def last_deletion(deletions: Iterable[DeletedObject]) -> datetime | None:
    """Return the time of the accident's last deletion."""
    return max(filter(None, (deleted.times.latest for deleted in significant_deletions(deletions))), default=None)


def needs_older_source(target: ObjectId, accident: dict[ObjectId, DeletedObject], reach: datetime | None) -> bool:
    """Whether an older backup must be searched for a target, if the sources so far reach back to the time `reach`.

    It must if no deletion with a time was found, if a state is provisional, or if the sources do not yet cover
    `LOOK_BACK` before the last deletion. The lifetime of the deleted target counts as covered.
    """
    last = last_deletion(accident.values())
    if (
        last is None
        or reach is None
        or any(deleted.is_provisional for deleted in significant_deletions(accident.values()))
    ):
        return True
    target_state = accident.get(target)
    if target_state and target_state.created_at and not target_state.stored.exists:
        # While the target existed, no other object of its name can have been deleted.
        reach = min(reach, target_state.created_at)
    return reach > last - LOOK_BACK


def accident_periods(accident: Iterable[DeletedObject]) -> list[tuple[datetime, datetime]]:
    """Return the sorted periods in which other deletions may be part of the same accident.

    Some deletions are only known to lie between two sources. That gap can be a day, with many intended deletions. So
    gaps count only if at least half of the accident's deletions have no exact time.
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
