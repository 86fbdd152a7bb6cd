"""The axes of the timeline: round values for their labels, and the position of a value between their ends."""

import math
from datetime import UTC, datetime, timedelta
from typing import NamedTuple

from nornir_etcd.report.data.diagnosis import Timeline, Track
from nornir_etcd.report.figures import DAY, HOUR, MINUTE

MAX_LINEAR_RATIO = 100
"""If times differ by more than this factor, their axis is logarithmic. Otherwise 1 ms would vanish beside 5 s."""
MIN_LOG_SECONDS = 0.001
"""The lowest start of a logarithmic axis. Shorter times are all equally harmless."""
MAX_VALUE_STEPS = 4
MAX_TIME_STEPS = 7
_MIN_TOP = {"seconds": 0.001, "share": 0.01, "bytes_per_second": 1024, "per_second": 1, "count": 1}
_STEP_SECONDS = (
    *(unit * count for unit in (1, MINUTE) for count in (1, 2, 5, 10, 15, 30)),
    *(HOUR * count for count in (1, 2, 3, 6, 12)),
)
_EPOCH = datetime(1970, 1, 1, tzinfo=UTC)


class ValueScale(NamedTuple):
    """The vertical axis of a track. Its ticks ascend, and include both ends."""

    ticks: list[float]
    is_logarithmic: bool

    def fraction(self, value: float) -> float:
        """Return the height of a value, from 0 to 1."""
        bottom = self.ticks[0]
        top = self.ticks[-1]
        value = min(max(value, bottom), top)
        return math.log(value / bottom, top / bottom) if self.is_logarithmic else value / top


def value_scale(track: Track) -> ValueScale:
    """Return an axis that covers the values and the limit of a track."""
    values = [track.limit, *(point.value for points in track.points.values() for point in points)]
    positive = [value for value in values if value and value > 0]
    highest = max([_MIN_TOP[track.unit], *positive])
    lowest = max(MIN_LOG_SECONDS, min(positive, default=highest))
    if track.unit == "seconds" and highest > MAX_LINEAR_RATIO * lowest:
        first = math.floor(math.log10(lowest))
        last = math.ceil(math.log10(highest))
        return ValueScale([10.0**exponent for exponent in range(first, last + 1)], is_logarithmic=True)
    least = highest / MAX_VALUE_STEPS
    if track.unit == "bytes_per_second":
        step = 2.0 ** math.ceil(math.log2(least))
    elif track.unit == "count" and highest <= MAX_VALUE_STEPS and all(value % 1 == 0 for value in positive):
        step = 1
    else:
        decade = 10.0 ** math.floor(math.log10(least))
        step = next(factor * decade for factor in (1, 2, 5, 10, 20) if factor * decade >= least)
    return ValueScale([step * index for index in range(math.ceil(highest / step) + 1)], is_logarithmic=False)


def time_percent(timeline: Timeline, when: datetime) -> float:
    """Return the position of a time on the axis, from 0 to 100. A time beyond an end is placed at that end."""
    span = max(timeline.ended_at - timeline.started_at, timedelta(milliseconds=1))
    return round(100 * min(max((when - timeline.started_at) / span, 0), 1), 2)


def time_ticks(timeline: Timeline) -> list[tuple[float, str]]:
    """Return the positions and labels of round times on the axis, in UTC. Midnight is labelled with its date."""
    least = (timeline.ended_at - timeline.started_at).total_seconds() / MAX_TIME_STEPS
    seconds = next((seconds for seconds in _STEP_SECONDS if seconds >= least), DAY * math.ceil(least / DAY))
    step = timedelta(seconds=seconds)
    clock = "%H:%M:%S" if seconds < MINUTE else "%H:%M"
    first = -((_EPOCH - timeline.started_at) // step)
    last = (timeline.ended_at - _EPOCH) // step
    ticks = []
    for number in range(first, last + 1):
        when = _EPOCH + number * step
        ticks.append((time_percent(timeline, when), when.strftime(clock if number * seconds % DAY else "%b %d")))
    return ticks
