"""Reads and writes a point in time."""

import re
from contextlib import suppress
from datetime import datetime, timezone

YEARS = range(1970, 3000)
"""The years that are accepted. Calculations with others could leave the range of `datetime`."""
_TIME = re.compile(
    r"(?P<day>\d{4}-\d\d-\d\d)[T ](?P<minute>\d\d:\d\d)(?::(?P<second>\d\d)(?:[.,](?P<fraction>\d+))?)?"
    r" ?(?:Z|UTC|(?P<zone_hours>[+-]\d\d):?(?P<zone_minutes>\d\d)?)?",
    re.IGNORECASE,
)


def time_in(text: str) -> datetime | None:
    """Return the time in a text such as 2027-01-02T09:30:00Z; None if it has none. Without a zone, it is in UTC."""
    if match := _TIME.fullmatch(text.strip()):
        # Python 3.10 only reads the form that it writes itself.
        seconds = f"{match['second'] or '00'}.{match['fraction'] or '':0<6.6}"
        zone = f"{match['zone_hours'] or '+00'}:{match['zone_minutes'] or '00'}"
        with suppress(ValueError):
            time = datetime.fromisoformat(f"{match['day']}T{match['minute']}:{seconds}{zone}")
            if time.year in YEARS:
                return time.astimezone(timezone.utc)
    return None


def exact_time(time: datetime) -> str:
    """Return a time as one word, from which `time_in` returns the same time."""
    return time.astimezone(timezone.utc).isoformat().replace("+00:00", "Z")
