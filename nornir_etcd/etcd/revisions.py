"""Reads all revisions in a database file, in the order of the file, so that a disk does not seek.

The bucket `key` has an mvccpb.KeyValue for each revision that is kept. Its key there is the revision: 8 bytes, `_`, 8
bytes for the position in the transaction, and `t` if the key was deleted (server/storage/mvcc/revision.go).
A restore adds an entry without a value: see `is_bump`.
"""

import struct
from collections.abc import Callable, Iterator
from itertools import groupby
from typing import Final, NamedTuple

from nornir_etcd.etcd.database import IS_BRANCH, Meta, Read, bucket_root, check_page_size, read_bucket, read_page
from nornir_etcd.etcd.encryption import ENCRYPTED, HEAD_BYTES, header_of
from nornir_etcd.etcd.prefixes import SAMPLE_BYTES

Revision = tuple[bytearray, int, int, str]
"""One revision of a key: the key, the revision number, its size in bytes, and the value's encryption header.

The size is negative if the revision deletes the key. A revision bump has an empty key and the size 0. The key is a
bytearray, because sqlite3 takes that several times as fast as bytes.
"""

_WINDOW_BYTES: Final = 1024 * 1024
IS_LEAF: Final = 2
_REVISION = struct.Struct(">Q9xBB")  # The revision, then the value's first two bytes unless a `t` follows.
REVISION_BYTES: Final = 17
_FIRST_IN_TRANSACTION: Final = b"_" + bytes(8)
_KEY_FIELD: Final = 0x0A  # The protobuf tag of field 1, which has a length.
_CONTINUATION_BIT: Final = 0x80  # In a varint, this bit means that another byte follows.
_VALUE_FIELD: Final = 0x2A  # The protobuf tag of field 5, which has a length.
_CREATE_REVISION_FIELD: Final = 0x10
_LEASE_FIELD: Final = 0x30
_MAX_FOLDERS: Final = 50_000
_MAX_OVERHEAD_BYTES: Final = 48
"""The maximum overhead before the value in an mvccpb.KeyValue: two tags with lengths, and three with numbers."""
_DAMAGED: Final = "a damaged database of etcd"


def read_revisions(read: Read, length: int, sample: Callable[[bytes, bytes], None]) -> Iterator[Revision]:
    """Yield all revisions of all keys. This takes one byte of memory for each page of the file.

    Args:
        read: a function that reads from the database file.
        length: the size of the file in bytes.
        sample: a callback that gets a key and the beginning of its value, at least once for each folder of keys.

    Raises:
        ValueError: the file is not an etcd database, or is damaged.
    """
    parser = LeafParser(sample)
    try:
        meta, root = bucket_root(read, b"key")
        for pages, first, count in read_leaf_pages(read, meta, root, length):
            yield from parser.revisions(meta, pages, first, count)
    except (struct.error, IndexError) as error:
        raise ValueError(f"{_DAMAGED}: a page points outside of the file") from error


class LeafParser:
    """Parses the leaves of one database. For `sample`, see `read_revisions`."""

    def __init__(self, sample: Callable[[bytes, bytes], None]) -> None:
        self._sample = sample
        self._sampled: set[bytes] = set()

    def revisions(self, meta: Meta, pages: bytearray, first: int, count: int) -> Iterator[Revision]:
        """Yield the revisions of a leaf in a buffer, given the offset of its elements and their number.

        Raises:
            ValueError, IndexError, struct.error: the leaf is damaged.
        """
        sampled = self._sampled
        search_bytes = _MAX_OVERHEAD_BYTES + len(ENCRYPTED)
        entry_at = meta.layout.leaf.unpack_from
        entry_size = meta.layout.leaf.size
        revision_at = _REVISION.unpack_from
        for position in range(first, first + count * entry_size, entry_size):
            _, offset, key_size, size = entry_at(pages, position)
            start = position + offset
            if not size and is_bump(pages, start, key_size, meta.page_size):
                yield bytearray(), int.from_bytes(pages[start : start + 8], "big"), 0, ""
                continue
            revision, field, key_length = revision_at(pages, start)
            value = start + key_size
            if (
                key_size == REVISION_BYTES
                and field == _KEY_FIELD
                and 0 < key_length < _CONTINUATION_BIT
                and key_length < size
            ):
                key = pages[value + 2 : value + 2 + key_length]
            elif key_size in {REVISION_BYTES, REVISION_BYTES + 1}:
                key = _parse_key(pages[value : value + size])
            else:
                raise ValueError(f"{_DAMAGED}: a revision has {key_size} bytes")
            if key_size == REVISION_BYTES and (folder := bytes(key.rpartition(b"/")[0])) not in sampled:
                if len(sampled) == _MAX_FOLDERS:
                    sampled.clear()
                self._sample(bytes(key), _value_head(pages, value, size, SAMPLE_BYTES))
                sampled.add(folder)
            # Searching is several times as fast as parsing, and most values are not encrypted.
            after_key = value + len(key)
            may_be_encrypted = pages.find(ENCRYPTED, after_key, after_key + search_bytes) >= 0
            header = header_of(_value_head(pages, value, size, HEAD_BYTES)) if may_be_encrypted else ""
            yield key, revision, size if key_size == REVISION_BYTES else -size, header


