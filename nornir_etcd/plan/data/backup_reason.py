"""Explains why the backups in the store do not count for a change."""

from collections.abc import Sequence
from datetime import datetime, timedelta
from typing import NamedTuple


class OwnBackups(NamedTuple):
    """The times of the cluster's backups in their store."""

    times: tuple[datetime, ...] = ()


def why_no_backup_counts(backups: Sequence[datetime], now: datetime, fresh: timedelta) -> str:
    """Return why a new backup is needed.

    Args:
        backups: when those of the present cluster were taken. None counts; a fresh one is from before a change.
        now: the controller's time.
        fresh: the age up to which a backup may count.
    """
    if not backups:  # the store may have those of a cluster that was replaced
        return "there is no backup of the present data"
    ages = [now - taken for taken in backups if taken <= now]
    if ages and min(ages) < fresh:
        return f"the newest backup ({min(ages).total_seconds():.0f} s old) is from before the last change of a member"
    limit = f"no backup is younger than {fresh.total_seconds() / 60:g} min"
    return limit if len(ages) == len(backups) else f"{limit}, apart from backups dated in the future"
