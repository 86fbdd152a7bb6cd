"""Waivers: known findings that the inventory marks as accepted."""

import re
from collections.abc import Mapping
from contextlib import suppress
from datetime import date, datetime
from typing import NamedTuple

from nornir_etcd.settings.problems import InvalidValue, short_repr, shown_value
from nornir_etcd.settings.values import list_items

ALL_SUBJECTS = "*"
EXPECTED = "a list of waivers, each a mapping of code, subject, reason and until"

_PATTERN = r"[A-Za-z0-9_.*?\[\]!-]{1,100}"
_DATE = r"[0-9]{4}-[0-9]{2}-[0-9]{2}"
_MAX_TEXT_LENGTH = 1000


class WaiverRule(NamedTuple):
    """An entry of etcd_waivers, which selects findings that the user accepts and gives the reason.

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


def parse_waivers(value: object) -> tuple[WaiverRule, ...]:
    """Parse etcd_waivers, which is a list of mappings or its text in YAML or JSON."""
    return tuple(_parse_waiver(item) for item in list_items(value, EXPECTED, start="[{]"))


def _parse_waiver(item: object) -> WaiverRule:
    if not isinstance(item, Mapping):
        raise InvalidValue(f"{EXPECTED} (not {short_repr(item)})")
    if unknown := [key for key in item if key not in WaiverRule._fields]:
        raise InvalidValue(f"{EXPECTED} (not {', '.join(map(short_repr, unknown))})")
    code = _text_field(item, "code", "code: a finding's code or a pattern of it, such as cert.expiring or cert.*")
    if not re.fullmatch(_PATTERN, code):
        raise InvalidValue(f"code: a finding's code or a pattern of it (not {short_repr(code)})")
    subject = _text_field(
        {"subject": ALL_SUBJECTS, **item}, "subject", "subject: a member's or the cluster's name, or '*'"
    )
    if isinstance(prose := item.get("reason"), str):
        item = {**item, "reason": re.sub(r"\s*\n\s*", " ", prose)}  # Reports show the reason on one line.
    reason = _text_field(item, "reason", "reason: why it is accepted")
    return WaiverRule(code, subject, reason, _parse_date(item.get("until")))


def _text_field(item: Mapping[object, object], key: str, expected: str) -> str:
    """Return a waiver's field, which must be one non-empty line of text."""
    text = item.get(key)
    if isinstance(text, str):
        text = text.rstrip("\n")  # The waivers may be one text of YAML, in which a field has the style `>` or `|`.
    if not isinstance(text, str) or not text.strip() or not text.isprintable() or len(text) > _MAX_TEXT_LENGTH:
        raise InvalidValue(
            f"{expected} (not {shown_value(text) if key in item else f'none in {short_repr(dict(item))}'})"
        )
    return text.strip()


def _parse_date(value: object) -> date | None:
    """Parse a waiver's field `until`. YAML has already made it a date if it was written without quotes."""
    if value is None or (isinstance(value, date) and not isinstance(value, datetime)):
        return value
    with suppress(ValueError):  # for example 30 February
        if isinstance(value, str) and re.fullmatch(_DATE, value):
            return date.fromisoformat(value)
    raise InvalidValue(f"until: a date such as 2027-01-31 (not {short_repr(value)})")
