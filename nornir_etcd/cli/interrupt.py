"""Ctrl-C ends a command at once, with one line: what was in progress, and what the same command does next.

Once a run has begun to change hosts, it finishes its running steps first.

The handler exits the process itself. If it raised KeyboardInterrupt, threads that are still connected to a host would
delay the exit.
"""

import os
import signal
import sys
import termios
import threading
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from typing import NoReturn

from nornir_etcd.report.exit_codes import INTERRUPTED

UNCHANGED = "nothing was changed"
RERUN_ADVICE = "run the same command again: it reads the hosts and continues with the steps that are missing"
MAX_EXIT_SECONDS = 3
"""The time limit for exiting after Ctrl-C. Printing can block, for example on a terminal stopped with Ctrl-S."""

WAKE_UP_SECONDS = 0.5
"""The interval at which the wait for an answer is woken up, so that Python handles a pending Ctrl-C."""


def on_interrupt(
    then: str,
    doing: Callable[[], str] = lambda: "",
    signals: Iterable[int] = (signal.SIGINT,),
    finish: Callable[[], bool] = lambda: False,
) -> None:
    """Install a handler for Ctrl-C that prints one line and ends the process.

    Args:
        then: the end of that line: what was changed, or what the same command does next.
        doing: a function that removes the progress display and returns a description of the work in progress.
        signals: the signals to handle.
        finish: a function that asks the run to end after its running steps, and returns whether it will. If so, only a
            second Ctrl-C ends the process at once.
    """

    def handle(*_: object) -> None:
        if not finish():
            _exit_now(then, doing)
        on_interrupt(then, doing, signals)
        _print_unbuffered(f"finishing {_stop_display(doing) or 'the running steps'}; press Ctrl-C again to end at once")

    for signal_number in signals:
        # An ignored signal stays ignored, as SIGINT is for `nornir-etcd ... &` in a script.
        if signal.getsignal(signal_number) is not signal.SIG_IGN:
            signal.signal(signal_number, handle)


@contextmanager
def ignore_interrupts() -> Iterator[None]:
    """Ignore Ctrl-C during the block, so that files that belong together are all written."""
    before = signal.signal(signal.SIGINT, signal.SIG_IGN)
    try:
        yield
    finally:
        signal.signal(signal.SIGINT, before)


@contextmanager
def keep_prompt_interruptible() -> Iterator[None]:
    """Make sure that Ctrl-C works while the block waits for the user's answer.

    Python only handles a signal between two of its instructions. So a signal that arrives just before the wait would
    not end that wait. A timer interrupts the wait regularly: Python then handles the signal, or continues to wait.
    """
    # Only the main thread handles signals. If another thread asks, the question does not block the main thread.
    if threading.current_thread() is not threading.main_thread():
        yield
        return
    before = signal.signal(signal.SIGALRM, lambda *_: None)
    signal.setitimer(signal.ITIMER_REAL, WAKE_UP_SECONDS, WAKE_UP_SECONDS)
    try:
        yield
    finally:
        signal.setitimer(signal.ITIMER_REAL, 0)
        signal.signal(signal.SIGALRM, before)


def _exit_now(then: str, doing: Callable[[], str]) -> NoReturn:
    signal.signal(signal.SIGINT, signal.SIG_IGN)  # The line is printed once, however often Ctrl-C is pressed.
    signal.signal(signal.SIGALRM, lambda *_: os._exit(INTERRUPTED))
    signal.alarm(MAX_EXIT_SECONDS)
    try:
        _print_unbuffered(
            f"interrupted while {activity}; {then}" if (activity := _stop_display(doing)) else f"interrupted; {then}"
        )
        # The module is loaded only if the run has opened a tunnel.
        if tunnel := sys.modules.get("nornir_etcd.ssh.tunnel"):
            tunnel.remove_socket_folders()
    finally:  # An error must not let the run continue. One can occur if the tunnel module is only half loaded.
        os._exit(INTERRUPTED)


def _stop_display(doing: Callable[[], str]) -> str:
    try:
        return doing()
    except Exception:  # noqa: BLE001 - the line is printed in any case
        return ""


def _print_unbuffered(line: str) -> None:
    """Print a line on stderr, and turn the terminal's cursor and echo back on.

    This bypasses Python's buffer, which the interrupted code may be using.
    """
    if os.isatty(2):
        line = f"\033[?25h\n{line}"
    if os.isatty(0):
        settings = termios.tcgetattr(0)
        if not settings[3] & termios.ECHO:  # Echo is off if Ctrl-C has interrupted a password prompt.
            settings[3] |= termios.ECHO
            termios.tcsetattr(0, termios.TCSAFLUSH, settings)
    os.write(2, f"{line}\n".encode())
