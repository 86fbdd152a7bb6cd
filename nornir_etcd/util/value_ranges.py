"""Which numbers and times a saved file can have. Python reads others too, and fails when it calculates with them."""

from datetime import datetime, timezone

_MOST = 2**64
"""etcd counts with 64 bits."""


def impossible(value: object) -> str:
    """Return what a number or a time is that this program cannot have written; empty for any other value."""
    if isinstance(value, int | float) and not -_MOST <= value <= _MOST:
        return "a number out of range"
    if not isinstance(value, datetime):
        return ""
    if value.tzinfo is None:
        return "a time without a zone"
    try:
        value.astimezone(timezone.utc)
    except OverflowError:
        return "a time out of range"
    return ""
