"""What all members of a cluster did during one watch."""

import math
from collections.abc import Sequence
from typing import NamedTuple

from nornir_etcd.model.activity.member import MemberActivity, WrittenKey
from nornir_etcd.model.activity.series import Series, at_least, covered_seconds, mean
from nornir_etcd.unknown import Maybe

MAX_INTERVALS = 120
"""A period is divided into at most this many intervals, which bounds the scrapes and the size of a report."""
LASTING_SHARE = 0.25
LASTING_SECONDS = 5.0
"""A figure must reach its limit for this share of the watch, or for this long. Every machine has shorter hiccups."""


def interval_seconds(period: float) -> int:
    """Return the length of the intervals into which a period of so many seconds is divided."""
    return max(1, math.ceil(period / MAX_INTERVALS))


class WatchOptions(NamedTuple):
    """The arguments of `diagnose`."""

    seconds: float
    logs_since: float | None = None
    write: bool = False


class ClusterActivity(NamedTuple):
    """One watch of a cluster."""

    options: WatchOptions
    started_at: float
    members: Sequence[MemberActivity]
    written: Maybe[Sequence[WrittenKey]] = ()
    """A sample of the clients' writes. It is only taken if they are many, or if a watcher is slow."""

    @property
    def ended_at(self) -> float:
        """When the watch ended."""
        return self.started_at + self.options.seconds

    def excess(self, series: Series, limit: float) -> float | None:
        """Return the mean of a figure while it reached a limit; None if that did not last."""
        high = at_least(series, limit)
        is_lasting = covered_seconds(high) >= min(LASTING_SECONDS, LASTING_SHARE * self.options.seconds)
        return mean(high) if is_lasting else None
