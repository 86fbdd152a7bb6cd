"""Parses the arguments of the runbooks, so that a program can pass the same text as on the command line."""

import re
from collections.abc import Callable, Iterable, Mapping
from typing import Any

from nornir_etcd.exceptions import InventoryError, argument
from nornir_etcd.settings.problems import InvalidValue, short_repr
from nornir_etcd.util.lists import split_items
from nornir_etcd.util.quantities import DAY, int_if_whole, length_remedy, parse_number, parse_seconds

_SWITCHES = {
    **dict.fromkeys(("true", "yes", "on", "1"), True),
    **dict.fromkeys(("false", "no", "off", "0", ""), False),
}


def _parse_switch(value: object) -> object:
    """Convert text such as "no" to a boolean. Python would treat any such text as true, and so as a confirmation."""
    if not isinstance(value, str):
        return value
    if (switch := _SWITCHES.get(value.strip().lower())) is None:
        raise InvalidValue("True or False")
    return switch


def _parse_names(value: object) -> object:
    """Split text into host names. Other values, such as Nornir hosts, are passed on unchanged."""
    if isinstance(value, str):
        return split_items(value) or value
    if not isinstance(value, (list, tuple, set, frozenset)):
        return value
    return [name for item in value for name in (split_items(item) or [item] if isinstance(item, str) else [item])]


def _parse_words(value: object) -> list[str]:
    texts = list(value) if isinstance(value, Iterable) and not isinstance(value, str) else [value]
    if not all(isinstance(text, str) for text in texts):
        raise InvalidValue("text, or a list of texts")
    return [word for text in map(str, texts) for word in split_items(text) or [text]]


def _parse_member_ids(value: object) -> list[str]:
    """Return member IDs in the format that `etcdctl member list` prints."""
    texts = [text.lower().removeprefix("0x") for text in _parse_words(value) if text]
    if not all(re.fullmatch("[0-9a-f]{1,16}", text) for text in texts):
        raise InvalidValue("IDs of members, such as 8e9e05c52164694d", "`nornir-etcd members status` shows them")
    return [text.lstrip("0") for text in texts]


def _parse_days(value: object) -> int:
    seconds = parse_seconds(value, DAY)
    days = None if seconds is None else int_if_whole(seconds / DAY)
    if days is None or days < 0:
        raise InvalidValue("a whole number of days, such as 30, 30d or 4w", length_remedy(value))
    return days


def _parse_count(value: object) -> object:
    """Convert a value to a whole number if possible. Any other value is passed on, and the engine refuses it."""
    number = int_if_whole(parse_number(value))
    return value if number is None else number


def _check_overrides(value: object) -> object:
    if value and not isinstance(value, Mapping):
        raise InvalidValue("a mapping of variables to their values")
    return value


_READERS: dict[str, Callable[[object], object]] = {
    **dict.fromkeys(("hosts", "lost"), _parse_names),
    **dict.fromkeys(("check", "skip", "without"), _parse_words),
    **dict.fromkeys(("canary", "batch", "max_failures"), _parse_count),
    "min_severity": lambda value: value.lower() if isinstance(value, str) else value,
    "overrides": _check_overrides,
    "remove_joining": _parse_member_ids,
    "within": _parse_days,
}


def read_arguments(arguments: Mapping[str, Any], switches: Iterable[str] = ()) -> dict[str, Any]:
    """Return the arguments of a runbook with their text parsed into lists, numbers and booleans.

    Args:
        arguments: the values, by argument name.
        switches: the names of the boolean arguments.

    Raises:
        InventoryError: with every argument that cannot be read.
    """
    readers = _READERS | dict.fromkeys(switches, _parse_switch)
    values = dict(arguments)
    problems = []
    for name, value in arguments.items():
        if name in readers and value is not None:
            try:
                values[name] = readers[name](value)
            except InvalidValue as error:
                # The values of overrides may be secret.
                shown = type(value).__name__ if name == "overrides" else short_repr(value)
                problems.append(f"{argument(name)}: {error.message_for(shown)}")
    if problems:
        raise InventoryError(*problems)
    return values
