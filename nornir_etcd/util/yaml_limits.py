"""Refuses YAML that would exhaust the stack or the memory, before it is loaded."""

from collections.abc import Iterable
from contextlib import suppress
from dataclasses import dataclass
from typing import Any

import yaml

from nornir_etcd.exceptions import InventoryError
from nornir_etcd.util.yaml_text import LOADER

MAX_DEPTH = 100
"""The maximum nesting of lists and mappings. ruamel.yaml needs about four of Python's 1,000 frames a level."""
MAX_VALUES = 2_000_000
MAX_CHARACTERS = 200_000_000
"""The maximum size of a document with its aliases expanded, which is also how `MAX_VALUES` counts.

Ten lines of aliases can expand to a billion values.
"""
ERRORS_WITHOUT_POSITION = (ArithmeticError, AssertionError, AttributeError, LookupError, TypeError, ValueError)
"""The built-in errors, without a position, that ruamel.yaml raises for some invalid documents."""


def check_limits(text: str, source: object) -> None:
    """Check a YAML document's size and depth without building it. Syntax errors are left to the loader.

    Raises:
        InventoryError: the document exceeds a limit. The message names the line and the limit.
    """
    try:
        _check_events(yaml.parse(text, LOADER), source)
    except yaml.YAMLError:  # libyaml is many times as fast, but only knows YAML 1.1
        from ruamel.yaml import YAML  # noqa: PLC0415 - ruamel.yaml is slow to import
        from ruamel.yaml.error import YAMLError  # noqa: PLC0415

        with suppress(YAMLError, *ERRORS_WITHOUT_POSITION):
            _check_events(YAML(typ="safe", pure=True).parse(text), source)


@dataclass
class _Size:
    """The size of a YAML value, including all values nested in it."""

    values: int = 1
    characters: int = 0
    depth: int = 0
    is_complete: bool = True


def _check_events(events: Iterable[Any], source: object) -> None:
    """Add up a document's size from PyYAML's or ruamel.yaml's parser events, and raise if it exceeds a limit."""
    total = _Size(values=0)
    unfinished = [_Size()]
    anchors: dict[str | None, _Size] = {}
    for event in events:
        name = type(event).__name__
        if name in {"MappingStartEvent", "SequenceStartEvent"}:
            size = anchors[event.anchor] = _Size(depth=1, is_complete=False)
        elif name == "ScalarEvent":
            size = anchors[event.anchor] = _Size(characters=len(event.value))
        elif name == "AliasEvent":
            size = anchors.get(event.anchor, _Size())
        elif name in {"MappingEndEvent", "SequenceEndEvent"}:
            size = unfinished.pop()
            size.is_complete = True
            _add(size, unfinished[-1])
            continue
        else:
            continue
        _add(size, total)
        is_loop = name == "AliasEvent" and not size.is_complete
        if problem := _exceeded_limit(total, len(unfinished) - 1 + size.depth, is_loop=is_loop):
            raise InventoryError(f"{source}: line {event.start_mark.line + 1}: {problem}")
        if size.is_complete:
            _add(size, unfinished[-1])
        else:
            unfinished.append(size)


def _add(part: _Size, whole: _Size) -> None:
    whole.values += part.values
    whole.characters += part.characters
    whole.depth = max(whole.depth, part.depth + 1)


def _exceeded_limit(total: _Size, depth: int, *, is_loop: bool) -> str:
    """Return a message for the limit that a document exceeds; empty if it is within all limits."""
    if is_loop:
        return "an alias refers to a value that contains it; remove the alias"
    if depth > MAX_DEPTH:
        return f"more than {MAX_DEPTH} levels of nesting"
    if total.values > MAX_VALUES:
        return f"more than {MAX_VALUES:,} values once aliases are expanded"
    if total.characters > MAX_CHARACTERS:
        return f"more than {MAX_CHARACTERS:,} characters once aliases are expanded"
    return ""
