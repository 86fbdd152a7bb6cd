"""What messages call the arguments of a runbook: `accept_downtime=True` in Python, `--accept-downtime` in a command."""

from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from contextvars import ContextVar
from types import MappingProxyType

_OPTIONS: ContextVar[Mapping[str, str]] = ContextVar("options", default=MappingProxyType({}))


@contextmanager
def spelled_as_options(options: Mapping[str, str]) -> Iterator[None]:
    """Let the messages of this block name options, in addition to those of an outer block.

    Args:
        options: the option for each argument, by the argument's name.
    """
    token = _OPTIONS.set({**_OPTIONS.get(), **options})
    try:
        yield
    finally:
        _OPTIONS.reset(token)


def current_options() -> Mapping[str, str]:
    """Return the option for each argument in this call; empty if a Python program has called the runbook."""
    return _OPTIONS.get()
