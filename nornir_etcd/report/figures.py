"""Formats numbers for readers: bytes, seconds, days, times."""

from datetime import UTC, datetime

MINUTE = 60
HOUR = 3600
DAY = 86400


def size(count: float) -> str:
    """Return a number of bytes with a binary prefix and at least three digits: 20.0 KiB, 1.86 GiB."""
    for unit in ("B", "KiB", "MiB", "GiB"):
        if count < 1024 or unit == "GiB":  # noqa: PLR2004 - what the binary prefixes mean
            break
        count /= 1024
    places = 0 if unit == "B" else max(0, 3 - len(f"{count:.0f}"))
    return f"{count:.{places}f} {unit}"


def duration(seconds: float) -> str:
    """Return a duration in a suitable unit: 3.1 ms, 2.6 s, 4 min 12 s."""
    distance = abs(seconds)
    if distance >= HOUR:
        return f"{seconds / HOUR:.1f} h"
    if distance >= MINUTE:
        minutes, remainder = divmod(round(distance), MINUTE)
        return f"{'-' if seconds < 0 else ''}{minutes} min {remainder} s"
    if distance >= 1 or not distance:
        return f"{seconds:.1f} s"
    return f"{seconds * 1000:.{1 if distance < 0.1 else 0}f} ms"  # noqa: PLR2004 - three figures


def since(begun: datetime, now: datetime | None = None) -> str:
    """Return when something began, and how long before `now`: since 2026-12-24 03:02:11 UTC (12 min 5 s)."""
    seconds = epoch(now) - epoch(begun) if now else -1
    if seconds < 0:  # The host's clock may be ahead of the controller's.
        return f"since {moment(begun)}"
    return f"since {moment(begun)} ({plural(int(seconds // DAY), 'day') if seconds >= 2 * DAY else duration(seconds)})"


def plural(count: int, noun: str, nouns: str = "") -> str:
    """Return a number with a noun: 1 day, 2 days.

    Args:
        count: the number.
        noun: the singular.
        nouns: the plural, if it is not the singular with an s.
    """
    return f"{count} {noun if count == 1 else nouns or f'{noun}s'}"


def days(count: int) -> str:
    """Return a certificate's remaining days as text: "3 days", or "expired 3 days ago" for a negative count."""
    return plural(count, "day") if count >= 0 else f"expired {plural(-count, 'day')} ago"


def until(end: datetime, days_left: int) -> str:
    """Return the last day of a certificate, and the remaining days: 2027-03-02 (100 days)."""
    return f"{end:%Y-%m-%d} ({days(days_left)})"


def days_until(end: datetime, now: datetime) -> int:
    """Return the number of full days from `now` until `end`. It is negative if `end` is in the past."""
    return int((epoch(end) - epoch(now)) // DAY)


def epoch(when: datetime) -> float:
    """Return a time as seconds since 1970. Without a time zone, as in JSON from other tools, it counts as UTC."""
    return (when if when.tzinfo else when.replace(tzinfo=UTC)).timestamp()


def moment(when: datetime) -> str:
    """Return a time as text in its own time zone: 2026-12-24 03:02:11 UTC. A time without a zone counts as UTC."""
    zone = when.tzname() or "UTC"
    return f"{when.isoformat(sep=' ', timespec='seconds')[:19]} {zone}"
