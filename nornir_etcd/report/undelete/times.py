"""When objects were deleted, and from when their content is. All times are in UTC."""

from collections.abc import Iterable, Iterator, Sequence
from datetime import datetime, timezone

from nornir_etcd.report.data.objects import FormerState, ObjectReport
from nornir_etcd.report.figures import MINUTE, epoch


def in_utc(when: datetime) -> datetime:
    """Return a time in UTC. Without a zone, it already counts as that."""
    return when.astimezone(timezone.utc) if when.tzinfo else when.replace(tzinfo=timezone.utc)


def deleted_together(rows: Iterable[ObjectReport]) -> Iterator[list[ObjectReport]]:
    """Yield the objects that were deleted within a minute, the newest first. Deleting a namespace takes seconds."""
    batch: list[ObjectReport] = []
    for row in sorted(rows, key=deletion_epoch, reverse=True):
        if batch and deletion_epoch(batch[0]) - deletion_epoch(row) > MINUTE:
            yield batch
            batch = []
        batch.append(row)
    if batch:
        yield batch


def deletion_epoch(row: ObjectReport) -> float:
    """Return the latest time at which the deletion may have begun; 0 if that is unknown."""
    when = row.deleted_at or row.deleted_before
    return epoch(when) if when else 0


def origin(states: Sequence[ObjectReport | FormerState]) -> tuple[str, str]:
    """Return a phrase for the deletion and one for the content of objects from the same source."""
    deleted = _sorted(state.deleted_at for state in states)
    before = _sorted(state.deleted_before for state in states if isinstance(state, ObjectReport))
    content = _sorted(state.content_at for state in states)
    if deleted:
        deletion = f"deleted {_period(deleted)} UTC"
    elif before and content:
        deletion = f"deleted between {_period([content[0], before[-1]], ' and ')} UTC"
    elif before:
        deletion = f"deleted before {_period(before[-1:])} UTC"
    else:
        deletion = "deletion time unknown"
    source = states[0].source
    if not content:
        return deletion, source and f"content from {source}"
    period = _period(content)
    is_same_day = (deleted or before) and len({when.date() for when in (*content, *(deleted or before))}) == 1
    period = period.partition(" ")[2] if is_same_day else f"{period} UTC"
    return deletion, f"content as of {period} from {source}"


def _sorted(times: Iterable[datetime | None]) -> list[datetime]:
    return sorted(in_utc(when).replace(microsecond=0) for when in times if when)


def _period(times: Sequence[datetime], separator: str = "") -> str:
    """Return the first and the last time, with each date once. Equal times are one, unless there is a separator."""
    first = times[0]
    last = times[-1]
    start = f"{first:%Y-%m-%d %H:%M:%S}"
    if first == last and not separator:
        return start
    end = f"{last:%H:%M:%S}" if first.date() == last.date() else f"{last:%Y-%m-%d %H:%M:%S}"
    return f"{start}{separator or ' to '}{end}"
