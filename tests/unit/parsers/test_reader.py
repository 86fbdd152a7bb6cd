"""Each kind of fault fails an attempt. Otherwise, all those examples would prove nothing."""

from __future__ import annotations

import logging
import re
import time
from contextlib import suppress
from itertools import repeat
from random import Random
from typing import TYPE_CHECKING

import pytest

from nornir_etcd.exceptions import InventoryError
from tests.unit.parsers.reader import MEMORY, Reader, attempt

if TYPE_CHECKING:
    from collections.abc import Callable


def tried(read: Callable[[bytes], object], seconds: float = 30) -> bool:
    return attempt(Reader((), (), read, (InventoryError,)), b"", Random(0), seconds)  # noqa: S311 - not used


def two_lines(_content: bytes) -> None:
    raise InventoryError("one", "two")


def only_logs(content: bytes) -> None:
    try:
        content[0]
    except IndexError:
        logging.getLogger("nornir_etcd.checks").exception("a check")


def backtracks(_content: bytes) -> None:
    with suppress(Exception):
        re.fullmatch("(a+)+b", "a" * 100)


def test_a_traceback_fails_also_if_it_is_only_logged() -> None:
    for read in (lambda content: content[0], only_logs):
        with pytest.raises(IndexError):
            tried(read)


def test_an_error_of_two_lines_fails() -> None:
    with pytest.raises(AssertionError, match="not one line"):
        tried(two_lines)


def test_too_much_memory_fails_also_if_it_is_freed_again() -> None:
    with pytest.raises(AssertionError, match="bytes of memory"):
        tried(lambda _: len(bytes(2 * MEMORY)))


@pytest.mark.costly
def test_pytest_can_show_a_hang_in_a_loop() -> None:
    def spins(_content: bytes) -> None:
        for never in repeat(0, 10**10):
            if never:  # in Python 3.11, the jump back from here has no line
                time.sleep(0)

    with pytest.raises(AssertionError) as raised:
        tried(spins, 0.05)
    assert "no end after 0.05 s of CPU time, in " in str(raised.getrepr())


@pytest.mark.costly
def test_a_hang_fails_and_a_wait_for_the_processor_does_not() -> None:
    with pytest.raises(AssertionError, match="no end"):
        tried(backtracks, 0.05)
    assert tried(lambda _: time.sleep(0.6), 0.5)
