"""Reads a member's database file, which may be large and on another machine.

The file is one of bbolt (go.etcd.io/bbolt: page.go, bucket.go, node.go): a B+ tree of pages. Two meta pages at its
beginning name the tree's root; the one of the later transaction holds. Its numbers have the byte order of the machine
that wrote it.
"""

import json
import struct
from collections.abc import Callable, Iterator
from typing import BinaryIO, Final, NamedTuple

from nornir_etcd.etcd.answers import MemberInfo

Read = Callable[[int, int], bytes]
"""Returns `size` bytes of the file from `offset` on; fewer at its end."""

_MAGIC: Final = 0xED0CDAED
IS_BRANCH: Final = 1
_PAGE_SIZES: Final = (4096, 8192, 16384, 32768, 65536)  # bbolt takes the one of the machine that created the file
_DEPTH: Final = 16
MOST_PAGE_BYTES: Final = 256 * 2**20
"""Of a page with its further ones, which is read into memory. It has a few values, by default of at most 1.5 MiB."""
_COMPACTIONS: Final = (b"scheduledCompactRev", b"finishedCompactRev")
_DAMAGED: Final = "a damaged database of etcd"


class Layout(NamedTuple):
    """The structures of a file in one byte order."""

    is_big_endian: bool
    meta: struct.Struct  # magic, version, page size, flags, root, sequence, freelist, pages, txid, checksum
    head: struct.Struct  # page ID, flags, number of elements, number of further pages that belong to it
    branch: struct.Struct  # position of the key, its size, page ID
    leaf: struct.Struct  # flags, position of the key, size of key and value
    bucket: struct.Struct  # root page, sequence; root 0: the page follows


LITTLE_ENDIAN, BIG_ENDIAN = (
    Layout(order == ">", *(struct.Struct(order + fields) for fields in ("IIIIQQQQQQ", "QHHI", "IIQ", "IIII", "QQ")))
    for order in "<>"
)


class Meta(NamedTuple):
    """What the meta page of the latest transaction has."""

    layout: Layout
    page_size: int
    root: int  # a page
    pages: int

    @property
    def size(self) -> int:
        """Bytes of all pages. The file may be larger."""
        return self.page_size * self.pages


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
    """Return the members that a database lists. Some may be of a former cluster: see `membership.current_members`.

    Args:
        read: see `last_applied_entry`.

    Raises:
        ValueError: the file is no database, or damaged.
    """
    return tuple(_member(key, value) for key, value in _read_bucket(read, b"members"))


def _member(key: bytes, value: bytes) -> MemberInfo:
    """Return a Member of server/etcdserver/api/membership/member.go."""
    unreadable = ValueError(f"{_DAMAGED}: a member cannot be read")
    try:
        member_id = int(key, 16)
        member = json.loads(value)
        name = member.get("name", "")
        peers, clients = (member.get(field) or [] for field in ("peerURLs", "clientURLs"))
        texts = [name] + peers + clients  # noqa: RUF005 - only lists can be added
    except (ValueError, RecursionError, AttributeError, TypeError) as error:
        raise unreadable from error
    if not all(isinstance(text, str) for text in texts):
        raise unreadable
    return MemberInfo(member_id, name, tuple(peers), tuple(clients), is_learner=bool(member.get("isLearner")))


def is_of_etcd(read: Read) -> bool:
    """Whether a database has the bucket of etcd's keys. Other programs use bbolt too. See `last_applied_entry`."""
    try:
        return bool(bucket_root(read, b"key")[1])
    except struct.error as error:
        raise ValueError("a damaged database: its first page of buckets is incomplete") from error


def lease_count(read: Read) -> int:
    """Return the number of leases in a database. See `last_applied_entry`."""
    return sum(1 for _ in _read_bucket(read, b"lease"))


def compact_revision(read: Read) -> int:
    """Return the revision up to which a database is compacted; 0 if it never was. See `last_applied_entry`.

    A compaction counts as soon as it is scheduled: etcd refuses older revisions from then on, may have removed some of
    them, and resumes the work when it starts (server/storage/mvcc/kvstore.go). --mark-compacted only schedules one.
    """
    meta = dict(_read_bucket(read, b"meta"))
    return max(int.from_bytes(meta.get(name, b"")[:8], "big") for name in _COMPACTIONS)


