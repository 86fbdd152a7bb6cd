"""A figure over time. The same series decides whether there is a cause, and is drawn in the timeline."""

from collections.abc import Sequence
from typing import NamedTuple


class Measurement(NamedTuple):
    """The value that a figure had during an interval; None if it had none."""

    ended_at: float
    seconds: float
    value: float | None


Series = Sequence[Measurement]


def at_least(series: Series, limit: float) -> Series:
    """Return the part of a series that reaches a limit."""
    return [measurement for measurement in series if measurement.value is not None and measurement.value >= limit]


def covered_seconds(series: Series) -> float:
    """Return for how long a series has values."""
    return sum(measurement.seconds for measurement in series if measurement.value is not None)


def integral(series: Series) -> float:
    """Return the total of a rate, such as the bytes for a series of bytes per second."""
    return sum(measurement.seconds * (measurement.value or 0) for measurement in series)


def mean(series: Series) -> float | None:
    """Return the mean of a series, weighted by time; None if it has no values.

    >>> mean([Measurement(1, 1, 8), Measurement(4, 3, 4), Measurement(5, 1, None)])
    5.0
    """
    seconds = covered_seconds(series)
    return integral(series) / seconds if seconds else None
