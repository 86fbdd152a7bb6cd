"""Waivers: known findings that the inventory marks as accepted."""

import re
from collections.abc import Mapping
from contextlib import suppress
from datetime import date, datetime
from typing import NamedTuple

from nornir_etcd.settings.problems import Unwanted, shortened
from nornir_etcd.settings.values import list_items

EVERY = "*"
EXPECTED = "a list of waivers, each a mapping of code, subject, reason and until"

_PATTERN = r"[A-Za-z0-9_.*?\[\]!-]{1,100}"
_DATE = r"[0-9]{4}-[0-9]{2}-[0-9]{2}"
_MAX_TEXT = 1000


class WaiverRule(NamedTuple):
    """Which findings are waived, and why.

    Attributes:
        code: the findings' code; also the beginning of codes (`cert`), or a pattern (`cert.*`).
        subject: the findings' member or cluster; `*` for all.
        reason: why they are accepted.
        until: the last day on which the waiver applies (UTC); None if it has no end.
    """

    code: str
    subject: str
    reason: str
    until: date | None


def waivers(value: object) -> tuple[WaiverRule, ...]:
    """Return a host's waivers, from mappings or from their text in YAML or JSON."""
    return tuple(_waiver(item) for item in list_items(value, EXPECTED, start="[{]"))


def _waiver(item: object) -> WaiverRule:
    if not isinstance(item, Mapping):
        raise Unwanted(f"{EXPECTED} (not {shortened(item)})")
    if unknown := [key for key in item if key not in WaiverRule._fields]:
        raise Unwanted(f"{EXPECTED} (not {', '.join(map(shortened, unknown))})")
    code = _line(item, "code", "code: a finding's code or a pattern of it, such as cert.expiring or cert.*")
    if not re.fullmatch(_PATTERN, code):
        raise Unwanted(f"code: a finding's code or a pattern of it (not {shortened(code)})")
    subject = _line({"subject": EVERY, **item}, "subject", "subject: a member's or the cluster's name, or '*'")
    reason = _line(item, "reason", "reason: why it is accepted")
    return WaiverRule(code, subject, reason, _date(item.get("until")))


def _line(item: Mapping[object, object], key: str, expected: str) -> str:
    """Return a value that must be text on one line."""
    text = item.get(key)
    if not isinstance(text, str) or not text.strip() or not text.isprintable() or len(text) > _MAX_TEXT:
        raise Unwanted(f"{expected} (not {shortened(text) if key in item else f'none in {shortened(dict(item))}'})")
    return text.strip()


def _date(value: object) -> date | None:
    """Return a date. YAML has already parsed it if it has no quotes."""
    if value is None or (isinstance(value, date) and not isinstance(value, datetime)):
        return value
    with suppress(ValueError):  # for example 30 February
        if isinstance(value, str) and re.fullmatch(_DATE, value):
            return date.fromisoformat(value)
    raise Unwanted(f"until: a date such as 2027-01-31 (not {shortened(value)})")
