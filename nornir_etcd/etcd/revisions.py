"""Reads all revisions in a database file, in the order of the file, so that a disk does not seek. Pure: no I/O.

The bucket `key` has an mvccpb.KeyValue for each revision that is kept. Its key there is the revision: 8 bytes, `_`, 8
bytes for the position in the transaction, and `t` if the key was deleted (server/storage/mvcc/revision.go).
"""

import struct
from collections.abc import Iterator
from typing import Final

from nornir_etcd.etcd.database import BRANCH, HEAD, IS_BRANCH, LEAF, Read, bucket_root, read_page

Revision = tuple[bytearray, int, int]
"""A key, a revision of it, and the bytes of that. They are negative if it deletes the key. sqlite3 takes a bytearray
several times as fast as bytes."""

_WINDOW: Final = 1024 * 1024
_IS_LEAF: Final = 2
_REVISION = struct.Struct(">Q9xBB")  # and the first bytes of the value, unless there is a `t`
_LENGTH: Final = 17
_KEY_FIELD: Final = 0x0A  # field 1, with a length
_MORE: Final = 0x80  # of a varint
_DAMAGED: Final = "a damaged database of etcd"


def revisions(read: Read, length: int) -> Iterator[Revision]:
    """Yield all revisions of all keys. This takes one byte of memory for each page of the file.

    Args:
        read: reads from the file.
        length: its size in bytes.

    Raises:
        ValueError: the file is no database of etcd, or damaged.
    """
    entry, revision_at = LEAF.unpack_from, _REVISION.unpack_from
    try:
        for pages, first, count in _leaves(read, length):
            for position in range(first, first + count * LEAF.size, LEAF.size):
                _, offset, key_size, size = entry(pages, position)
                revision, field, key_length = revision_at(pages, position + offset)
                value = position + offset + key_size
                if key_size == _LENGTH and field == _KEY_FIELD and key_length < _MORE and key_length < size:
                    yield pages[value + 2 : value + 2 + key_length], revision, size
                elif key_size in {_LENGTH, _LENGTH + 1}:
                    yield _key(pages[value : value + size]), revision, size if key_size == _LENGTH else -size
                else:
                    raise ValueError(f"{_DAMAGED}: a revision has {key_size} bytes")
    except (struct.error, IndexError) as error:
        raise ValueError(f"{_DAMAGED}: a page points outside of the file") from error


def _key(value: bytearray) -> bytearray:
    """Return the key of an mvccpb.KeyValue, which is its first field."""
    length = 0
    for position, byte in enumerate(value[1:6]):
        length |= byte % _MORE << 7 * position
        if byte < _MORE and value[0] == _KEY_FIELD and position + 2 + length <= len(value):
            return value[position + 2 : position + 2 + length]
    raise ValueError(f"{_DAMAGED}: a revision has no key")


def _leaves(read: Read, length: int) -> Iterator[tuple[bytearray, int, int]]:
    """Yield each leaf of the bucket: bytes that contain it, where its elements begin in them, and their number."""
    page_size, root = bucket_root(read, b"key")
    if not root:
        raise ValueError("a database without etcd's keys")
    _, flags, count, _ = HEAD.unpack_from(root)
    if not flags & IS_BRANCH:
        yield bytearray(root), HEAD.size, count
        return
    is_leaf = _leaf_numbers(read, page_size, root, length // page_size)
    pages, begin, number = bytearray(), 0, 0
    while (number := is_leaf.find(_IS_LEAF, number + 1)) > 0:
        start = number * page_size - begin
        if start >= len(pages):
            pages, begin, start = bytearray(read(begin + start, _WINDOW)), begin + start, 0
        own_number, flags, count, further_pages = HEAD.unpack_from(pages, start)
        if own_number != number or flags != _IS_LEAF or number + further_pages >= len(is_leaf):
            raise ValueError(f"{_DAMAGED}: page {number} is no leaf")
        if (missing := start + (1 + further_pages) * page_size - len(pages)) > 0:
            pages += read(begin + len(pages), missing)
        yield pages, start + HEAD.size, count


def _leaf_numbers(read: Read, page_size: int, root: bytes, pages: int) -> bytearray:
    """Return a byte for each page, which marks the leaves. They all have the same depth, so only branches are read."""
    marks, level = bytearray(pages), [HEAD.unpack_from(root)[0]]
    while level:
        branches, level, kind = sorted(level), [], 0
        for number in branches:
            page = read_page(read, page_size, number)
            own_number, flags, count, _ = HEAD.unpack_from(page)
            if own_number != number or flags != IS_BRANCH:
                raise ValueError(f"{_DAMAGED}: page {number} is no branch")
            for *_, child in BRANCH.iter_unpack(page[HEAD.size : HEAD.size + count * BRANCH.size]):
                if marks[child] or not child:
                    raise ValueError(f"{_DAMAGED}: page {child} is used twice")
                kind = kind or (HEAD.unpack(read(child * page_size, HEAD.size))[1] & IS_BRANCH) or _IS_LEAF
                marks[child] = kind
                if kind == IS_BRANCH:
                    level.append(child)
    return marks
