"""Reads a member's database file, which may be large and on another machine. Pure: no I/O.

The file is one of bbolt (go.etcd.io/bbolt: page.go, bucket.go, node.go): a B+ tree of pages. Two meta pages at its
beginning name the tree's root; the one of the later transaction holds.
"""

import json
import struct
from collections.abc import Callable, Iterator
from typing import BinaryIO, Final

from nornir_etcd.etcd.answers import MemberInfo

Read = Callable[[int, int], bytes]
"""Returns `size` bytes of the file from `offset` on; fewer at its end."""

_MAGIC: Final = 0xED0CDAED
# magic, version, page size, flags, root, sequence, freelist, pages, txid, checksum
_META = struct.Struct("<IIIIQQQQQQ")
HEAD = struct.Struct("<QHHI")  # page ID, flags, number of elements, number of further pages that belong to it
BRANCH = struct.Struct("<IIQ")  # position of the key, its size, page ID
LEAF = struct.Struct("<IIII")  # flags, position of the key, size of key and value
_BUCKET = struct.Struct("<QQ")  # root page, sequence; root 0: the page follows
IS_BRANCH: Final = 1
_PAGE_SIZES: Final = (4096, 8192, 16384, 32768, 65536)  # bbolt takes the one of the machine that created the file
_DEPTH: Final = 16


def reader(file: BinaryIO) -> Read:
    """Return the function that reads parts of an open file."""

    def read(start: int, size: int) -> bytes:
        file.seek(start)
        return file.read(size)

    return read


def last_applied_entry(read: Read) -> tuple[int, int]:
    """Return term and index of the last raft entry that a database contains; 0 if there is none.

    etcd 3.4 saves no term, and the index only with a change of a key; later releases with every entry
    (server/etcdserver/cindex).

    Args:
        read: reads from the file `member/snap/db`. It is called about four times, for one page each.

    Raises:
        ValueError: the file is no database, or damaged.
    """
    meta = dict(_read_bucket(read, b"meta"))
    term, index = (int.from_bytes(meta.get(name, b""), "big") for name in (b"term", b"consistent_index"))
    return term, index


def members_in_database(read: Read) -> tuple[MemberInfo, ...]:
    """Return the members of the cluster that a database knows.

    Args:
        read: see `last_applied_entry`.

    Raises:
        ValueError: the file is no database, or damaged.
    """
    infos = []
    for key, value in _read_bucket(read, b"members"):
        member = json.loads(value)  # Member in server/etcdserver/api/membership/member.go
        peers, clients = (tuple(member.get(name) or ()) for name in ("peerURLs", "clientURLs"))
        is_learner = bool(member.get("isLearner"))
        infos.append(MemberInfo(int(key, 16), member.get("name", ""), peers, clients, is_learner=is_learner))
    return tuple(infos)


def is_whole(read: Read, length: int) -> bool:
    """Whether a file is a database with all of its pages. The one of a data directory has no checksum.

    Args:
        read: see `last_applied_entry`.
        length: size of the file in bytes.
    """
    try:
        page_size, _, pages = _read_meta(read)
    except ValueError:
        return False
    return length >= page_size * pages and not length % page_size


def compact_revision(read: Read) -> int:
    """Return the revision up to which a database is compacted; 0 if it never was. See `last_applied_entry`."""
    return int.from_bytes(dict(_read_bucket(read, b"meta")).get(b"finishedCompactRev", b"")[:8], "big")


def bucket_root(read: Read, name: bytes) -> tuple[int, bytes]:
    """Return the page size, and the first page of a bucket's tree; an empty one if there is no such bucket.

    Raises:
        ValueError, struct.error: the file is no database, or damaged.
    """
    page_size, root, _ = _read_meta(read)
    buckets = dict(_walk_tree(read, page_size, read_page(read, page_size, root), _DEPTH))
    if name not in buckets:
        return page_size, b""
    root, _ = _BUCKET.unpack_from(buckets[name])
    return page_size, read_page(read, page_size, root) if root else buckets[name][_BUCKET.size :]


def _read_bucket(read: Read, name: bytes) -> list[tuple[bytes, bytes]]:
    """Return keys and values of a small bucket."""
    try:
        page_size, page = bucket_root(read, name)
        return list(_walk_tree(read, page_size, page, _DEPTH)) if page else []
    except struct.error as error:
        raise ValueError(f"not a database of etcd, or a damaged one: {error}") from error


def _read_meta(read: Read) -> tuple[int, int, int]:
    """Return the page size, and of the latest transaction the root page and the number of pages."""
    metas = []
    for offset in (0, *_PAGE_SIZES):
        content = read(offset + HEAD.size, _META.size)
        if len(content) == _META.size:
            magic, _, page_size, _, root, _, _, pages, transaction, checksum = _META.unpack(content)
            if magic == _MAGIC and checksum == _fnv(content[:-8]):
                metas.append((transaction, page_size, root, pages))
                if offset:
                    break
    if not metas:
        raise ValueError("not a database of etcd: it has no valid meta page")
    return max(metas)[1:]


def _fnv(content: bytes) -> int:
    """Return the 64-bit FNV-1a hash."""
    checksum = 0xCBF29CE484222325
    for byte in content:
        checksum = (checksum ^ byte) * 0x100000001B3 % 2**64
    return checksum


def read_page(read: Read, page_size: int, number: int) -> bytes:
    """Return a page with the further ones that belong to it."""
    page = read(number * page_size, page_size)
    *_, further_pages = HEAD.unpack_from(page)
    return page + read((number + 1) * page_size, further_pages * page_size) if further_pages else page


def _walk_tree(read: Read, page_size: int, page: bytes, depth: int) -> Iterator[tuple[bytes, bytes]]:
    """Yield the keys and values in the tree below a page."""
    if not depth:
        raise ValueError("a damaged database of etcd: its tree has no end")
    _, flags, count, _ = HEAD.unpack_from(page)
    elements = BRANCH if flags & IS_BRANCH else LEAF
    for position in range(HEAD.size, HEAD.size + count * elements.size, elements.size):
        if flags & IS_BRANCH:
            *_, child = BRANCH.unpack_from(page, position)
            yield from _walk_tree(read, page_size, read_page(read, page_size, child), depth - 1)
        else:
            _, offset, key_size, value_size = LEAF.unpack_from(page, position)
            value = position + offset + key_size
            yield page[position + offset : value], page[value : value + value_size]
