"""Parses the arguments of the runbooks, so that a program can pass the same text as on the command line."""

import re
from collections.abc import Iterable, Mapping

from nornir_etcd.exceptions import NornirEtcdError
from nornir_etcd.util.lists import split_items
from nornir_etcd.util.quantities import DAY, int_if_whole, length_remedy, parse_number, parse_seconds

_SWITCHES = {
    **dict.fromkeys(("true", "yes", "on", "1"), True),
    **dict.fromkeys(("false", "no", "off", "0", ""), False),
}


def _invalid(expected: str, remedy: str = "") -> NornirEtcdError:
    """Return the error of a parser. `read_arguments` adds the argument's name and its value."""
    return NornirEtcdError("", expected=expected, remedy=remedy)


def parse_switch(value: object) -> object:
    """Convert text such as "no" to a boolean. Python would treat any such text as true, and so as a confirmation."""
    if not isinstance(value, str):
        return value
    if (switch := _SWITCHES.get(value.strip().lower())) is None:
        raise _invalid("True or False")
    return switch


def parse_names(value: object) -> object:
    """Split text into host names. Other values, such as Nornir hosts, are passed on unchanged."""
    if isinstance(value, str):
        return split_items(value) or value
    if not isinstance(value, (list, tuple, set, frozenset)):
        return value
    return [name for item in value for name in (split_items(item) or [item] if isinstance(item, str) else [item])]


def parse_words(value: object) -> list[str]:
    """Split text, or each text of a list, at commas and spaces."""
    texts = list(value) if isinstance(value, Iterable) and not isinstance(value, str) else [value]
    if not all(isinstance(text, str) for text in texts):
        raise _invalid("text, or a list of texts")
    return [word for text in map(str, texts) for word in split_items(text) or [text]]


def parse_member_ids(value: object) -> list[str]:
    """Return member IDs in the format that `etcdctl member list` prints."""
    texts = [text.lower().removeprefix("0x") for text in parse_words(value) if text]
    if not all(re.fullmatch("[0-9a-f]{1,16}", text) for text in texts):
        raise _invalid("IDs of members, such as 8e9e05c52164694d", "`nornir-etcd members status` shows them")
    return [text.lstrip("0") for text in texts]


def parse_days(value: object) -> int:
    """Convert a number of days, or a duration such as "4w", to whole days."""
    seconds = parse_seconds(value, DAY)
    days = None if seconds is None else int_if_whole(seconds / DAY)
    if days is None or days < 0:
        raise _invalid("a whole number of days, such as 30, 30d or 4w", length_remedy(value))
    return days


def parse_count(value: object) -> object:
    """Convert a value to a whole number if possible. Any other value is passed on, and the engine refuses it."""
    number = int_if_whole(parse_number(value))
    return value if number is None else number


def lower_case(value: object) -> object:
    """Return text in lower case. Any other value is passed on, and the engine refuses it."""
    return value.lower() if isinstance(value, str) else value


def check_overrides(value: object) -> object:
    """Return the variables that override the inventory, which must be a mapping."""
    if value and not isinstance(value, Mapping):
        raise _invalid("a mapping of variables to their values")
    return value
