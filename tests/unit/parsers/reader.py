"""One way in which the package reads input, and what must hold for any input to it."""

from __future__ import annotations

import logging.handlers
import signal
import traceback
import tracemalloc
from contextlib import contextmanager
from typing import TYPE_CHECKING, Any, NamedTuple

from nornir_etcd.unknown import Unknown

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Sequence
    from random import Random

    Mutation = Callable[[bytes, Random], bytes]

MIB = 2**20
CPU_SECONDS = 30
"""For one input. The slowest take a few, with tracemalloc. What is quadratic takes minutes for the largest ones."""
MEMORY = 8 * MIB
"""For any input: the chunks in which files are read, and modules that only an error needs."""
MEMORY_PER_BYTE = 16
"""The reference has about 6 for a report: 500 MiB for two files of 40 MB."""


def _nothing(_result: object, _chance: Random) -> None:
    return


class Reader(NamedTuple):
    """An entry point of the package, with valid input for it.

    Attributes:
        samples: inputs that it accepts.
        mutations: those that fit its format.
        read: calls it as the package does. Its memory is measured.
        errors: what it may raise. The package's own errors must have one line.
        use: does with a result what the package does with it, and asserts what must hold. It may raise nothing.
        repair: gets a mutated input before it is read, and corrects its checksums, for example.
        memory: the bytes that it may take for any input.
        memory_per_byte: what it may take beyond that, for each byte of the input.
    """

    samples: Sequence[bytes]
    mutations: Sequence[Mutation]
    read: Callable[[bytes], Any]
    errors: tuple[type[Exception], ...] = ()
    use: Callable[[Any, Random], object] = _nothing
    repair: Callable[[bytes], bytes] = bytes
    memory: int = MEMORY
    memory_per_byte: int = MEMORY_PER_BYTE


class Hang(BaseException):
    """Not an Exception, because the package turns each of those into a line in some places."""


@contextmanager
def watchdog(seconds: float) -> Iterator[None]:
    """Fail a block that takes more CPU time. What else runs on the machine does not count."""

    def stop(*_: object) -> None:
        raise Hang

    former = signal.signal(signal.SIGPROF, stop)
    signal.setitimer(signal.ITIMER_PROF, seconds)
    try:
        yield
    except Hang as hang:
        # The signal can arrive at a jump that has no line. pytest crashes on such a traceback, and the input is lost.
        calls = [frame.f_code.co_name for frame, _ in traceback.walk_tb(hang.__traceback__)]
        raise AssertionError(f"no end after {seconds} s of CPU time, in {' > '.join(calls[-10:])}") from None
    finally:
        signal.setitimer(signal.ITIMER_PROF, 0)
        signal.signal(signal.SIGPROF, former)


@contextmanager
def _no_logged_traceback() -> Iterator[None]:
    """Raise what the package has only logged. A check that fails does not end a run, but it is a fault."""
    handler = logging.handlers.BufferingHandler(capacity=2**30)
    logger = logging.getLogger("nornir_etcd")
    logger.addHandler(handler)
    try:
        yield
    finally:
        logger.removeHandler(handler)
    for record in handler.buffer:
        if record.exc_info:
            raise record.exc_info[1]


def mutated(reader: Reader, sample: bytes, chance: Random) -> bytes:
    """Return a sample after up to three mutations."""
    content = sample
    for _ in range(chance.choice((1, 1, 2, 3))):
        content = chance.choice(reader.mutations)(content, chance)
    return reader.repair(content)


def attempt(reader: Reader, content: bytes, chance: Random, seconds: float = CPU_SECONDS) -> bool:
    """Assert what must hold for an input, and return whether it was accepted."""
    with watchdog(seconds), _no_logged_traceback():
        result, peak = _measured(reader, content)
        allowed = reader.memory + reader.memory_per_byte * len(content)
        assert peak <= allowed, f"{peak:,} bytes of memory for {len(content):,} bytes of input"
        if isinstance(result, Exception):
            # A ValueError is for a caller, which makes one of the package's errors or a refusal of it.
            is_line = len(str(result).splitlines()) == 1
            assert is_line or isinstance(result, ValueError), f"not one line: {str(result)[:300]!r}"
            return False
        reader.use(result, chance)
    return not isinstance(result, Unknown)


def _measured(reader: Reader, content: bytes) -> tuple[Any, int]:
    """Return the result or the error, and the most bytes that Python had allocated meanwhile."""
    tracemalloc.start()
    try:
        return reader.read(content), tracemalloc.get_traced_memory()[1]
    except reader.errors as error:
        return error, tracemalloc.get_traced_memory()[1]
    finally:
        tracemalloc.stop()
