"""Messages and questions on a terminal. Control characters are escaped, because texts may come from hosts."""

from __future__ import annotations

import getpass
import math
import os
import select
import sys
import termios
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager

from nornir_etcd.cli.interrupt import WAKE_UP_SECONDS, is_stop_requested, keep_prompt_interruptible
from nornir_etcd.exceptions import InventoryError, NornirEtcdError
from nornir_etcd.report.exit_codes import NAGIOS_UNKNOWN, USAGE, status_line
from nornir_etcd.util.escape import escape_controls

_QUESTION_LOCK = threading.Lock()
"""The lock that is held during a question. Clusters run in parallel, but only one may ask at a time."""
OFFER_SECONDS = 60
"""The time to answer an optional question. A job in a terminal that nobody watches must continue."""


def print_line(line: str) -> None:
    """Print one line on stdout."""
    print(escape_controls(line.replace("\n", " ")), flush=True)  # noqa: T201 - output of a command


def warn(line: str) -> None:
    """Print a warning as one line on stderr."""
    print("warning:", escape_controls(line.replace("\n", " ")), file=sys.stderr, flush=True)  # noqa: T201 - as above


def print_errors(code: int, *lines: str) -> int:
    """Print errors on stderr, one line each, and return `code` for the caller to exit with."""
    for line in lines:
        print("error:", escape_controls(line.replace("\n", " ")), file=sys.stderr, flush=True)  # noqa: T201 - as above
    return code


def print_failure(style: str, code: int, *lines: str) -> int:
    """Print why the report is missing or incomplete, and return the exit code: 3 (unknown) for Nagios."""
    print_errors(code, *lines)
    if style != "nagios":
        return code
    print_line(status_line(NAGIOS_UNKNOWN, "; ".join(lines)))
    return NAGIOS_UNKNOWN


@contextmanager
def exit_on_error() -> Iterator[None]:
    """Catch a `NornirEtcdError` in the block, print each of its problems as one line, and exit with code 2."""
    try:
        yield
    except NornirEtcdError as error:
        raise SystemExit(print_errors(USAGE, *str(error).split("\n"))) from error


def is_interactive() -> bool:
    """Return whether a user can answer questions. Always False in CI, even if there is a terminal."""
    return os.environ.get("CI") != "true" and sys.stdin.isatty() and sys.stderr.isatty()


def confirm(question: str) -> bool:
    """Print one line, ask whether to continue, and return whether the answer is yes. The default is no."""
    return _answer(f"{escape_controls(question)}\nContinue? [y/N] ").lower() in {"y", "yes"}


def offer(question: str) -> bool:
    """Ask an optional question, and return whether the answer is yes. No answer in `OFFER_SECONDS` counts as no."""
    prompt = f"{escape_controls(question)} [y/N, no in {OFFER_SECONDS} s] "
    return _answer(prompt, OFFER_SECONDS).lower() in {"y", "yes"}


def ask_cluster_name(question: str) -> str:
    """Print the question, ask for the cluster's name, and return the answer."""
    return _answer(f"{escape_controls(question)}\nType the cluster's name to continue: ")


def _answer(prompt: str, seconds: float = math.inf) -> str:
    """Print a prompt and return the answer. It is empty after `seconds`, after a signal, or if the terminal closes."""
    with _QUESTION_LOCK:
        if is_stop_requested():
            return ""
        print(prompt, end="", file=sys.stderr, flush=True)  # noqa: T201 - output of a command
        deadline = time.monotonic() + seconds
        while not is_stop_requested() and time.monotonic() < deadline:
            if select.select([sys.stdin], [], [], WAKE_UP_SECONDS)[0]:
                try:
                    return sys.stdin.readline().strip()
                except OSError:
                    break
        print(file=sys.stderr)  # noqa: T201 - as above
        return ""


def ask(option: str, secret: str, *, instead: str, twice: bool = False) -> str:
    """Ask for a secret without showing the input, and return it.

    Args:
        option: the command-line option that asks.
        secret: what to ask for, for example "password for sudo".
        instead: what to do if there is no terminal.
        twice: ask twice and compare, if a typing error would otherwise be noticed too late.

    Raises:
        InventoryError: there is no terminal, the answer is empty, or the second answer differs.
    """
    if not is_interactive():
        raise InventoryError(f"{option}: there is no terminal to ask on; {instead}")
    try:
        with keep_prompt_interruptible():
            answer = getpass.getpass(f"{secret[0].upper()}{secret[1:]}: ")
            again = getpass.getpass(f"The {secret} again: ") if answer and twice else answer
    except EOFError, OSError, termios.error:  # The terminal may have closed.
        answer = again = ""
    if not answer:
        raise InventoryError(f"{option}: the {secret} was not entered")
    if answer != again:
        raise InventoryError(f"{option}: the two entries of the {secret} differ")
    return answer
