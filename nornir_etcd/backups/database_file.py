"""Reads a database file into a temporary SQLite index, and reports failures of either as BackupError."""

import os
import sqlite3
import threading
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from itertools import chain, islice

from nornir_etcd.backups.checksum import Checksum, checksum_size
from nornir_etcd.backups.snapshot import Snapshot
from nornir_etcd.backups.stream import CHUNK_BYTES, no_space_error
from nornir_etcd.exceptions import BackupDamaged
from nornir_etcd.util.threads import ThreadPool

_MAX_PARAMETERS = 999
"""Maximum number of parameters in one statement, in SQLite before 3.32."""


class DatabaseFile:
    """The pages of a snapshot, or of a copy of member/snap/db.

    Args:
        snapshot: the database.
        report_progress: called with the number of bytes of the file that have been read.

    Attributes:
        size: bytes of the database, without its checksum.
    """

    def __init__(self, snapshot: Snapshot, report_progress: Callable[[int], None]) -> None:
        self._descriptor = snapshot.file.fileno()
        self._name = snapshot.name
        self._needs_check = snapshot.has_checksum and not snapshot.is_verified
        self._report_progress = report_progress
        self.size = snapshot.size - checksum_size(snapshot.size)

    def read(self, start: int, size: int) -> bytes:
        """Return `size` bytes from the offset `start`, or fewer at the end of the file."""
        if start > self.size or size > max(CHUNK_BYTES, self.size - start):  # a damaged page may ask for terabytes
            return b""
        if size >= CHUNK_BYTES:
            self._report_progress(start)
        return os.pread(self._descriptor, size, start)

    @contextmanager
    def converting_errors(self) -> Iterator[None]:
        """Raise a BackupError if the file is found to be damaged, or if TMPDIR has no room for the index."""
        try:
            yield
        except (ValueError, OverflowError, RecursionError) as error:
            raise self._damage_error(str(error)) from error
        except sqlite3.Error as error:
            raise no_space_error(str(error)) from error

    @contextmanager
    def verifying_checksum(self) -> Iterator[None]:
        """Verify the snapshot's SHA-256 in another thread while the block runs. Raise BackupDamaged on a mismatch."""
        stop = threading.Event()
        with ThreadPool(1, "checksum") as pool:
            matches = pool.submit(self._matches_checksum, stop)
            try:
                yield
                if not matches.result():
                    raise self._damage_error("a snapshot that does not match its SHA-256")
            finally:
                stop.set()

    def _matches_checksum(self, stop: threading.Event) -> bool:
        checksum = Checksum()
        while (
            self._needs_check
            and not stop.is_set()
            and (chunk := os.pread(self._descriptor, CHUNK_BYTES, checksum.size))
        ):
            checksum.update(chunk)
        return checksum.is_snapshot or not self._needs_check

    def _damage_error(self, found: str) -> BackupDamaged:
        expected = "a backup, a snapshot or a copy of member/snap/db"
        return BackupDamaged(self._name, expected=expected, found=found, remedy="use another one")


def fill_index(index: sqlite3.Connection, columns: tuple[str, ...], rows: Iterable[Iterable[object]]) -> None:
    """Create and fill the table `revisions`. Inserting many rows in one statement is twice as fast as executemany."""
    index.executescript(f"PRAGMA journal_mode = OFF; CREATE TABLE revisions ({','.join(columns)})")
    row = f"({','.join('?' * len(columns))})"
    remaining_rows = iter(rows)
    while values := list(chain.from_iterable(islice(remaining_rows, _MAX_PARAMETERS // len(columns)))):
        index.execute(f"INSERT INTO revisions VALUES {','.join([row] * (len(values) // len(columns)))}", values)  # noqa: S608 - only placeholders
