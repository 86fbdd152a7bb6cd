"""Detects numbers and times in a saved file that Python would parse, but then fail to calculate with."""

from datetime import UTC, datetime

_MAX_MAGNITUDE = 2**64
"""The largest plausible number, because etcd counts with 64 bits."""


def range_problem(value: object) -> str:
    """Return why this program cannot have written a number or time, such as "a number out of range"; else empty."""
    if isinstance(value, int | float) and not -_MAX_MAGNITUDE <= value <= _MAX_MAGNITUDE:
        return "a number out of range"
    if not isinstance(value, datetime):
        return ""
    if value.tzinfo is None:
        return "a time without a zone"
    try:
        value.astimezone(UTC)
    except OverflowError:
        return "a time out of range"
    return ""
