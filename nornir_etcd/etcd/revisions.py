"""Reads all revisions in a database file, in the order of the file, so that a disk does not seek.

The bucket `key` has an mvccpb.KeyValue for each revision that is kept. Its key there is the revision: 8 bytes, `_`, 8
bytes for the position in the transaction, and `t` if the key was deleted (server/storage/mvcc/revision.go).
A restore adds an entry without a value: see `is_bump`.
"""

import struct
from collections.abc import Callable, Iterator
from typing import Final

from nornir_etcd.etcd.database import IS_BRANCH, Meta, Read, bucket_root, check_page_size, read_page
from nornir_etcd.etcd.encryption import ENCRYPTED, HEAD_BYTES, header_of
from nornir_etcd.etcd.prefixes import SAMPLE_BYTES

Revision = tuple[bytearray, int, int, str]
"""A key, a revision of it, the bytes of that, and `header_of` its value. The bytes are negative if it deletes the key.
sqlite3 takes a bytearray several times as fast as bytes. A bump has an empty key and no bytes."""

_WINDOW: Final = 1024 * 1024
_IS_LEAF: Final = 2
_REVISION = struct.Struct(">Q9xBB")  # and the first bytes of the value, unless there is a `t`
_LENGTH: Final = 17
_FIRST_IN_TRANSACTION: Final = b"_" + bytes(8)
_KEY_FIELD: Final = 0x0A  # field 1, with a length
_MORE: Final = 0x80  # of a varint
_VALUE_FIELD: Final = 0x2A  # field 5, with a length
_MOST_FOLDERS: Final = 50_000
_BEFORE_VALUE: Final = 48
"""The most bytes before a value, beside its key: two tags with lengths, and three with numbers."""
_DAMAGED: Final = "a damaged database of etcd"


def revisions(read: Read, length: int, sample: Callable[[bytes, bytes], None]) -> Iterator[Revision]:
    """Yield all revisions of all keys. This takes one byte of memory for each page of the file.

    Args:
        read: reads from the file.
        length: its size in bytes.
        sample: called with a key and the beginning of its value, at least once for each folder of keys.

    Raises:
        ValueError: the file is no database of etcd, or damaged.
    """
    sampled: set[bytes] = set()
    reach = _BEFORE_VALUE + len(ENCRYPTED)
    try:
        meta, root = bucket_root(read, b"key")
        entry = meta.layout.leaf.unpack_from
        entry_size = meta.layout.leaf.size
        revision_at = _REVISION.unpack_from
        for pages, first, count in leaves(read, meta, root, length):
            for position in range(first, first + count * entry_size, entry_size):
                _, offset, key_size, size = entry(pages, position)
                start = position + offset
                if not size and is_bump(pages, start, key_size, meta.page_size):
                    yield bytearray(), int.from_bytes(pages[start : start + 8], "big"), 0, ""
                    continue
                revision, field, key_length = revision_at(pages, start)
                value = start + key_size
                if key_size == _LENGTH and field == _KEY_FIELD and 0 < key_length < _MORE and key_length < size:
                    key = pages[value + 2 : value + 2 + key_length]
                elif key_size in {_LENGTH, _LENGTH + 1}:
                    key = _key(pages[value : value + size])
                else:
                    raise ValueError(f"{_DAMAGED}: a revision has {key_size} bytes")
                if key_size == _LENGTH and (folder := bytes(key.rpartition(b"/")[0])) not in sampled:
                    if len(sampled) == _MOST_FOLDERS:
                        sampled.clear()
                    sampled.add(folder)
                    sample(bytes(key), _value(pages, value, size, SAMPLE_BYTES))
                # To search is several times as fast as to parse, and most values are plain.
                after_key = value + len(key)
                may_be_encrypted = pages.find(ENCRYPTED, after_key, after_key + reach) >= 0
                header = header_of(_value(pages, value, size, HEAD_BYTES)) if may_be_encrypted else ""
                yield key, revision, size if key_size == _LENGTH else -size, header
    except (struct.error, IndexError) as error:
        raise ValueError(f"{_DAMAGED}: a page points outside of the file") from error


