"""Carries the context variables of a call into other threads. Python starts each thread without them."""

from collections.abc import Callable
from concurrent.futures import Future, ThreadPoolExecutor
from contextvars import copy_context
from functools import wraps
from typing import ParamSpec, TypeVar

_Arguments = ParamSpec("_Arguments")
_Value = TypeVar("_Value")


def in_this_context(function: Callable[_Arguments, _Value]) -> Callable[_Arguments, _Value]:
    """Wrap a function so that it runs with a copy of the current context variables, in any thread."""
    context = copy_context()

    @wraps(function)
    def call(*arguments: _Arguments.args, **keywords: _Arguments.kwargs) -> _Value:
        return context.copy().run(function, *arguments, **keywords)  # Only one thread can be in a context at a time.

    return call


class ThreadPool(ThreadPoolExecutor):
    """A thread pool that runs each function with the context variables of the code that submitted it."""

    def submit(
        self, function: Callable[_Arguments, _Value], /, *arguments: _Arguments.args, **keywords: _Arguments.kwargs
    ) -> Future[_Value]:
        """Schedule a function with the caller's context variables. `map` calls this method too."""
        return super().submit(in_this_context(function), *arguments, **keywords)
