"""Describes when objects were deleted, and how old their recovered content is. All times are in UTC."""

from collections.abc import Iterable, Iterator, Sequence
from datetime import UTC, datetime

from nornir_etcd.report.data.objects import FormerState, ObjectReport
from nornir_etcd.report.figures import MINUTE, epoch


def in_utc(when: datetime) -> datetime:
    """Convert a time to UTC. A time without a zone is taken as UTC."""
    return when.astimezone(UTC) if when.tzinfo else when.replace(tzinfo=UTC)


def deletion_batches(rows: Iterable[ObjectReport]) -> Iterator[list[ObjectReport]]:
    """Yield batches of objects deleted within one minute, the newest first. Deleting a namespace takes seconds."""
    batch: list[ObjectReport] = []
    for row in sorted(rows, key=deletion_epoch, reverse=True):
        if batch and deletion_epoch(batch[0]) - deletion_epoch(row) > MINUTE:
            yield batch
            batch = []
        batch.append(row)
    if batch:
        yield batch


def deletion_epoch(row: ObjectReport) -> float:
    """Return the latest time at which an object's deletion may have begun, in seconds since 1970; 0 if unknown."""
    when = row.deleted_at or row.deleted_before
    return epoch(when) if when else 0


def origin_phrases(states: Sequence[ObjectReport | FormerState]) -> tuple[str, str]:
    """Return two phrases for objects from one source: when they were deleted, and where their content is from."""
    deleted = _sorted_utc_times(state.deleted_at for state in states)
    before = _sorted_utc_times(state.deleted_before for state in states if isinstance(state, ObjectReport))
    content = _sorted_utc_times(state.content_at for state in states)
    if deleted:
        deletion = f"deleted {_period_text(deleted)} UTC"
    elif before and content:
        deletion = f"deleted between {_period_text([content[0], before[-1]], ' and ')} UTC"
    elif before:
        deletion = f"deleted before {_period_text(before[-1:])} UTC"
    else:
        deletion = "deletion time unknown"
    source = states[0].source
    if not content:
        return deletion, source and f"content from {source}"
    period = _period_text(content)
    is_same_day = (deleted or before) and len({when.date() for when in (*content, *(deleted or before))}) == 1
    period = period.partition(" ")[2] if is_same_day else f"{period} UTC"
    return deletion, f"content as of {period} from {source}"


def _sorted_utc_times(times: Iterable[datetime | None]) -> list[datetime]:
    return sorted(in_utc(when).replace(microsecond=0) for when in times if when)


def _period_text(times: Sequence[datetime], separator: str = "") -> str:
    """Return the span from the first to the last time as text, without repeating the date.

    If both times are equal and no separator is given, the time is shown once.
    """
    first = times[0]
    last = times[-1]
    start = f"{first:%Y-%m-%d %H:%M:%S}"
    if first == last and not separator:
        return start
    end = f"{last:%H:%M:%S}" if first.date() == last.date() else f"{last:%Y-%m-%d %H:%M:%S}"
    return f"{start}{separator or ' to '}{end}"
