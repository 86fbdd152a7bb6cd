"""Ctrl-C, SIGTERM and SIGHUP end a command at once, with one line: what was in progress, and what to do next.

Once a run has begun to change hosts, it finishes its running steps first. Then only a second Ctrl-C ends it at once.
SIGTERM and SIGHUP never count as that: a closing terminal sends SIGHUP twice, and systemd may send both.

The handler exits the process itself. If it raised KeyboardInterrupt, threads that are still connected to a host would
delay the exit.
"""

import atexit
import os
import signal
import sys
import termios
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from typing import NoReturn

from nornir_etcd.report.exit_codes import INTERRUPTED
from nornir_etcd.util.backlog import write_in_order
from nornir_etcd.util.signals import STOP_SIGNALS, VERIFY_ADVICE

UNCHANGED = "nothing was changed"
RERUN_ADVICE = "run the same command again: it reads the hosts and continues with the steps that are missing"
MAX_EXIT_SECONDS = 3
"""The time limit for exiting after Ctrl-C. Printing can block, for example on a terminal stopped with Ctrl-S."""

WAKE_UP_SECONDS = 0.5
"""The interval at which the wait for an answer is woken up, so that Python handles a pending Ctrl-C."""

_RECEIVED: set[int] = set()


def is_stop_requested() -> bool:
    """Return whether a signal has asked the command to stop."""
    return bool(_RECEIVED)


def on_interrupt(
    then: str,
    doing: Callable[[], str] = lambda: "",
    *,
    finish: Callable[[], bool] = lambda: False,
    save: Callable[[str], None] = lambda _: None,
) -> None:
    """Install a handler for Ctrl-C, SIGTERM and SIGHUP that prints one line and ends the process.

    Args:
        then: the end of that line: what was changed, or what the same command does next.
        doing: a function that removes the progress display and returns a description of the work in progress.
        finish: a function that asks the run to end after its running steps, and returns whether it will. If so, only a
            second Ctrl-C ends the process at once.
        save: a function that writes the line to the output files, before the process ends.
    """

    def handle(number: int, _: object) -> None:
        is_first = not _RECEIVED
        if _is_second_ctrl_c(number):
            _exit_now(VERIFY_ADVICE, doing, save)
        if is_first and not finish():
            _exit_now(then, doing, save)
        if is_first or number == signal.SIGINT:
            write_in_order(lambda: say_finishing("again" if number == signal.SIGINT else "twice"))

    def say_finishing(how: str) -> None:
        activity = _stop_display(doing) or "the running steps"
        _print_unbuffered(f"finishing {activity}; press Ctrl-C {how} to end at once")

    handle_stop_signals(handle)


def finish_report(code: int, then: str) -> None:
    """Let the command write and print the report of a run that has ended. Only a second Ctrl-C cuts that short.

    Args:
        code: the run's exit code, which no signal changes any longer.
        then: the end of the line after a second Ctrl-C.
    """

    def handle(number: int, _: object) -> None:
        if _is_second_ctrl_c(number):
            _exit_now(then, lambda: "", lambda _: None, code)

    handle_stop_signals(handle)
    atexit.register(handle_stop_signals, signal.SIG_IGN)  # Python removes its handlers some time before it exits.


def handle_stop_signals(handler: Callable[[int, object], object] | signal.Handlers) -> None:
    """Install a handler for Ctrl-C, SIGTERM and SIGHUP. An ignored signal stays ignored, as SIGHUP is under nohup."""
    for number in STOP_SIGNALS:
        if signal.getsignal(number) is not signal.SIG_IGN:
            signal.signal(number, handler)


def restore_default_handlers() -> None:
    """Give the signals back to Python, for code that handles them itself."""
    handle_stop_signals(signal.SIG_DFL)
    if signal.getsignal(signal.SIGINT) is signal.SIG_DFL:
        signal.signal(signal.SIGINT, signal.default_int_handler)


def _is_second_ctrl_c(number: int) -> bool:
    """Record a signal, and return whether it is a Ctrl-C after an earlier one."""
    is_second = number == signal.SIGINT and number in _RECEIVED
    _RECEIVED.add(number)
    return is_second


@contextmanager
def ignore_interrupts() -> Iterator[None]:
    """Ignore Ctrl-C, SIGTERM and SIGHUP during the block, so that files that belong together are all written."""
    before = {number: signal.signal(number, signal.SIG_IGN) for number in STOP_SIGNALS}
    try:
        yield
    finally:
        for number, handler in before.items():
            signal.signal(number, handler)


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


def _exit_now(then: str, doing: Callable[[], str], save: Callable[[str], None], code: int = INTERRUPTED) -> NoReturn:
    handle_stop_signals(lambda *_: None)  # The line is printed once, however many signals follow.
    signal.signal(signal.SIGALRM, lambda *_: os._exit(code))
    signal.setitimer(signal.ITIMER_REAL, MAX_EXIT_SECONDS)
    try:
        line = f"interrupted while {activity}; {then}" if (activity := _stop_display(doing)) else f"interrupted; {then}"
        _print_unbuffered(line)
        with suppress(Exception):  # The interrupted code may be loading a module that this needs.
            save(line)
        # These modules are loaded only if the run has opened a tunnel, or a session.
        if tunnel := sys.modules.get("nornir_etcd.ssh.tunnel"):
            tunnel.remove_socket_folders()
        if transport := sys.modules.get("nornir_etcd.ssh.transport"):
            transport.kill_proxies()
    finally:  # An error must not let the run continue. One can occur if a module is only half loaded.
        os._exit(code)


def _stop_display(doing: Callable[[], str]) -> str:
    try:
        return doing()
    except Exception:  # noqa: BLE001 - the line is printed in any case
        return ""


def _print_unbuffered(line: str) -> None:
    """Print a line on stderr, and turn the terminal's cursor and echo back on. The terminal may have closed.

    This bypasses Python's buffer, which the interrupted code may be using.
    """
    if os.isatty(2):
        line = f"\033[?25h\n{line}"
    with suppress(termios.error):  # This is also raised if stdin is not a terminal.
        settings = termios.tcgetattr(0)
        if not settings[3] & termios.ECHO:  # Echo is off if Ctrl-C has interrupted a password prompt.
            settings[3] |= termios.ECHO
            termios.tcsetattr(0, termios.TCSAFLUSH, settings)
    with suppress(OSError):
        os.write(2, f"{line}\n".encode())
