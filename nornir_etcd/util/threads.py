"""Carries the context variables of a call into other threads. Python starts each thread without them."""

from collections.abc import Callable
from concurrent.futures import Future, ThreadPoolExecutor
from contextvars import copy_context
from functools import wraps


def in_this_context[**Arguments, Value](function: Callable[Arguments, Value]) -> Callable[Arguments, Value]:
    """Wrap a function so that it runs with a copy of the current context variables, in any thread."""
    context = copy_context()

    @wraps(function)
    def call(*arguments: Arguments.args, **keywords: Arguments.kwargs) -> Value:
        return context.copy().run(function, *arguments, **keywords)  # Only one thread can be in a context at a time.

    return call


class ThreadPool(ThreadPoolExecutor):
    """A thread pool that runs each function with the context variables of the code that submitted it."""

    def submit[Value, **Arguments](
        self, function: Callable[Arguments, Value], /, *arguments: Arguments.args, **keywords: Arguments.kwargs
    ) -> Future[Value]:
        """Schedule a function with the caller's context variables. `map` calls this method too."""
        return super().submit(in_this_context(function), *arguments, **keywords)
