"""The keys in a snapshot, or in a copy of member/snap/db, each with what is kept of it."""

import sqlite3
from collections.abc import Callable, Iterator
from contextlib import closing

from nornir_etcd.backups.database_file import DatabaseFile, fill_index
from nornir_etcd.backups.snapshot import Snapshot
from nornir_etcd.etcd.database import compact_revision, lease_count
from nornir_etcd.etcd.keys import StoredKey
from nornir_etcd.etcd.prefixes import Prefixes
from nornir_etcd.etcd.revisions import revisions

_KEYS = """
    SELECT key, size, revisions, total - size, header FROM (
        SELECT key, max(revision), max(size, 0) AS size, count(*) AS revisions, sum(abs(size)) AS total, header
        FROM revisions WHERE size != 0 GROUP BY key ORDER BY key
    )
"""
"""Beside max(), a plain column is that of the same row: https://www.sqlite.org/lang_select.html#bareagg.
A revision without bytes is the bump of a restore, which belongs to no key."""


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
        self._file = DatabaseFile(snapshot, tell)
        self.size = self._file.size
        self.revision = self.compact_revision = self.lease_count = 0
        self.prefixes = Prefixes()

    def __iter__(self) -> Iterator[StoredKey]:
        """Yield the keys in order, also deleted ones.

        Raises:
            BackupError: the file is damaged, or TMPDIR is full.
            OSError: it cannot be read.
        """
        file = self._file
        with file.errors(), closing(sqlite3.connect("")) as index:
            with file.verified():
                self.compact_revision = compact_revision(file.read)
                self.lease_count = lease_count(file.read)
                rows = revisions(file.read, self.size, self.prefixes.learn)
                fill_index(index, ("key", "revision", "size", "header"), rows)
            (newest,) = index.execute("SELECT max(revision) FROM revisions").fetchone()
            self.revision = max(newest or 1, self.compact_revision)
            yield from index.execute(_KEYS)
