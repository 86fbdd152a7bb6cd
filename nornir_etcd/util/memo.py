"""Lets the threads of one observation share what they read from the controller's files.

Each of its connections needs the same files. Each system call for them makes the threads of all hosts take turns.
"""

import threading
from collections.abc import Callable, Hashable, Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from functools import wraps
from typing import Any, ParamSpec, TypeVar

_Arguments = ParamSpec("_Arguments")
_Value = TypeVar("_Value")


class _Memo:
    """Results by function and arguments."""

    def __init__(self) -> None:
        self.lock = threading.RLock()  # otherwise all threads would miss at the same time
        self.results: dict[Hashable, Any] = {}


_MEMO: ContextVar[_Memo | None] = ContextVar("memo", default=None)


@contextmanager
def remembering() -> Iterator[None]:
    """In this block, call each `remembered` function only once with the same arguments."""
    token = _MEMO.set(_Memo())
    try:
        yield
    finally:
        _MEMO.reset(token)


def remembered(function: Callable[_Arguments, _Value]) -> Callable[_Arguments, _Value]:
    """Keep a function's results within `remembering`, but not its errors. Its arguments must be hashable."""

    @wraps(function)
    def call(*arguments: _Arguments.args, **keywords: _Arguments.kwargs) -> _Value:
        memo = _MEMO.get()
        if memo is None:
            return function(*arguments, **keywords)
        key = (function, arguments, tuple(keywords.items()))
        with memo.lock:
            if key not in memo.results:
                memo.results[key] = function(*arguments, **keywords)
            result: _Value = memo.results[key]
        return result

    return call
