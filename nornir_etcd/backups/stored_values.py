"""The values in a snapshot, or in a copy of member/snap/db, by key and revision."""

from __future__ import annotations

import sqlite3
import struct
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing
from typing import Any, Self

from nornir_etcd.backups.database_file import DatabaseFile, fill_index
from nornir_etcd.backups.snapshot import Snapshot
from nornir_etcd.etcd.database import IS_BRANCH, bucket_root, compact_revision
from nornir_etcd.etcd.revisions import is_bump, parse_key_value, read_leaf_pages

_COLUMNS = ("key", "revision", "step", "created", "has_lease", "page", "start", "size")
_NAMES_QUERY = """
    SELECT key, created, has_lease FROM revisions AS this
    WHERE key >= :start AND revision <= :revision AND created > 0 AND NOT EXISTS (
        SELECT 1 FROM revisions
        WHERE key = this.key AND revision <= :revision AND (revision, step) > (this.revision, this.step)
    ) {end} ORDER BY key
"""
_CHANGES_QUERY = """
    SELECT key, revision, created FROM revisions
    WHERE key >= :start {end} AND (length(:part) = 0 OR instr(key, :part)) AND NOT has_lease
    ORDER BY key, revision, step
"""
_VERSIONS_QUERY = """
    SELECT revision, created, page, start, size FROM revisions
    WHERE key = ? AND revision <= ? ORDER BY revision DESC, step DESC
"""
_REVISION = struct.Struct(">QxQ")
"""The bbolt key of a change: its revision and its position in the transaction. A `t` follows for a deletion."""
_IN_ROOT = 0
"""The page number recorded for a value in the root of the bucket. A small bucket has no page of its own."""


class StoredValues:
    """A context manager that indexes a database once, and then looks up keys and values in it.

    The index is an unnamed temporary file, so that memory use does not grow. It contains the names of keys and the
    positions of their values, but no values. Use the object in one thread only, while the snapshot is open.

    Args:
        snapshot: the database.
        report_progress: called with the number of bytes that have been read, while the index is built.

    Attributes:
        revision: the newest revision of the database; set on entering.
        compact_revision: the oldest revision that is fully kept; 0 if the database was never compacted. If that
            compaction has not finished, some keys still have older versions and deletions.

    Raises:
        BackupError: on entering and in each method, if the file is damaged or TMPDIR is full.
        OSError: the file cannot be read.
    """

    def __init__(self, snapshot: Snapshot, report_progress: Callable[[int], None]) -> None:
        self._file = DatabaseFile(snapshot, report_progress)
        self._quiet_file = DatabaseFile(snapshot, lambda _: None)
        self.revision = self.compact_revision = 0
        self._bumped_revision = 0

    def __enter__(self) -> Self:
        with ExitStack() as opened, self._file.converting_errors():
            self._index = opened.enter_context(closing(sqlite3.connect("")))
            with self._file.verifying_checksum():
                fill_index(self._index, _COLUMNS, self._rows())
                self._index.execute("CREATE INDEX by_key ON revisions (key, revision, step)")
            (newest,) = self._index.execute("SELECT max(revision) FROM revisions").fetchone()
            self.compact_revision = compact_revision(self._file.read)
            self.revision = max(newest or 1, self._bumped_revision, self.compact_revision)
            opened.pop_all()
        return self

    def __exit__(self, *_: object) -> None:
        self._index.close()

    def names(self, prefix: bytes, revision: int = 0) -> Iterator[tuple[bytes, int, bool]]:
        """Yield the keys with a prefix, sorted, each with its create_revision and whether it has a lease.

        Only keys that exist at `revision` are yielded. That revision must not be compacted; 0 means the newest.
        """
        rows = self._query_prefix(_NAMES_QUERY, prefix, revision=revision or self.revision)
        return ((key, created, bool(has_lease)) for key, created, has_lease in rows)

    def changes(self, prefix: bytes, part: bytes = b"") -> Iterator[tuple[bytes, int, int]]:
        """Yield key, revision and create_revision of each uncompacted change, sorted. Skip writes with a lease.

        A deletion has the create_revision 0.

        Args:
            prefix: only keys that begin with this.
            part: only keys that contain this.
        """
        return self._query_prefix(_CHANGES_QUERY, prefix, part=part)

    def _query_prefix(self, query: str, prefix: bytes, **values: int | bytes) -> Iterator[Any]:
        stem = prefix.rstrip(b"\xff")
        end = stem and stem[:-1] + bytes([stem[-1] + 1])
        query = query.format(end="AND key < :end" if end else "")
        with self._file.converting_errors():
            yield from self._index.execute(query, {"start": prefix, "end": end, **values})

    def versions(self, key: bytes, until: int = 0) -> Iterator[tuple[int, int, bytes | None]]:
        """Yield mod_revision, create_revision and value of all revisions of a key that are kept, the newest first.

        A deletion has the create_revision 0 and the value None. With `until`, later revisions are skipped.
        """
        with self._file.converting_errors():
            for revision, created, page, start, size in self._index.execute(
                _VERSIONS_QUERY, [key, until or self.revision]
            ):
                yield revision, created, self._read_value(page, start, size) if created else None

    def _read_value(self, page: int, start: int, size: int) -> bytes:
        if page == _IN_ROOT:
            return self._root[start : start + size]
        value = self._quiet_file.read(page * self._meta.page_size + start, size)
        if len(value) != size:
            raise ValueError("a database of etcd that was truncated while it was read")
        return value

    def _rows(self) -> Iterator[tuple[bytearray, int, int, int, int, int, int, int]]:
        """Yield a row of `_COLUMNS` for each revision of each key. `start` is the offset of the value in its page."""
        try:
            self._meta, self._root = bucket_root(self._file.read, b"key")
            head = self._meta.layout.head
            entry = self._meta.layout.leaf
            for pages, first, count in read_leaf_pages(self._file.read, self._meta, self._root, self._file.size):
                begin = first - head.size
                page = head.unpack_from(pages, begin)[0] if head.unpack_from(self._root)[1] & IS_BRANCH else _IN_ROOT
                for position in range(first, first + count * entry.size, entry.size):
                    _, offset, key_size, size = entry.unpack_from(pages, position)
                    if key_size not in {_REVISION.size, _REVISION.size + 1}:
                        raise ValueError(f"a damaged database of etcd: a revision has {key_size} bytes")
                    revision, step = _REVISION.unpack_from(pages, position + offset)
                    if not size and is_bump(pages, position + offset, key_size, self._meta.page_size):
                        self._bumped_revision = max(self._bumped_revision, revision)
                        continue
                    key, created, has_lease, start, length = parse_key_value(pages, position + offset + key_size, size)
                    created = created if key_size == _REVISION.size else 0
                    yield key, revision, step, created, int(has_lease), page, start - begin, length
        except (struct.error, IndexError) as error:
            raise ValueError("a damaged database of etcd: a page points outside of the file") from error