def is_bump(pages: bytearray, start: int, key_size: int, page_size: int) -> bool:
    """Whether an entry without a value is one of `snapshot restore --bump-revision`, rather than damage.

    The tool stores the new revision with an empty value (etcdutl/snapshot/v3_snapshot.go). etcd takes that for a write
    to the empty key, which no client can read or delete. So it outlives every compaction until the next restore.

    bbolt packs entries without gaps, and fills the rest of a page with zeros. If a value follows the revision all the
    same, its size was lost.

    Args:
        pages: as `leaves` yields them.
        start: where the entry's revision begins in them.
        key_size: the bytes of that revision.
        page_size: that of the database.
    """
    end = start + key_size
    is_value_next = end % page_size != 0 and end < len(pages) and pages[end] == _KEY_FIELD
    return key_size == _LENGTH and pages[start + 8 : end] == _FIRST_IN_TRANSACTION and not is_value_next


def _key(value: bytearray) -> bytearray:
    """Return the key of an mvccpb.KeyValue, which is its first field."""
    if not value:
        raise ValueError(f"{_DAMAGED}: a revision is empty")
    length, start = varint(value, 1)
    if value[0] != _KEY_FIELD or not length or start + length > len(value):
        raise ValueError(f"{_DAMAGED}: a revision has no key")
    return value[start : start + length]


def _value(pages: bytearray, position: int, size: int, most: int) -> bytes:
    """Return the beginning of the value in an mvccpb.KeyValue. Only numbers are between key and value."""
    end = position + size
    while position < end:
        field = pages[position]
        number, position = varint(pages, position + 1)
        if field == _VALUE_FIELD:
            return bytes(pages[position : min(end, position + number, position + most)])
        if field == _KEY_FIELD:
            position += number
    return b""


def varint(data: bytearray, start: int) -> tuple[int, int]:
    """Return a number of protobuf, and the position after it."""
    if data[start] < _MORE:
        return data[start], start + 1
    number = 0
    for position, byte in enumerate(data[start : start + 10]):
        number |= byte % _MORE << 7 * position
        if byte < _MORE:
            return number, start + position + 1
    raise ValueError(f"{_DAMAGED}: a number in a revision has no end")


def leaves(read: Read, meta: Meta, root: bytes, length: int) -> Iterator[tuple[bytearray, int, int]]:
    """Yield each leaf of the bucket: bytes that contain it, where its elements begin in them, and their number."""
    if not root:
        raise ValueError("a database without etcd's keys")
    head = meta.layout.head
    page_size = meta.page_size
    _, flags, count, _ = head.unpack_from(root)
    if not flags & IS_BRANCH:
        yield bytearray(root), head.size, count
        return
    is_leaf = _leaf_numbers(read, meta, root, length // page_size)
    pages = bytearray()
    begin = 0
    number = 0
    while (number := is_leaf.find(_IS_LEAF, number + 1)) > 0:
        start = number * page_size - begin
        if start >= len(pages):
            pages = bytearray(read(begin + start, _WINDOW))
            begin = begin + start
            start = 0
        own_number, flags, count, further_pages = head.unpack_from(pages, start)
        if own_number != number or flags != _IS_LEAF or number + further_pages >= len(is_leaf):
            raise ValueError(f"{_DAMAGED}: page {number} is no leaf")
        if further_pages:
            check_page_size(meta, number, further_pages)
        if (missing := start + (1 + further_pages) * page_size - len(pages)) > 0:
            pages += read(begin + len(pages), missing)
        yield pages, start + head.size, count


def _leaf_numbers(read: Read, meta: Meta, root: bytes, pages: int) -> bytearray:
    """Return a byte for each page, which marks the leaves. They all have the same depth, so only branches are read."""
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
            own_number, flags, count, _ = head.unpack_from(page)
            if own_number != number or flags != IS_BRANCH:
                raise ValueError(f"{_DAMAGED}: page {number} is no branch")
            for *_, child in branch.iter_unpack(page[head.size : head.size + count * branch.size]):
                if marks[child] or not child:
                    raise ValueError(f"{_DAMAGED}: page {child} is used twice")
                kind = kind or (head.unpack(read(child * meta.page_size, head.size))[1] & IS_BRANCH) or _IS_LEAF
                marks[child] = kind
                if kind == IS_BRANCH:
                    level.append(child)
    return marks
