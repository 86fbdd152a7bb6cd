"""Describes a user's task or value as a text for a plan's digest. The text is the same in every copy of a workspace."""

import re
import sysconfig
from collections.abc import Iterator, Mapping
from dataclasses import fields, is_dataclass
from functools import partial
from inspect import getclosurevars
from pathlib import Path, PurePath
from types import CodeType, FunctionType, MethodType

_INSTALLED = (str(Path(__file__).parents[1]), *(sysconfig.get_path(name) for name in ("stdlib", "purelib", "platlib")))
"""The folders of code that is not the user's. Colleagues may have other versions of it."""


def fingerprint(value: object, workspace: Path) -> str:
    """Return a text that differs if the value does. It may have secrets, so only its slow digest may be stored.

    For a user's function, it covers the code without comments, and the strings, paths and functions that it uses.
    """
    text = _describe(value, ())
    return text.replace(str(workspace), ".") if workspace.name else text


def _describe(value: object, outer: tuple[int, ...]) -> str:
    if id(value) in outer:  # The value contains itself.
        return "..."
    describe = partial(_describe, outer=(*outer, id(value)))
    match value:
        case str() | bytes():
            return repr(value)
        case Mapping():
            parts = sorted(f"{describe(key)}: {describe(item)}" for key, item in value.items())
        case set() | frozenset():
            parts = sorted(map(describe, value))
        case _ if contents := list(_contents(value)):
            parts = list(map(describe, contents))
        case _:
            return re.sub(" at 0x[0-9a-f]+", "", repr(value))
    return f"{type(value).__name__}({', '.join(parts)})"


def _contents(value: object) -> Iterator[object]:
    """Yield the values that make up a sequence, a record or a function."""
    match value:
        case list() | tuple():
            yield from value
        case partial():
            yield from (value.func, value.args, value.keywords)
        case MethodType():
            yield from (value.__func__, value.__self__)
        case FunctionType() if not value.__code__.co_filename.startswith(_INSTALLED):
            # Lists and numbers around a function are often what the runbook has counted or collected so far.
            used = getclosurevars(value)
            named = {**used.globals, **used.nonlocals}.items()
            yield {name: item for name, item in named if isinstance(item, str | bytes | PurePath | FunctionType)}
            yield from (value.__code__, value.__defaults__, value.__kwdefaults__)
        case CodeType():
            yield from (value.co_code, value.co_consts, value.co_names)
        case _ if is_dataclass(value) and not isinstance(value, type):
            yield {field.name: getattr(value, field.name) for field in fields(value)}
