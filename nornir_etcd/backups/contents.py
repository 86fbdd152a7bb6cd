"""Lists the keys in a snapshot, or in a copy of member/snap/db, each with its size and the size of its history."""

import sqlite3
from abc import ABC, abstractmethod
from collections.abc import Callable, Iterable, Iterator
from contextlib import AbstractContextManager, closing, contextmanager
from typing import override

from nornir_etcd.backups.checksum import checksum_size
from nornir_etcd.backups.database_file import DatabaseFile, fill_index
from nornir_etcd.backups.snapshot import Snapshot
from nornir_etcd.backups.stream import no_space_error
from nornir_etcd.etcd.database import Meta, Read, compact_revision, lease_count
from nornir_etcd.etcd.keys import StoredKey
from nornir_etcd.etcd.passing import PassingDatabase
from nornir_etcd.etcd.prefixes import Prefixes
from nornir_etcd.etcd.revisions import LeafParser, read_revisions
from nornir_etcd.exceptions import BackupError, argument

_COLUMNS = ("key", "revision", "size", "header")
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


class Contents(ABC):
    """The keys in a database.

    The revisions are read in no particular order. SQLite sorts them by key in unnamed temporary files, so that memory
    use does not grow. These files contain the names of keys, but no values.

    Attributes:
        size: the size of the database in bytes.
        revision: the newest revision; set when the keys are read.
        compact_revision: the oldest revision that the database keeps; 0 if it was never compacted.
        lease_count: the number of leases.
        prefixes: the key prefixes of Kubernetes API servers; complete before the first key is yielded.
    """

    def __init__(self, size: int) -> None:
        self.size = size
        self.revision = self.compact_revision = self.lease_count = 0
        self.prefixes = Prefixes()

    def __iter__(self) -> Iterator[StoredKey]:
        """Yield the keys in sorted order, including deleted keys.

        Raises:
            BackupError: the database is damaged, or TMPDIR is full.
            OSError: a file cannot be read.
        """
        with self._converting_errors(), closing(sqlite3.connect("")) as index:
            read = self._fill(index)
            self.compact_revision = compact_revision(read)
            self.lease_count = lease_count(read)
            (newest,) = index.execute("SELECT max(revision) FROM revisions").fetchone()
            self.revision = max(newest or 1, self.compact_revision)
            yield from index.execute(_KEYS_QUERY)

    @abstractmethod
    def _fill(self, index: sqlite3.Connection) -> Read:
        """Fill the table `revisions`, and return the function that reads the other buckets."""

    @abstractmethod
    def _converting_errors(self) -> AbstractContextManager[None]:
        """Raise a BackupError if the database is found to be damaged, or if TMPDIR has no room for the index."""


class SnapshotContents(Contents):
    """The keys in a database file.

    Args:
        snapshot: the database.
        report_progress: called with the number of bytes of the file that have been read.
    """

    def __init__(self, snapshot: Snapshot, report_progress: Callable[[int], None]) -> None:
        self._file = DatabaseFile(snapshot, report_progress)
        super().__init__(self._file.size)

    @override
    def _fill(self, index: sqlite3.Connection) -> Read:
        with self._file.verifying_checksum():
            fill_index(index, _COLUMNS, read_revisions(self._file.read, self.size, self.prefixes.learn))
        return self._file.read

    @override
    def _converting_errors(self) -> AbstractContextManager[None]:
        return self._file.converting_errors()


class PassingContents(Contents):
    """The keys in a snapshot that a member is sending. No value is stored, and the keys can only be read once.

    Args:
        host: the host of the member.
        size: the size of the snapshot in bytes.
        chunks: its bytes.
    """

    def __init__(self, host: str, size: int, chunks: Iterable[bytes]) -> None:
        super().__init__(size - checksum_size(size))
        self._host = host
        self._chunks = chunks
        self._parser = LeafParser(self.prefixes.learn)
        self._database = PassingDatabase(self._parse_leaf)
        self._new_rows: list[tuple[object, ...]] = []
        self._leaves: list[int] = []

    @override
    def _fill(self, index: sqlite3.Connection) -> Read:
        fill_index(index, (*_COLUMNS, "page"), self._rows())
        index.execute("CREATE TABLE leaves (page INTEGER PRIMARY KEY)")
        index.executemany("INSERT INTO leaves VALUES (?)", zip(self._leaves))
        index.execute("DELETE FROM revisions WHERE page NOT IN leaves")  # These were on free pages.
        return self._database.read

    def _rows(self) -> Iterator[tuple[object, ...]]:
        """Yield the revisions of all pages that look like leaves, and find out which of them are."""
        for chunk in self._chunks:
            self._database.update(chunk)
            yield from self._new_rows
            self._new_rows.clear()
        self._leaves = sorted(self._database.finish())
        yield from self._new_rows

    def _parse_leaf(self, meta: Meta, number: int, page: memoryview) -> int:
        head = meta.layout.head
        _, _, count, _ = head.unpack_from(page)
        revisions = self._parser.revisions(meta, bytearray(page), head.size, count)
        self._new_rows += [(*revision, number) for revision in revisions]
        return number

    @override
    @contextmanager
    def _converting_errors(self) -> Iterator[None]:
        try:
            yield
        except (ValueError, OverflowError) as error:
            remedy = f"check its disk, and read another member with {argument('hosts')}"
            raise BackupError("its snapshot", host=self._host, found=str(error), remedy=remedy) from error
        except sqlite3.Error as error:
            raise no_space_error(str(error)) from error
