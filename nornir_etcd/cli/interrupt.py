"""Ctrl-C ends a command at once, with one line: what was in progress, and what the same command does next.

Once a run has begun to change hosts, it finishes its running steps first.

A handler that raises KeyboardInterrupt would not do: threads that are still connected to a host would delay the end.
"""

import os
import signal
import sys
import threading
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from typing import NoReturn

from nornir_etcd.report.exit_codes import INTERRUPTED

UNCHANGED = "nothing was changed"
CONTINUES = "run the same command again: it reads the hosts and continues with the steps that are missing"
LONGEST = 3
"""Seconds that the end may take, for example on a terminal that was stopped with Ctrl-S."""

PAUSE = 0.5
"""Seconds after which Ctrl-C works at the latest."""


def on_interrupt(
    then: str,
    doing: Callable[[], str] = lambda: "",
    signals: Iterable[int] = (signal.SIGINT,),
    finish: Callable[[], bool] = lambda: False,
) -> None:
    """From now on, end the process with this line on Ctrl-C.

    Args:
        then: what was changed, or what the same command does next.
        doing: removes what is drawn on the terminal, and returns what is in progress.
        signals: the signals that end it this way.
        finish: returns whether the run ends by itself after its running steps. If so, only another Ctrl-C ends it at
            once.
    """

    def handle(*_: object) -> None:
        if not finish():
            _end(then, doing)
        on_interrupt(then, doing, signals)
        _say(f"finishing {_done(doing) or 'the running steps'}; press Ctrl-C again to end at once")

    for signal_number in signals:
        if signal.getsignal(signal_number) is not signal.SIG_IGN:  # as for `nornir-etcd ... &` in a script
            signal.signal(signal_number, handle)


@contextmanager
def held() -> Iterator[None]:
    """Ignore Ctrl-C while files are written that belong together."""
    before = signal.signal(signal.SIGINT, signal.SIG_IGN)
    try:
        yield
    finally:
        signal.signal(signal.SIGINT, before)


@contextmanager
def answerable() -> Iterator[None]:
    """Let Ctrl-C work at every moment of a question.

    Python handles a signal between two of its instructions. One that arrives just before the wait for an answer would
    not end that wait. A timer interrupts it regularly: then Python handles the signal, or continues to wait.
    """
    if threading.current_thread() is not threading.main_thread():  # only that one handles signals, and it does not wait
        yield
        return
    before = signal.signal(signal.SIGALRM, lambda *_: None)
    signal.setitimer(signal.ITIMER_REAL, PAUSE, PAUSE)
    try:
        yield
    finally:
        signal.setitimer(signal.ITIMER_REAL, 0)
        signal.signal(signal.SIGALRM, before)


def _end(then: str, doing: Callable[[], str]) -> NoReturn:
    signal.signal(signal.SIGINT, signal.SIG_IGN)  # one line, however often it is pressed
    signal.signal(signal.SIGALRM, lambda *_: os._exit(INTERRUPTED))
    signal.alarm(LONGEST)
    try:
        _say(f"interrupted while {now}; {then}" if (now := _done(doing)) else f"interrupted; {then}")
        if tunnel := sys.modules.get("nornir_etcd.ssh.tunnel"):  # loaded only if the run has opened one
            tunnel.remove_folders()
    finally:  # the run would continue after an error, for example if that module is only half loaded
        os._exit(INTERRUPTED)


def _done(doing: Callable[[], str]) -> str:
    try:
        return doing()
    except Exception:  # noqa: BLE001 - the line is printed in any case
        return ""


def _say(line: str) -> None:
    """Print on stderr without its buffer, which the interrupted code may be using. Show cursor and input again."""
    if os.isatty(2):
        line = f"\033[?25h\n{line}"
    if os.isatty(0):
        import termios

        settings = termios.tcgetattr(0)
        if not settings[3] & termios.ECHO:  # a password was being asked for
            settings[3] |= termios.ECHO
            termios.tcsetattr(0, termios.TCSAFLUSH, settings)
    os.write(2, f"{line}\n".encode())
