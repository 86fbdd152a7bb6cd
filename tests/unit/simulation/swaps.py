"""Replaces functions for all their callers, however and whenever these have imported them.

`mock.patch` replaces one name in one module, so it misses a caller that has moved to another module, and a table that
holds the function. This replaces the function's code instead, so the function stays the same object.
"""

from contextlib import contextmanager
from copy import copy
from functools import lru_cache
from inspect import signature
from types import FunctionType

_REPLACEMENTS = {}


def _forward(*arguments, **keywords):
    # This code runs with the globals of the replaced function, so it can use no name of this module.
    return __import__("sys").modules["MODULE"]._REPLACEMENTS["KEY"](*arguments, **keywords)


def remembering(function):
    """Return a replacement for a pure function of hashable arguments, which computes each result only once."""
    cached = lru_cache(maxsize=1024)(FunctionType(function.__code__, function.__globals__, None, function.__defaults__))
    return lambda *arguments: copy(cached(*arguments))


@contextmanager
def swapped(function, replacement):
    """Let all calls of a function reach its replacement during the block. It must be no closure and no generator."""
    code = function.__code__
    key = str(id(function))
    names = {"MODULE": __name__, "KEY": key}
    constants = tuple(names.get(constant, constant) for constant in _forward.__code__.co_consts)
    attributes = dict(vars(function))
    outer = _REPLACEMENTS.get(key)
    _REPLACEMENTS[key] = replacement
    function.__signature__ = signature(function)
    function.__code__ = _forward.__code__.replace(co_consts=constants, co_name=code.co_name)
    try:
        yield
    finally:
        function.__code__ = code
        function.__dict__ = attributes
        _REPLACEMENTS[key] = outer