def bucket_root(read: Read, name: bytes) -> tuple[Meta, bytes]:
    """Return the meta page, and the first page of a bucket's tree; an empty one if there is no such bucket.

    Raises:
        ValueError, struct.error: the file is no database, or damaged.
    """
    meta = read_meta(read)
    buckets = dict(_walk_tree(read, meta, read_page(read, meta, meta.root), _DEPTH, set()))
    if name not in buckets:
        return meta, b""
    root, _ = meta.layout.bucket.unpack_from(buckets[name])
    return meta, read_page(read, meta, root) if root else buckets[name][meta.layout.bucket.size :]


def _read_bucket(read: Read, name: bytes) -> Iterator[tuple[bytes, bytes]]:
    """Yield the keys and values of a bucket."""
    try:
        meta, page = bucket_root(read, name)
        yield from _walk_tree(read, meta, page, _DEPTH, set()) if page else ()
    except struct.error as error:
        raise ValueError(f"not a database of etcd, or a damaged one: {error}") from error


def read_meta(read: Read) -> Meta:
    """Return the meta page of the latest transaction.

    Raises:
        ValueError: the file is no database, or both of its meta pages are damaged.
    """
    metas: dict[int, Meta] = {}
    for offset in (0, *_PAGE_SIZES):
        content = read(offset + LITTLE_ENDIAN.head.size, LITTLE_ENDIAN.meta.size)
        layout = BIG_ENDIAN if content.startswith(_MAGIC.to_bytes(4, "big")) else LITTLE_ENDIAN
        if len(content) == layout.meta.size:
            magic, _, page_size, _, root, _, _, pages, transaction, checksum = layout.meta.unpack(content)
            has_page_size = 0 < page_size <= MOST_PAGE_BYTES and offset in {0, page_size}
            if magic == _MAGIC and has_page_size and checksum == _fnv(content[:-8]):
                metas[transaction] = Meta(layout, page_size, root, pages)
                if offset:
                    break
    if not metas:
        raise ValueError("not a database of etcd: it has no valid meta page")
    return metas[max(metas)]


def _fnv(content: bytes) -> int:
    """Return the 64-bit FNV-1a hash."""
    checksum = 0xCBF29CE484222325
    for byte in content:
        checksum = (checksum ^ byte) * 0x100000001B3 % 2**64
    return checksum


def read_page(read: Read, meta: Meta, number: int) -> bytes:
    """Return a page with the further ones that belong to it."""
    if number >= meta.pages:
        raise ValueError(f"{_DAMAGED}: a page points outside of the file")
    page = read(number * meta.page_size, meta.page_size)
    *_, further_pages = meta.layout.head.unpack_from(page)
    check_page_size(meta, number, further_pages)
    return page + read((number + 1) * meta.page_size, further_pages * meta.page_size) if further_pages else page


def check_page_size(meta: Meta, number: int, further_pages: int) -> None:
    """Refuse a page that claims too many further ones, before they are read into memory."""
    if further_pages >= meta.pages:
        raise ValueError(f"{_DAMAGED}: page {number} is larger than the file")
    if further_pages * meta.page_size > MOST_PAGE_BYTES:
        raise ValueError(f"{_DAMAGED}: page {number} is larger than the limit of {MOST_PAGE_BYTES // 2**20} MiB")


def _walk_tree(read: Read, meta: Meta, page: bytes, depth: int, visited: set[int]) -> Iterator[tuple[bytes, bytes]]:
    """Yield the keys and values in the tree below a page.

    No byte is used twice. Otherwise, a few pages that name each other many times would stand for billions of keys.
    """
    if not depth:
        raise ValueError(f"{_DAMAGED}: its tree has more than {_DEPTH} levels")
    unused = len(page)
    layout = meta.layout
    _, flags, count, _ = layout.head.unpack_from(page)
    elements = layout.branch if flags & IS_BRANCH else layout.leaf
    for position in range(layout.head.size, layout.head.size + count * elements.size, elements.size):
        if flags & IS_BRANCH:
            *_, child = layout.branch.unpack_from(page, position)
            below = read_page(read, meta, child)
            numbers = range(child, child + max(1, len(below) // meta.page_size))
            if not visited.isdisjoint(numbers):
                raise ValueError(f"{_DAMAGED}: page {child} is used twice")
            visited.update(numbers)
            yield from _walk_tree(read, meta, below, depth - 1, visited)
        else:
            _, offset, key_size, value_size = layout.leaf.unpack_from(page, position)
            unused -= key_size + value_size
            if unused < 0:
                raise ValueError(f"{_DAMAGED}: the values of a page are larger than the page")
            value = position + offset + key_size
            yield page[position + offset : value], page[value : value + value_size]
