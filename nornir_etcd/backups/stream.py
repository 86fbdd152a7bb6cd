"""Data that can only be read once, such as the content of a compressed file, and temporary copies of it."""

import shutil
import tempfile
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from typing import BinaryIO

from nornir_etcd.backups.files import ReadableFile
from nornir_etcd.exceptions import BackupDamaged, BackupError, NornirEtcdError

CHUNK_BYTES = 1024 * 1024
"""Bytes to read at once."""
GIB = 1024 * CHUNK_BYTES
USABLE_PERCENT = 95
"""Share of TMPDIR's free space that a temporary copy may fill. Other programs, such as etcd, may use the same disk."""


class Stream:
    """A forward-only reader that can look ahead, and converts the errors of its source to BackupError.

    Args:
        source: the file or decompressor to read from.
        name: the name of the stream in messages.
        packing: the format that the source unpacks, such as gzip; empty for a plain file.
        report_progress: called with the number of bytes that have been read.
    """

    def __init__(
        self, source: ReadableFile, name: str, packing: str = "", report_progress: Callable[[int], None] | None = None
    ) -> None:
        self.name = name
        self.position = 0
        self._source = source
        self._packing = packing
        self._report_progress = report_progress
        self._ahead = b""

    def peek(self, size: int) -> bytes:
        """Return the next `size` bytes without consuming them, or fewer at the end of the stream."""
        while len(self._ahead) < size and (data := self._read_source(size - len(self._ahead))):
            self._ahead += data
        return self._ahead[:size]

    def read(self, size: int, /) -> bytes:
        """Return the next `size` bytes, or fewer at the end of the stream."""
        data = self.peek(size)
        self._ahead = self._ahead[size:]
        self.position += len(data)
        if self._report_progress:
            self._report_progress(self.position)
        return data

    def _read_source(self, size: int) -> bytes:
        with unpacking_errors(self.name, self._packing):
            return self._source.read(size)


@contextmanager
def unpacking_errors(name: str, packing: str) -> Iterator[None]:
    """Convert any error of a decompression or archive library in the block to a BackupError."""
    try:
        yield
    except NornirEtcdError:
        raise
    except Exception as error:  # Each library has its own exceptions, and this Python may lack some libraries.
        # That text comes from zstd.
        if isinstance(error, (MemoryError, ImportError)) or "not enough memory" in str(error):
            cause = f"this Python has no {error.name}" if isinstance(error, ImportError) else "not enough memory"
            remedy = "unpack it yourself, and pass the snapshot"
            raise BackupError(name, found=f"cannot unpack {packing}: {cause}", remedy=remedy) from error
        if isinstance(error, OSError) and error.strerror:  # For bad data, gzip and bz2 raise OSError without an errno.
            raise BackupError(name, found=f"cannot be read: {error.strerror}") from error
        if isinstance(error, EOFError) or "unexpected end of data" in str(error):  # That text comes from tarfile.
            raise truncated_archive_error(name, packing) from error
        found = f"the {packing} file is damaged ({str(error)[:80]!r})"
        raise BackupDamaged(name, found=found, remedy="use another one") from error


@contextmanager
def temporary_copy(stream: Stream, max_bytes: int, content: str, min_bytes: int = 0) -> Iterator[BinaryIO]:
    """Copy the rest of a stream into an unnamed temporary file with mode 0600, and yield that file.

    Args:
        stream: the stream to copy.
        max_bytes: the maximum size of the stream.
        content: a description of the data, for the error about `max_bytes`.
        min_bytes: a size that the stream is known to reach, to check the free space in advance.

    Raises:
        BackupError: the stream is too large, cannot be read, or would fill TMPDIR.
    """
    with ExitStack() as opened:
        try:
            free = shutil.disk_usage(tempfile.gettempdir()).free
            _check_room(min_bytes, free)
            file = opened.enter_context(tempfile.TemporaryFile(buffering=0))
            while unwritten := memoryview(stream.read(CHUNK_BYTES)):
                if stream.position > max_bytes:
                    raise over_limit_error(stream.name, f"{max_bytes // CHUNK_BYTES:,} MiB for {content}")
                _check_room(stream.position, free)
                while unwritten:
                    unwritten = unwritten[file.write(unwritten) :]
        except OSError as error:
            raise no_space_error(error.strerror or str(error)) from error
        yield file


def _check_room(size: int, free: int) -> None:
    needed = size * 100 // USABLE_PERCENT
    if needed > free:
        sizes = f"{free // CHUNK_BYTES:,} MiB free, and the snapshot needs at least {needed // CHUNK_BYTES + 1:,} MiB"
        raise no_space_error(f"{sizes}, because it may only fill {USABLE_PERCENT} %")


def no_space_error(reason: str) -> BackupError:
    """Return the error for a temporary file that cannot be written."""
    folder = tempfile.tempdir or "TMPDIR"  # gettempdir() raises if no folder can be written
    remedy = "free space there, or set TMPDIR to a folder on another disk"
    return BackupError(str(folder), found=f"no room for temporary files: {reason}", remedy=remedy)


def over_limit_error(name: str, limit: str) -> BackupError:
    """Return the error for a file that exceeds a limit."""
    return BackupError(name, found=f"it exceeds the limit of {limit}", remedy="pass the snapshot itself, unpacked")


def truncated_archive_error(name: str, packing: str) -> BackupDamaged:
    """Return the error for a truncated archive or compressed file."""
    return truncated_file_error(name, f"a complete {packing} file", "a truncated archive")


def truncated_file_error(name: str, expected: str, found: str) -> BackupDamaged:
    """Return the error for a truncated file of any type."""
    return BackupDamaged(name, expected=expected, found=found, remedy="copy it again, or use another one")
