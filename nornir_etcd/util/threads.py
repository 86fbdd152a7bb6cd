"""Carries the context variables of a call into other threads. Python starts each thread without them."""

from collections.abc import Callable
from concurrent.futures import Future, ThreadPoolExecutor
from contextvars import copy_context
from functools import wraps
from typing import ParamSpec, TypeVar

_Arguments = ParamSpec("_Arguments")
_Value = TypeVar("_Value")


def in_this_context(function: Callable[_Arguments, _Value]) -> Callable[_Arguments, _Value]:
    """Return a function that runs with the present context variables, in whichever threads it is called."""
    context = copy_context()

    @wraps(function)
    def call(*arguments: _Arguments.args, **keywords: _Arguments.kwargs) -> _Value:
        return context.copy().run(function, *arguments, **keywords)  # only one thread can be in a context at a time

    return call


class ThreadPool(ThreadPoolExecutor):
    """Threads that run each function with the context variables of the code that has submitted it."""

    def submit(
        self, function: Callable[_Arguments, _Value], /, *arguments: _Arguments.args, **keywords: _Arguments.kwargs
    ) -> Future[_Value]:
        """Start a function. `map` calls this too."""
        return super().submit(in_this_context(function), *arguments, **keywords)
