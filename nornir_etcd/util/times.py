"""Parses and formats timestamps."""

import re
from contextlib import suppress
from datetime import UTC, datetime

YEARS = range(1970, 3000)
"""The years that are accepted. Calculations with other years could leave the range of `datetime`."""
_TIME = re.compile(
    r"(?P<day>\d{4}-\d\d-\d\d)[T ](?P<minute>\d\d:\d\d)(?::(?P<second>\d\d)(?:[.,](?P<fraction>\d+))?)?"
    r" ?(?:Z|UTC|(?P<zone_hours>[+-]\d\d):?(?P<zone_minutes>\d\d)?)?",
    re.IGNORECASE,
)


def parse_timestamp(text: str) -> datetime | None:
    """Parse a time such as 2027-01-02T09:30:00Z; return None if it is invalid. The default time zone is UTC."""
    if match := _TIME.fullmatch(text.strip()):
        seconds = f"{match['second'] or '00'}.{match['fraction'] or '0'}"
        zone = f"{match['zone_hours'] or '+00'}:{match['zone_minutes'] or '00'}"
        with suppress(ValueError):
            time = datetime.fromisoformat(f"{match['day']}T{match['minute']}:{seconds}{zone}")
            if time.year in YEARS:
                return time.astimezone(UTC)
    return None


def format_exact_time(time: datetime) -> str:
    """Format a time as ISO 8601 in UTC, from which `parse_timestamp` returns exactly the same time."""
    return time.astimezone(UTC).isoformat().replace("+00:00", "Z")
