"""Explains why a change needs a new backup, although the store may already have backups."""

from collections.abc import Sequence
from datetime import datetime, timedelta
from typing import NamedTuple


class OwnBackups(NamedTuple):
    """The creation times of the cluster's stored backups."""

    times: tuple[datetime, ...] = ()


def why_no_backup_counts(backups: Sequence[datetime], now: datetime, fresh: timedelta) -> str:
    """Return why a new backup is needed.

    Args:
        backups: the creation times of the current cluster's backups. The caller has rejected all of them, so a recent
            backup must predate the last change of a member.
        now: the controller's time.
        fresh: the maximum age of an acceptable backup.
    """
    if not backups:  # The store may still have backups of a cluster that was replaced.
        return "there is no backup of the present data"
    ages = [now - taken for taken in backups if taken <= now]
    if ages and min(ages) < fresh:
        return f"the newest backup ({min(ages).total_seconds():.0f} s old) is from before the last change of a member"
    limit = f"no backup is younger than {fresh.total_seconds() / 60:g} min"
    return limit if len(ages) == len(backups) else f"{limit}, apart from backups dated in the future"
