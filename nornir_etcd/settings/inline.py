"""Parses a list or a mapping from a string, because --set and Jinja templates only produce strings."""

import json
from contextlib import suppress
from functools import lru_cache

from nornir_etcd.settings.problems import Unwanted

MAX_LENGTH = 65536
"""The maximum length of a YAML value. Parsing this many characters takes about a second."""
MAX_DEPTH = 8


def parsed(value: object, expected: str) -> object:
    """Parse a string as JSON, or else as YAML like the inventory. Return a value of any other type unchanged."""
    if not isinstance(value, str):
        return value
    with suppress(ValueError, RecursionError):
        return json.loads(value)
    return _parse_yaml(value, f"{expected}, as YAML or JSON")


@lru_cache(maxsize=64)  # The same value of --set is parsed for every host.
def _parse_yaml(text: str, expected: str) -> object:
    from ruamel.yaml import YAML, events  # noqa: PLC0415 - ruamel.yaml is slow to import

    if len(text) > MAX_LENGTH:
        raise Unwanted(f"{expected} of at most {MAX_LENGTH} characters")
    try:
        depth = 0
        for event in YAML(typ="safe", pure=True).parse(text):
            depth += isinstance(event, events.CollectionStartEvent) - isinstance(event, events.CollectionEndEvent)
            if depth > MAX_DEPTH or isinstance(event, events.AliasEvent):  # nested aliases can fill the memory
                break
        else:
            return YAML(typ="safe", pure=True).load(text)
    except Exception as error:  # noqa: BLE001 - a value that does not fit its tag raises anything
        mark = getattr(error, "problem_mark", None)
        raise Unwanted(expected, f"correct it near character {mark.index + 1}" if mark else "") from None
    raise Unwanted(f"{expected} without aliases, nested at most {MAX_DEPTH} deep")
