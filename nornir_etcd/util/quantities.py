"""Parses numbers, sizes, durations and percentages. Each parser returns None for an invalid value.

Values come from YAML 1.2, from YAML 1.1 (Ansible), from templates and from the command line, so each parser takes
numbers and text. A comma is never accepted: 1,500 is a thousand times as much in one country as in another.
"""

import math
import re
from datetime import timedelta
from fractions import Fraction

MAX_CHARACTERS = 100
"""The maximum length of a value that is parsed."""

MILLISECOND = Fraction(1, 1000)
SECOND = Fraction(1)
MINUTE = 60 * SECOND
HOUR = 60 * MINUTE
DAY = 24 * HOUR

_DECIMAL = r"(?:[0-9]+(?:_[0-9]+)*(?:\.[0-9]*)?|\.[0-9]+)"
_NUMBER = rf"{_DECIMAL}(?:[eE]\+?[0-9]{{1,2}})?"
_PREFIXES = "kmgtp"
_SIZE = rf"(?i)({_NUMBER})\s*(?:([{_PREFIXES}])(i?))?(?:b|bytes?)?"
_TIME = rf"({_DECIMAL})\s*([^\W\d_]+)\s*"
_TIME_UNITS = {
    "ns": MILLISECOND / 10**6,
    **dict.fromkeys(("us", "\N{MICRO SIGN}s", "\N{GREEK SMALL LETTER MU}s"), MILLISECOND / 1000),
    **dict.fromkeys(("ms", "msec", "millisecond", "milliseconds"), MILLISECOND),
    **dict.fromkeys(("s", "sec", "secs", "second", "seconds"), SECOND),
    **dict.fromkeys(("m", "min", "mins", "minute", "minutes"), MINUTE),
    **dict.fromkeys(("h", "hr", "hrs", "hour", "hours"), HOUR),
    **dict.fromkeys(("d", "day", "days"), DAY),
    **dict.fromkeys(("w", "week", "weeks"), 7 * DAY),
    **dict.fromkeys(("y", "year", "years"), 365 * DAY),
}
"""The seconds in each unit of time: Go's units, Prometheus' additions (d, w, y), and their spelled-out names."""
_MONTH = "M"
"""The unit M is refused, because systemd reads it as a month and other programs as a minute."""


def parse_number(value: object) -> Fraction | None:
    """Parse a number without a unit, such as 10000, 10_000, 1e4, 0.5 or -1; return None if it is invalid."""
    text = _text(value)
    return Fraction(text.replace("_", "")) if re.fullmatch(f"-?{_NUMBER}", text) else None


def int_if_whole(number: Fraction | None) -> int | None:
    """Return a number as an int if it has no fractional part; otherwise None."""
    return int(number) if number is not None and number.denominator == 1 else None


def parse_bytes(value: object) -> int | None:
    """Parse a size such as 8Gi, 8 GiB, 1.5GB or a plain number into bytes; return None if it is invalid.

    As in Kubernetes, G is a power of 1000, Gi is a power of 1024, and a fraction of a byte is rounded up.
    """
    text = _text(value)
    size = re.fullmatch(_SIZE, text)
    if not size or not "".join(text.split()).isascii():  # The pattern ignores case, so the Kelvin sign would match k.
        return None
    digits, prefix, is_binary = size.groups()
    number = Fraction(digits.replace("_", ""))
    if not prefix:
        return int_if_whole(number)
    base = 1024 if is_binary else 1000
    factor: int = base ** (_PREFIXES.index(prefix.lower()) + 1)
    return math.ceil(number * factor)


def parse_seconds(value: object, unit: Fraction | None = None) -> Fraction | None:
    """Parse a duration such as 5s, 1.5h, 1h 30min or 30 days into seconds; return None if it is invalid.

    Args:
        value: the duration as text, as a number or as a timedelta.
        unit: the unit of a bare number, in seconds. If it is None, a bare number is invalid.
    """
    if isinstance(value, timedelta):
        return Fraction(value // timedelta(microseconds=1), 10**6)
    if (number := parse_number(value)) is not None:
        return None if unit is None else number * unit
    text = _text(value)
    if not re.fullmatch(f"(?:{_TIME})+", text):
        return None
    seconds = Fraction(0)
    for digits, name in re.findall(_TIME, text):
        if name == _MONTH or name.lower() not in _TIME_UNITS:
            return None
        seconds += Fraction(digits.replace("_", "")) * _TIME_UNITS[name.lower()]
    return seconds


def parse_percent(value: object) -> Fraction | None:
    """Parse a percentage, so that 80%, 80 % and 80 all give 80; return None if it is invalid."""
    return parse_number(_text(value).removesuffix("%"))


def length_remedy(value: object) -> str:
    """Return advice for an error message if a value is too long to be parsed; otherwise empty."""
    is_long_number = isinstance(value, int) and abs(value) >= 10**MAX_CHARACTERS
    is_long_text = isinstance(value, str) and len(value.strip()) > MAX_CHARACTERS
    return f"write it with at most {MAX_CHARACTERS} characters" if is_long_number or is_long_text else ""


def _text(value: object) -> str:
    """Return a number or a string as text without spaces around it; empty for anything else, or if it is too long."""
    if isinstance(value, bool) or not isinstance(value, (str, int, float)):
        return ""
    if isinstance(value, int) and abs(value) >= 10**MAX_CHARACTERS:  # Python refuses to convert very long integers
        return ""
    text = str(value).strip()
    return text if len(text) <= MAX_CHARACTERS else ""
