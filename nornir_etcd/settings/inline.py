"""Reads a list or a mapping from text, which is all that --set and templates provide."""

import json
from contextlib import suppress
from functools import lru_cache

from nornir_etcd.settings.problems import Unwanted

MAX_LENGTH = 65536
"""Characters of YAML. This many take about a second."""
MAX_DEPTH = 8


def parsed(value: object, expected: str) -> object:
    """Return the content of a text in JSON, or in YAML as the inventory has it. Other values stay unchanged."""
    if not isinstance(value, str):
        return value
    with suppress(ValueError, RecursionError):
        return json.loads(value)
    return _yaml(value, f"{expected}, as YAML or JSON")


@lru_cache(maxsize=64)  # --set is read for each host
def _yaml(text: str, expected: str) -> object:
    from ruamel.yaml import YAML, events  # noqa: PLC0415 - most runs have no such value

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
