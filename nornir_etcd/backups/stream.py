"""Data that can only be read once, such as the content of a compressed file, and temporary copies of it."""

import shutil
import tempfile
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from typing import BinaryIO

from nornir_etcd.backups.files import Input
from nornir_etcd.exceptions import BackupDamaged, BackupError, NornirEtcdError

CHUNK = 1024 * 1024
"""Bytes to read at once."""
GIB = 1024 * CHUNK
USABLE_PERCENT = 95
"""Of the free space of TMPDIR. The rest is for other programs, such as an etcd on the same disk."""


class Stream:
    """Reads forward, can look ahead, and turns the errors of its source into one line.

    Args:
        source: what is read.
        name: what messages call it.
        packing: the format that the source unpacks, such as gzip; empty for a file itself.
        tell: called with the bytes that have been read.
    """

    def __init__(self, source: Input, name: str, packing: str = "", tell: Callable[[int], None] | None = None) -> None:
        self.name = name
        self.position = 0
        self._source = source
        self._packing = packing
        self._tell = tell
        self._ahead = b""

    def peek(self, size: int) -> bytes:
        """Return the next bytes without taking them; fewer only at the end."""
        while len(self._ahead) < size and (data := self._next(size - len(self._ahead))):
            self._ahead += data
        return self._ahead[:size]

    def read(self, size: int, /) -> bytes:
        """Return the next bytes; fewer only at the end."""
        data = self.peek(size)
        self._ahead = self._ahead[size:]
        self.position += len(data)
        if self._tell:
            self._tell(self.position)
        return data

    def _next(self, size: int) -> bytes:
        with unpacking_errors(self.name, self._packing):
            return self._source.read(size)


@contextmanager
def unpacking_errors(name: str, packing: str) -> Iterator[None]:
    """Turn what a library raises for a format into one line. Each has errors of its own, and some may be missing."""
    try:
        yield
    except NornirEtcdError:
        raise
    except Exception as error:  # each decompressor has its own errors
        if isinstance(error, (MemoryError, ImportError)) or "not enough memory" in str(error):  # the latter is zstd's
            cause = f"this Python has no {error.name}" if isinstance(error, ImportError) else "not enough memory"
            remedy = "unpack it yourself, and pass the snapshot"
            raise BackupError(name, found=f"cannot unpack {packing}: {cause}", remedy=remedy) from error
        if isinstance(error, OSError) and error.strerror:  # gzip and bz2 raise it for bad data, without a number
            raise BackupError(name, found=f"cannot be read: {error.strerror}") from error
        if isinstance(error, EOFError) or "unexpected end of data" in str(error):  # the latter is tarfile's
            raise truncated(name, packing) from error
        found = f"the {packing} file is damaged ({str(error)[:80]!r})"
        raise BackupDamaged(name, found=found, remedy="use another one") from error


@contextmanager
def temporary_copy(stream: Stream, most: int, content: str, least: int = 0) -> Iterator[BinaryIO]:
    """Yield the rest of a stream as a file without a name, with mode 0600.

    Args:
        stream: what is copied.
        most: limit in bytes.
        content: what it is, for the message about that limit.
        least: the bytes that it is known to have.

    Raises:
        BackupError: it is larger or cannot be read, or would fill TMPDIR.
    """
    with ExitStack() as opened:
        try:
            free = shutil.disk_usage(tempfile.gettempdir()).free
            _check_room(least, free)
            file = opened.enter_context(tempfile.TemporaryFile(buffering=0))
            while unwritten := memoryview(stream.read(CHUNK)):
                if stream.position > most:
                    raise over_limit(stream.name, f"{most // CHUNK:,} MiB for {content}")
                _check_room(stream.position, free)
                while unwritten:
                    unwritten = unwritten[file.write(unwritten) :]
        except OSError as error:
            raise no_room(error.strerror or str(error)) from error
        yield file


def _check_room(size: int, free: int) -> None:
    needed = size * 100 // USABLE_PERCENT
    if needed > free:
        sizes = f"{free // CHUNK:,} MiB free, and the snapshot needs at least {needed // CHUNK + 1:,} MiB"
        raise no_room(f"{sizes}, because it may only fill {USABLE_PERCENT} %")


def no_room(reason: str) -> BackupError:
    """Return the error for a temporary file that cannot be written."""
    folder = tempfile.tempdir or "TMPDIR"  # gettempdir() raises if no folder can be written
    remedy = "free space there, or set TMPDIR to a folder on another disk"
    return BackupError(str(folder), found=f"no room for temporary files: {reason}", remedy=remedy)


def over_limit(name: str, limit: str) -> BackupError:
    """Return the error for a file that exceeds a limit."""
    return BackupError(name, found=f"it exceeds the limit of {limit}", remedy="pass the snapshot itself, unpacked")


def truncated(name: str, packing: str) -> BackupDamaged:
    """Return the error for a packed file without its end."""
    return cut_off(name, f"a complete {packing} file", "a truncated archive")


def cut_off(name: str, expected: str, found: str) -> BackupDamaged:
    """Return the error for any file without its end."""
    return BackupDamaged(name, expected=expected, found=found, remedy="copy it again, or use another one")
