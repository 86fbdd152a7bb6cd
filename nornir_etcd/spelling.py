"""Lets messages name an argument as the caller wrote it: `accept_downtime=True` or `--accept-downtime`."""

from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from contextvars import ContextVar
from types import MappingProxyType

_OPTIONS: ContextVar[Mapping[str, str]] = ContextVar("options", default=MappingProxyType({}))


@contextmanager
def use_option_names(options: Mapping[str, str]) -> Iterator[None]:
    """Make messages in the `with` block name command-line options instead of Python arguments.

    Args:
        options: the option for each argument's name. These are added to the options of an enclosing block.
    """
    token = _OPTIONS.set({**_OPTIONS.get(), **options})
    try:
        yield
    finally:
        _OPTIONS.reset(token)


def current_options() -> Mapping[str, str]:
    """Return the command-line option for each argument's name; empty if the runbook was called from Python."""
    return _OPTIONS.get()
