"""Holds back the commands that a user's code calls by itself: in a dry run, and while its file is only being loaded.

The command line imports this module before any user's file, so it must not load Nornir.
"""

from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar

from nornir_etcd.exceptions import InventoryError

_IS_WITHIN_DRY_RUN: ContextVar[bool] = ContextVar("is_within_dry_run", default=False)
_REFUSAL: ContextVar[str] = ContextVar("refusal", default="")


@contextmanager
def users_code(*, dry_run: bool) -> Iterator[None]:
    """Make a dry run cover the commands that a user's function calls by itself, even with another Nornir object."""
    with _IS_WITHIN_DRY_RUN.set(dry_run or _IS_WITHIN_DRY_RUN.get()):
        yield


def is_within_dry_run() -> bool:
    """Return whether a user's function has made this call during a dry run."""
    return _IS_WITHIN_DRY_RUN.get()


@contextmanager
def commands_refused(reason: str) -> Iterator[None]:
    """Make every command that this context calls raise `InventoryError(reason)`. Other threads are not affected."""
    with _REFUSAL.set(reason):
        yield


def begin_command() -> None:
    """Let a command begin. Each one calls this before it reaches a host or writes a file.

    Raises:
        InventoryError: commands are refused.
    """
    if reason := _REFUSAL.get():
        raise InventoryError(reason)