def newest_revisions(read: Read) -> Iterator[tuple[int, set[bytes]]]:
    """Yield each revision with the keys that it has changed, the newest first. A revision bump has no keys.

    Unlike `read_revisions`, this only reads the pages of the revisions that the caller takes.

    Raises:
        ValueError: the file is not a database, or is damaged.
    """
    entries = read_bucket(read, b"key", reverse=True)
    later = None
    try:
        for revision, changes in groupby(entries, lambda entry: int.from_bytes(entry[0][:8], "big")):
            if later is not None and revision > later:
                raise ValueError(f"{_DAMAGED}: its revisions are out of order")
            later = revision
            yield revision, {bytes(_parse_key(bytearray(value))) for _, value in changes if value}
    except IndexError as error:
        raise ValueError(f"{_DAMAGED}: a revision has no key") from error


def is_revision(page: memoryview, start: int, key_size: int) -> bool:
    """Return whether the key of an entry has the form of a revision, which the keys of other buckets do not."""
    return key_size - REVISION_BYTES in {0, 1} and page[start + 8] == ord("_")


def is_bump(pages: bytearray, start: int, key_size: int, page_size: int) -> bool:
    """Return whether an entry without a value comes from `snapshot restore --bump-revision`, and not from damage.

    The tool stores the new revision with an empty value (etcdutl/snapshot/v3_snapshot.go). etcd takes that for a write
    to the empty key, which no client can read or delete. So the entry outlives every compaction until the next restore.

    bbolt packs entries without gaps, and fills the rest of a page with zeros. So if a value does follow the revision,
    the entry's size field is damaged.

    Args:
        pages: a buffer that `read_leaf_pages` yields.
        start: the offset of the entry's revision in the buffer.
        key_size: the size of that revision in bytes.
        page_size: the database's page size in bytes.
    """
    end = start + key_size
    is_value_next = end % page_size != 0 and end < len(pages) and pages[end] == _KEY_FIELD
    return key_size == REVISION_BYTES and pages[start + 8 : end] == _FIRST_IN_TRANSACTION and not is_value_next


def _parse_key(value: bytearray) -> bytearray:
    """Return the key of an mvccpb.KeyValue, which is its first field."""
    if not value:
        raise ValueError(f"{_DAMAGED}: a revision is empty")
    length, start = decode_varint(value, 1)
    if value[0] != _KEY_FIELD or not length or start + length > len(value):
        raise ValueError(f"{_DAMAGED}: a revision has no key")
    return value[start : start + length]


class KeyValue(NamedTuple):
    """The fields of an mvccpb.KeyValue (api/mvccpb/kv.proto), with the position of the value instead of a copy."""

    key: bytearray
    created: int
    has_lease: bool
    start: int
    size: int


