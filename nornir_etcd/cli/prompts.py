"""Messages and questions on a terminal. Text from hosts and files must not control the terminal."""

from __future__ import annotations

import getpass
import os
import select
import sys
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from typing import TYPE_CHECKING

from nornir_etcd.cli.interrupt import answerable
from nornir_etcd.exceptions import InventoryError, NornirEtcdError
from nornir_etcd.report.exit_codes import USAGE
from nornir_etcd.util.escape import harmless

if TYPE_CHECKING:
    from nornir.core import Nornir


ASKING = threading.Lock()
"""Clusters run in parallel, but only one question is shown at a time."""
OFFER_SECONDS = 60
"""Time to accept an offer. A job in a terminal that nobody watches must continue."""


def say(line: str) -> None:
    """Print one line on stdout."""
    print(harmless(line.replace("\n", " ")), flush=True)  # noqa: T201 - output of a command


def warn(line: str) -> None:
    """Print one line on stderr. The command continues."""
    print("warning:", harmless(line.replace("\n", " ")), file=sys.stderr, flush=True)  # noqa: T201 - as above


def refuse(code: int, *lines: str) -> int:
    """Print errors on stderr, one line each, and return the exit code."""
    for line in lines:
        print("error:", harmless(line.replace("\n", " ")), file=sys.stderr, flush=True)  # noqa: T201 - as above
    return code


@contextmanager
def errors_reported() -> Iterator[None]:
    """Print each problem on its own line and exit."""
    try:
        yield
    except NornirEtcdError as error:
        raise SystemExit(refuse(USAGE, *str(error).split("\n"))) from error


def is_there() -> bool:
    """Return whether a user can answer questions. Always False in CI, even if there is a terminal."""
    return os.environ.get("CI") != "true" and sys.stdin.isatty() and sys.stderr.isatty()


def confirm(question: str) -> bool:
    """Print one line, ask whether to continue, and return whether the answer is yes. The default is no."""
    with ASKING, answerable():
        print(f"{harmless(question)}\nContinue? [y/N] ", end="", file=sys.stderr, flush=True)  # noqa: T201 - output of a command
        return sys.stdin.readline().strip().lower() in {"y", "yes"}


def offer(question: str) -> bool:
    """Ask a question whose answer does not end the run, and return whether it is yes. Without an answer, it is no."""
    with ASKING, answerable():
        print(f"{harmless(question)} [y/N, no in {OFFER_SECONDS} s] ", end="", file=sys.stderr, flush=True)  # noqa: T201 - as above
        if select.select([sys.stdin], [], [], OFFER_SECONDS)[0]:
            return sys.stdin.readline().strip().lower() in {"y", "yes"}
        print(file=sys.stderr)  # noqa: T201 - as above
        return False


def name(question: str) -> str:
    """Print the question, ask for the cluster's name, and return the answer."""
    with ASKING, answerable():
        prompt = f"{harmless(question)}\nType the cluster's name to continue: "
        print(prompt, end="", file=sys.stderr, flush=True)  # noqa: T201 - output of a command
        return sys.stdin.readline().strip()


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
    if not is_there():
        raise InventoryError(f"{option}: there is no terminal to ask on; {instead}")
    try:
        with answerable():
            answer = getpass.getpass(f"{secret[0].upper()}{secret[1:]}: ")
            again = getpass.getpass(f"The {secret} again: ") if answer and twice else answer
    except EOFError:
        answer = again = ""
    if not answer:
        raise InventoryError(f"{option}: the {secret} was not entered")
    if answer != again:
        raise InventoryError(f"{option}: the two entries of the {secret} differ")
    return answer


def ask_sudo_password(nr: Nornir) -> None:
    """Ask for the sudo password and make it netmiko's default `secret`. A host's own `secret` takes precedence.

    Args:
        nr: Nornir, before the first connection.

    Raises:
        InventoryError: there is no terminal, or the answer is empty.
    """
    from nornir.core.inventory import ConnectionOptions

    from nornir_etcd.ssh.options import OPTIONS_NAME

    instead = "name an environment variable in etcd_sudo_password_env"
    password = ask("--ask-sudo-password", "password for sudo on the hosts", instead=instead)
    options = nr.inventory.defaults.connection_options.setdefault(OPTIONS_NAME, ConnectionOptions())
    options.extras = (options.extras or {}) | {"secret": password}


def ask_ca_passphrase() -> None:
    """Ask twice for the passphrase of the CA key, because a typing error would lock the key of a new CA.

    The answer takes precedence over the settings.

    Raises:
        InventoryError: there is no terminal, the answer is empty, or the two answers differ.
    """
    from nornir_etcd.signers import passphrase

    instead = "name a file in etcd_ca_passphrase_file, or an environment variable in etcd_ca_passphrase_env"
    answer = ask("--ask-ca-passphrase", "passphrase of the CA's key", instead=instead, twice=True)
    passphrase.entered[:] = [os.fsencode(answer)]
