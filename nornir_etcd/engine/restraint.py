"""Holds back the commands that a user's code calls by itself: in a dry run, and while its file is only being loaded.

Each restraint has two ranges. A context variable covers one call, which may share its process with other runs. The
options of a script cover the whole process, because the threads that a script starts inherit no context variables.

The command line imports this module before any user's file, so it must not load Nornir.
"""

import os
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from contextvars import ContextVar

from nornir_etcd.exceptions import InventoryError

DRY_RUN_OPTION = "--dry-run"
_DRY_RUN_VARIABLE = "_NORNIR_ETCD_DRY_RUN"
"""Marks a process as a dry run. It is in the environment, because a spawned worker runs the script's top level too."""
_IS_WITHIN_DRY_RUN: ContextVar[bool] = ContextVar("is_within_dry_run", default=False)
_IS_WITHIN_RUNBOOK: ContextVar[bool] = ContextVar("is_within_runbook", default=False)
_REFUSAL: ContextVar[str] = ContextVar("refusal", default="")


class MainScript:
    """What the file that this process runs may do, and what it has done.

    Attributes:
        refusal: why all threads are refused until `script` has read the options; empty if they are not.
        refused: the error of the last call that was refused for this reason.
        has_begun_command: whether the file has called a command or a runbook.
        has_called_script: whether it has called `script`.
    """

    refusal = ""
    refused: InventoryError | None = None
    has_begun_command = False
    has_called_script = False

    def allow_commands(self) -> None:
        """End the refusal, because the options have been read.

        Raises:
            InventoryError: a call was refused, and the file has continued without it.
        """
        if self.refused:
            raise self.refused
        self.refusal = ""


MAIN_SCRIPT = MainScript()


def hold_dry_run(arguments: Sequence[str]) -> None:
    """If the arguments of this process ask for a dry run, make it cover all threads and child processes for good."""
    if DRY_RUN_OPTION in arguments:
        os.environ[_DRY_RUN_VARIABLE] = "1"


@contextmanager
def users_code(*, dry_run: bool) -> Iterator[None]:
    """Make a dry run cover the commands that a user's function calls by itself, even with another Nornir object."""
    with _IS_WITHIN_DRY_RUN.set(dry_run or _IS_WITHIN_DRY_RUN.get()):
        yield


def is_within_dry_run() -> bool:
    """Return whether the caller must change nothing, whatever its own arguments are.

    Raises:
        InventoryError: commands are refused. Neither answer is safe then: the caller would change a host, or would skip
            its work in what turns out to be a real run.
    """
    _raise_if_refused()
    return _IS_WITHIN_DRY_RUN.get() or _DRY_RUN_VARIABLE in os.environ


@contextmanager
def within_runbook() -> Iterator[None]:
    """Make every command that a runbook calls the built-in one. Otherwise, deploy.py could call itself for ever."""
    with _IS_WITHIN_RUNBOOK.set(True):
        yield


def is_within_runbook() -> bool:
    """Return whether a runbook, or one of its tasks, has made this call."""
    return _IS_WITHIN_RUNBOOK.get()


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
    _raise_if_refused()
    MAIN_SCRIPT.has_begun_command = True


def begin_script() -> None:
    """Let `script` take the command line over.

    Raises:
        InventoryError: a command is importing the file, so the command line is that command's.
    """
    _raise_if_importing()
    MAIN_SCRIPT.has_called_script = True


def _raise_if_importing() -> None:
    if reason := _REFUSAL.get():
        raise InventoryError(reason)


def _raise_if_refused() -> None:
    _raise_if_importing()
    if MAIN_SCRIPT.refusal:
        MAIN_SCRIPT.refused = InventoryError(MAIN_SCRIPT.refusal)
        raise MAIN_SCRIPT.refused