def parse_key_value(pages: bytearray, position: int, size: int) -> KeyValue:
    """Parse the mvccpb.KeyValue at a position. Raise ValueError or IndexError if it is damaged."""
    end = position + size
    key = bytearray()
    created = lease = length = 0
    start = position
    while position < end:
        field = pages[position]
        number, position = decode_varint(pages, position + 1)
        if field == _KEY_FIELD:
            key = pages[position : position + number]
            position += number
        elif field == _VALUE_FIELD:
            start = position
            length = number
            position += number
        elif field == _CREATE_REVISION_FIELD:
            created = number
        elif field == _LEASE_FIELD:
            lease = number
    if not key or position != end or end > len(pages):
        raise ValueError(f"{_DAMAGED}: a revision is incomplete")
    return KeyValue(key, created, bool(lease), start, length)


def _value_head(pages: bytearray, position: int, size: int, max_bytes: int) -> bytes:
    """Return the beginning of the value in an mvccpb.KeyValue. Only numbers are between key and value."""
    end = position + size
    while position < end:
        field = pages[position]
        number, position = decode_varint(pages, position + 1)
        if field == _VALUE_FIELD:
            return bytes(pages[position : min(end, position + number, position + max_bytes)])
        if field == _KEY_FIELD:
            position += number
    return b""


def decode_varint(data: bytearray | memoryview, start: int) -> tuple[int, int]:
    """Decode the protobuf varint at `start`, and return its value and the position after it."""
    if data[start] < _CONTINUATION_BIT:
        return data[start], start + 1
    number = 0
    for position, byte in enumerate(data[start : start + 10]):
        number |= byte % _CONTINUATION_BIT << 7 * position
        if byte < _CONTINUATION_BIT:
            return number, start + position + 1
    raise ValueError(f"{_DAMAGED}: a number in a revision has no end")


def read_leaf_pages(read: Read, meta: Meta, root: bytes, length: int) -> Iterator[tuple[bytearray, int, int]]:
    """Yield each leaf page of a bucket: a buffer that contains it, the offset of its elements, and their number."""
    if not root:
        raise ValueError("a database without etcd's keys")
    head = meta.layout.head
    page_size = meta.page_size
    _, flags, count, _ = head.unpack_from(root)
    if not flags & IS_BRANCH:
        yield bytearray(root), head.size, count
        return
    is_leaf = _find_leaf_pages(read, meta, root, length // page_size)
    pages = bytearray()
    window_start = 0
    number = 0
    while (number := is_leaf.find(IS_LEAF, number + 1)) > 0:
        start = number * page_size - window_start
        if start >= len(pages):
            pages = bytearray(read(window_start + start, _WINDOW_BYTES))
            window_start = window_start + start
            start = 0
        stored_number, flags, count, overflow_pages = head.unpack_from(pages, start)
        if stored_number != number or flags != IS_LEAF or number + overflow_pages >= len(is_leaf):
            raise ValueError(f"{_DAMAGED}: page {number} is no leaf")
        if overflow_pages:
            check_page_size(meta, number, overflow_pages)
        if (missing := start + (1 + overflow_pages) * page_size - len(pages)) > 0:
            pages += read(window_start + len(pages), missing)
        yield pages, start + head.size, count


def _find_leaf_pages(read: Read, meta: Meta, root: bytes, pages: int) -> bytearray:
    """Return one byte for each page of the file, which is `IS_LEAF` for the leaf pages of a bucket.

    All leaves have the same depth, so only the branch pages have to be read.
    """
    head = meta.layout.head
    branch = meta.layout.branch
    marks = bytearray(pages)
    level = [head.unpack_from(root)[0]]
    while level:
        branches = sorted(level)
        level = []
        kind = 0
        for number in branches:
            page = read_page(read, meta, number)
            stored_number, flags, count, _ = head.unpack_from(page)
            if stored_number != number or flags != IS_BRANCH:
                raise ValueError(f"{_DAMAGED}: page {number} is no branch")
            for *_, child in branch.iter_unpack(page[head.size : head.size + count * branch.size]):
                if marks[child] or not child:
                    raise ValueError(f"{_DAMAGED}: page {child} is used twice")
                kind = kind or (head.unpack(read(child * meta.page_size, head.size))[1] & IS_BRANCH) or IS_LEAF
                marks[child] = kind
                if kind == IS_BRANCH:
                    level.append(child)
    return marks
