"""Finds what a program meets when it uses a function or class of this package: arguments, attributes and types."""

from __future__ import annotations

import ast
import inspect
import re
import sys
from functools import cache, cached_property
from importlib import import_module
from itertools import chain
from typing import TYPE_CHECKING, Any, ForwardRef, Literal, get_args, get_origin

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator


def is_ours(thing: Any) -> bool:
    """Return whether this package defines a function or class."""
    return str(getattr(thing, "__module__", "")).startswith("nornir_etcd")


def fields(kind: Any) -> list[str]:
    """Return the fields of a model or dataclass."""
    return list(getattr(kind, "model_fields", getattr(kind, "__dataclass_fields__", ())))


def attributes(kind: type) -> list[str]:
    """Return the public attributes that this package gives a class and its objects."""
    bases = [base for base in kind.__mro__ if is_ours(base)]
    names = chain(fields(kind), *map(vars, bases), *map(_set_by_init, bases))
    return sorted({name for name in names if not name.startswith(("_", "model_"))})


def _set_by_init(kind: type) -> list[str]:
    if "__init__" not in vars(kind) or fields(kind):
        return []
    nodes = ast.walk(ast.parse(inspect.getsource(kind)))
    stored = [node for node in nodes if isinstance(node, ast.Attribute) and isinstance(node.ctx, ast.Store)]
    return [node.attr for node in stored if ast.unparse(node.value) == "self"]


def methods(kind: type) -> dict[str, Any]:
    """Return the public methods that this package gives a class, by name."""
    members = {name: inspect.getattr_static(kind, name, None) for name in attributes(kind)}
    return {name: member for name, member in members.items() if inspect.isfunction(member)}


def arguments(function: Any) -> list[str]:
    """Return the ways to call a function: `name=` for a keyword, and `1: name` for a position."""
    parameters = [
        parameter for parameter in inspect.signature(function).parameters.values() if parameter.name != "self"
    ]
    ways = []
    for position, parameter in enumerate(parameters, 1):
        if parameter.kind in {parameter.POSITIONAL_OR_KEYWORD, parameter.KEYWORD_ONLY}:
            ways.append(f"{parameter.name}=")
        if parameter.kind is parameter.POSITIONAL_OR_KEYWORD:
            ways.append(f"{position}: {parameter.name}")
    return sorted(ways)


def types_in_signature(function: Any) -> Iterator[type]:
    """Yield the classes of this package that a function takes or returns."""
    function = inspect.unwrap(function)
    yield from _classes(inspect.get_annotations(function).values(), function.__module__)


def types_of_attribute(kind: type, name: str) -> Iterator[type]:
    """Yield the classes of this package that a field or property holds, or that a method takes or returns."""
    member = inspect.getattr_static(kind, name, None)
    if isinstance(member, property):
        member = member.fget
    elif isinstance(member, cached_property):
        member = member.func
    if inspect.isfunction(member):
        yield from types_in_signature(member)
    for base in filter(is_ours, kind.__mro__):
        yield from _classes([inspect.get_annotations(base).get(name)], base.__module__)


def _classes(annotations: Iterable[Any], module: str) -> Iterator[type]:
    for annotation in annotations:
        if isinstance(annotation, ForwardRef):
            yield from _classes([annotation.__forward_arg__], module)
        elif isinstance(annotation, str):
            named = [_names_in(module).get(name) for name in re.findall(r"\w+", annotation)]
            yield from _classes([thing for thing in named if not isinstance(thing, str)], module)
        elif isinstance(annotation, list):  # the arguments of a Callable
            yield from _classes(annotation, module)
        elif get_origin(annotation) not in {None, Literal}:
            yield from _classes(get_args(annotation), module)
        elif inspect.isclass(annotation) and is_ours(annotation):
            yield annotation


@cache
def _names_in(module: str) -> dict[str, Any]:
    """Return the names of a module, with those that it imports only for a type checker."""
    names = dict(vars(sys.modules[module]))
    for node in ast.walk(ast.parse(inspect.getsource(sys.modules[module]))):
        if isinstance(node, ast.ImportFrom) and str(node.module).startswith("nornir_etcd"):
            source = import_module(str(node.module))
            names |= {alias.asname or alias.name: getattr(source, alias.name, None) for alias in node.names}
    return names
