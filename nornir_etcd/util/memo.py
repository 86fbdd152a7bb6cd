"""A short-lived cache, with which the threads of one observation share what they read from the controller's files.

Every connection needs the same files, and each system call for them makes the threads of all hosts take turns.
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
    """The cached results of one `memo_scope` block, by function and arguments."""

    def __init__(self) -> None:
        self.lock = threading.RLock()  # Without the lock, all threads would miss the cache at the same time.
        self.results: dict[Hashable, Any] = {}


_MEMO: ContextVar[_Memo | None] = ContextVar("memo", default=None)


@contextmanager
def remembering() -> Iterator[None]:
    """Cache the results of all `memoize_in_scope` functions until the `with` block ends."""
    token = _MEMO.set(_Memo())
    try:
        yield
    finally:
        _MEMO.reset(token)


def remembered(function: Callable[_Arguments, _Value]) -> Callable[_Arguments, _Value]:
    """Decorate a function to cache its results, but not its errors, inside a `memo_scope` block.

    Outside such a block, nothing is cached. The function's arguments must be hashable.
    """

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
