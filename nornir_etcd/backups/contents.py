"""Lists the keys in a snapshot, or in a copy of member/snap/db, each with its size and the size of its history."""

import sqlite3
from collections.abc import Callable, Iterator
from contextlib import closing

from nornir_etcd.backups.database_file import DatabaseFile, fill_index
from nornir_etcd.backups.snapshot import Snapshot
from nornir_etcd.etcd.database import compact_revision, lease_count
from nornir_etcd.etcd.keys import StoredKey
from nornir_etcd.etcd.prefixes import Prefixes
from nornir_etcd.etcd.revisions import read_revisions

_KEYS_QUERY = """
    SELECT key, size, revisions, total - size, header FROM (
        SELECT key, max(revision), max(size, 0) AS size, count(*) AS revisions, sum(abs(size)) AS total, header
        FROM revisions WHERE size != 0 GROUP BY key ORDER BY key
    )
"""
"""The query that returns one row for each key, with the size and header of the key's newest revision.

In a query with max(), a bare column comes from the row with the maximum:
https://www.sqlite.org/lang_select.html#bareagg. A revision of size 0 is the revision bump of a restore, which belongs
to no key.
"""


class SnapshotContents:
    """The keys in a database file.

    The revisions are read from the file in no particular order. SQLite sorts them by key in unnamed temporary files, so
    that memory use does not grow. These files contain the names of keys, but no values.

    Args:
        snapshot: the database.
        report_progress: called with the number of bytes of the file that have been read.

    Attributes:
        size: the size of the database in bytes.
        revision: the newest revision; set when the keys are read.
        compact_revision: the oldest revision that the database keeps; 0 if it was never compacted.
        lease_count: the number of leases.
        prefixes: the key prefixes of Kubernetes API servers; complete before the first key is yielded.
    """

    def __init__(self, snapshot: Snapshot, report_progress: Callable[[int], None]) -> None:
        self._file = DatabaseFile(snapshot, report_progress)
        self.size = self._file.size
        self.revision = self.compact_revision = self.lease_count = 0
        self.prefixes = Prefixes()

    def __iter__(self) -> Iterator[StoredKey]:
        """Yield the keys in sorted order, including deleted keys.

        Raises:
            BackupError: the file is damaged, or TMPDIR is full.
            OSError: it cannot be read.
        """
        file = self._file
        with file.converting_errors(), closing(sqlite3.connect("")) as index:
            with file.verifying_checksum():
                self.compact_revision = compact_revision(file.read)
                self.lease_count = lease_count(file.read)
                rows = read_revisions(file.read, self.size, self.prefixes.learn)
                fill_index(index, ("key", "revision", "size", "header"), rows)
            (newest,) = index.execute("SELECT max(revision) FROM revisions").fetchone()
            self.revision = max(newest or 1, self.compact_revision)
            yield from index.execute(_KEYS_QUERY)
