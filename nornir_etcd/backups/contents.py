"""The keys in a snapshot, or in a copy of member/snap/db, each with what is kept of it."""

import os
import sqlite3
import threading
from collections.abc import Callable, Iterator
from contextlib import closing
from itertools import chain, islice

from nornir_etcd.backups.checksum import Checksum, checksum_size
from nornir_etcd.backups.snapshot import Snapshot
from nornir_etcd.backups.stream import CHUNK, no_room
from nornir_etcd.context.threads import ThreadPool
from nornir_etcd.etcd.database import compact_revision, lease_count
from nornir_etcd.etcd.keys import StoredKey
from nornir_etcd.etcd.prefixes import Prefixes
from nornir_etcd.etcd.revisions import revisions
from nornir_etcd.exceptions import BackupDamaged

_TOGETHER = 300
"""Rows in one statement, which is twice as fast as executemany. SQLite before 3.32 takes 999 values."""
_KEYS = """
    SELECT key, size, revisions, total - size FROM (
        SELECT key, max(revision), max(size, 0) AS size, count(*) AS revisions, sum(abs(size)) AS total
        FROM revisions GROUP BY key ORDER BY key
    )
"""
"""Beside max(), a plain column is that of the same row: https://www.sqlite.org/lang_select.html#bareagg."""


class Contents:
    """The keys in a database file.

    The file has revisions in no order. SQLite sorts them by key, in temporary files without a name, so that memory does
    not grow. These files have names of keys and no values.

    Args:
        snapshot: the database.
        tell: called with the bytes of the file that have been read.

    Attributes:
        size: bytes of the database.
        revision: its newest revision, once the keys are read.
        compact_revision: the oldest one that it keeps; 0 if it was never compacted.
        lease_count: its leases.
        prefixes: those of API servers, known before the first key.
    """

    def __init__(self, snapshot: Snapshot, tell: Callable[[int], None]) -> None:
        self._descriptor = snapshot.file.fileno()
        self._name = snapshot.name
        self._has_checksum = snapshot.has_checksum
        self._tell = tell
        self.size = snapshot.size - checksum_size(snapshot.size)
        self.revision = self.compact_revision = self.lease_count = 0
        self.prefixes = Prefixes()

    def __iter__(self) -> Iterator[StoredKey]:
        """Yield the keys in order, also deleted ones.

        Raises:
            BackupError: the file is damaged, or TMPDIR is full.
            OSError: it cannot be read.
        """
        try:
            with closing(sqlite3.connect("")) as index:
                index.executescript("PRAGMA journal_mode = OFF; CREATE TABLE revisions (key, revision, size)")
                self._fill(index)
                (newest,) = index.execute("SELECT max(revision) FROM revisions").fetchone()
                self.revision = max(newest or 1, self.compact_revision)
                yield from index.execute(_KEYS)
        except (ValueError, OverflowError, RecursionError) as error:
            raise self._damaged(str(error)) from error
        except sqlite3.Error as error:
            raise no_room(str(error)) from error

    def _fill(self, index: sqlite3.Connection) -> None:
        """Read the revisions. Meanwhile, another core compares a snapshot with its SHA-256."""
        stop = threading.Event()
        with ThreadPool(1, "checksum") as pool:
            matches = pool.submit(self._matches_checksum, stop)
            try:
                self.compact_revision = compact_revision(self._read)
                self.lease_count = lease_count(self._read)
                rows = revisions(self._read, self.size, self.prefixes.learn)
                while values := list(chain.from_iterable(islice(rows, _TOGETHER))):
                    index.execute(f"INSERT INTO revisions VALUES {','.join(['(?,?,?)'] * (len(values) // 3))}", values)  # noqa: S608 - only placeholders
                if not matches.result():
                    raise self._damaged("a snapshot that does not match its SHA-256")
            finally:
                stop.set()

    def _matches_checksum(self, stop: threading.Event) -> bool:
        checksum = Checksum()
        while self._has_checksum and not stop.is_set() and (chunk := os.pread(self._descriptor, CHUNK, checksum.size)):
            checksum.update(chunk)
        return checksum.is_snapshot or not self._has_checksum

    def _read(self, start: int, size: int) -> bytes:
        if start > self.size or size > max(CHUNK, self.size - start):  # a damaged page may ask for terabytes
            return b""
        if size >= CHUNK:
            self._tell(start)
        return os.pread(self._descriptor, size, start)

    def _damaged(self, found: str) -> BackupDamaged:
        expected = "a backup, a snapshot or a copy of member/snap/db"
        return BackupDamaged(self._name, expected=expected, found=found, remedy="use another one")
