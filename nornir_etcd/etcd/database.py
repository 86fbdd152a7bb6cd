"""Reads the member list and the raft position from a member's database file, without a running etcd.

The file `member/snap/db` may have several GiB, be on another machine, and be damaged. So the caller passes a function
that reads byte ranges (`Read`), and this module asks only for the pages that it needs.

The format is bbolt's (go.etcd.io/bbolt: page.go, bucket.go, node.go). The file begins with two meta pages, and the
valid one with the later transaction counts. It points to a B+ tree of buckets, and each bucket is a B+ tree of keys. A
page whose content does not fit continues in overflow pages. Numbers have the byte order of the machine that wrote the
file.

The invariant is that a damaged file cannot cause unbounded work. Page numbers, page sizes and the depth of a tree are
checked before use, and a walk refuses a page that it has already visited.

For example, `last_applied_entry` might take these steps:

1. The meta pages have the transactions 40 and 41. Transaction 41 names page 7 as the root.
2. Page 7 lists the buckets. The bucket `meta` is small, so its only page is stored inline, right there.
3. That page has the keys `term` = 3 and `consistent_index` = 1200, so the result is (3, 1200).
"""

import json
import struct
from collections.abc import Callable, Iterator
from typing import BinaryIO, Final, NamedTuple

from nornir_etcd.etcd.answers import MemberInfo

Read = Callable[[int, int], bytes]
"""A function `read(offset, size)` that returns `size` bytes of the database file, or fewer at the file's end."""

_MAGIC: Final = 0xED0CDAED
IS_BRANCH: Final = 1
_PAGE_SIZES: Final = (4096, 8192, 16384, 32768, 65536)  # bbolt uses the page size of the machine that created the file.
META_BYTES: Final = 2 * max(_PAGE_SIZES)
"""The bytes at the start of a file that have both meta pages, whatever the size of a page."""
_MAX_TREE_DEPTH: Final = 16
MAX_PAGE_BYTES: Final = 256 * 2**20
"""The maximum size of a page including its overflow pages, which are read into memory together.

A page has only a few values, and by default a value has at most 1.5 MiB.
"""
_DAMAGED: Final = "a damaged database of etcd"


class BoltLayout(NamedTuple):
    """The binary structures of a bbolt file in one byte order."""

    is_big_endian: bool
    meta: struct.Struct  # magic, version, page size, flags, root, sequence, freelist, pages, txid, checksum
    head: struct.Struct  # page ID, flags, number of elements, number of overflow pages
    branch: struct.Struct  # position of the key, its size, page ID
    leaf: struct.Struct  # flags, position of the key, size of key and value
    bucket: struct.Struct  # root page, sequence; if the root is 0, the bucket's page follows inline


LITTLE_ENDIAN, BIG_ENDIAN = (
    BoltLayout(order == ">", *(struct.Struct(order + fields) for fields in ("IIIIQQQQQQ", "QHHI", "IIQ", "IIII", "QQ")))
    for order in "<>"
)


class Meta(NamedTuple):
    """The content of bbolt's meta page for the latest transaction."""

    layout: BoltLayout
    page_size: int
    root: int  # The number of the page at the root of the tree of buckets.
    pages: int

    @property
    def size(self) -> int:
        """The total size of the database's pages in bytes. The file may be larger."""
        return self.page_size * self.pages


def file_reader(file: BinaryIO) -> Read:
    """Return a `Read` function for an open local file."""

    def read(start: int, size: int) -> bytes:
        file.seek(start)
        return file.read(size)

    return read


def last_applied_entry(read: Read) -> tuple[int, int]:
    """Return the term and the index of the last raft entry in a database. A missing number is 0.

    etcd 3.4 saves no term, and saves the index only when a key changes. Later releases save both with every entry
    (server/etcdserver/cindex).

    Args:
        read: a function that reads from `member/snap/db`. It is called about four times, for one page each.

    Raises:
        ValueError: the file is not a database, or is damaged.
    """
    meta = dict(read_bucket(read, b"meta"))
    term, index = (int.from_bytes(meta.get(name, b""), "big") for name in (b"term", b"consistent_index"))
    return term, index


def stored_cluster_version(read: Read) -> str:
    """Return the cluster's version, such as 3.5.0, as a database has it; empty if the members have not agreed on one.

    Raises:
        ValueError: the file is not a database, or is damaged.
    """
    return dict(read_bucket(read, b"cluster")).get(b"clusterVersion", b"").decode()


def members_in_database(read: Read) -> tuple[MemberInfo, ...]:
    """Return the members that a database lists.

    After a restore, the list may include members of the previous cluster: see `membership.current_members`.

    Raises:
        ValueError: the file is not a database, or is damaged.
    """
    return tuple(_parse_member(key, value) for key, value in read_bucket(read, b"members"))


def _parse_member(key: bytes, value: bytes) -> MemberInfo:
    """Parse an entry of the bucket `members`: the JSON of Member in server/etcdserver/api/membership/member.go."""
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


def is_etcd_database(read: Read) -> bool:
    """Return whether a bbolt file has etcd's bucket `key`, since other programs use bbolt too.

    Raises:
        ValueError: the file is not a database, or is damaged.
    """
    try:
        return bool(bucket_root(read, b"key")[1])
    except struct.error as error:
        raise ValueError("a damaged database: its first page of buckets is incomplete") from error


def lease_count(read: Read) -> int:
    """Return the number of leases in a database. A damaged file raises ValueError."""
    return sum(1 for _ in read_bucket(read, b"lease"))


def compact_revision(read: Read) -> int:
    """Return the revision up to which a database is compacted, or 0. A damaged file raises ValueError.

    A compaction counts as soon as it is scheduled: etcd refuses older revisions from then on, may have removed some of
    them, and resumes the work when it starts (server/storage/mvcc/kvstore.go). --mark-compacted only schedules one.
    """
    return max(compactions(read))


def compactions(read: Read) -> tuple[int, int]:
    """Return the revisions of the last scheduled and the last finished compaction; 0 for none."""
    meta = dict(read_bucket(read, b"meta"))
    scheduled, finished = (meta.get(name, b"")[:8] for name in (b"scheduledCompactRev", b"finishedCompactRev"))
    return int.from_bytes(scheduled, "big"), int.from_bytes(finished, "big")


def current_revision(read: Read) -> int:
    """Return the revision at which etcd would start on a database. A damaged file raises ValueError."""
    newest, _ = next(read_bucket(read, b"key", reverse=True), (b"", b""))
    # An empty etcd is at revision 1, and a compaction may have removed the newest revisions.
    return max(1, int.from_bytes(newest[:8], "big"), compact_revision(read))


def bucket_root(read: Read, name: bytes) -> tuple[Meta, bytes]:
    """Return the meta page and the root page of a bucket. The root page is empty if there is no such bucket.

    Raises:
        ValueError, struct.error: the file is not a database, or is damaged.
    """
    meta, number, inline_page = find_bucket(read, name)
    return meta, read_page(read, meta, number) if number else inline_page


def find_bucket(read: Read, name: bytes) -> tuple[Meta, int, bytes]:
    """Return the meta page, and the number of a bucket's root page, or else 0 and the page that is stored inline."""
    meta = read_meta(read)
    buckets = dict(_walk_tree(read, meta, read_page(read, meta, meta.root), _MAX_TREE_DEPTH, set()))
    if name not in buckets:
        return meta, 0, b""
    number, _ = meta.layout.bucket.unpack_from(buckets[name])
    return meta, number, buckets[name][meta.layout.bucket.size :]


def read_bucket(read: Read, name: bytes, *, reverse: bool = False) -> Iterator[tuple[bytes, bytes]]:
    """Yield the keys and values of a bucket, in the order of the keys. A damaged file raises ValueError."""
    try:
        meta, page = bucket_root(read, name)
        yield from _walk_tree(read, meta, page, _MAX_TREE_DEPTH, set(), reverse=reverse) if page else ()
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
            has_page_size = 0 < page_size <= MAX_PAGE_BYTES and offset in {0, page_size}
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
    """Read a page together with its overflow pages."""
    if number >= meta.pages:
        raise ValueError(f"{_DAMAGED}: a page points outside of the file")
    page = read(number * meta.page_size, meta.page_size)
    *_, overflow_pages = meta.layout.head.unpack_from(page)
    check_page_size(meta, number, overflow_pages)
    return page + read((number + 1) * meta.page_size, overflow_pages * meta.page_size) if overflow_pages else page


def check_page_size(meta: Meta, number: int, overflow_pages: int) -> None:
    """Raise ValueError if a page claims too many overflow pages. Call this before reading them into memory."""
    if overflow_pages >= meta.pages:
        raise ValueError(f"{_DAMAGED}: page {number} is larger than the file")
    if overflow_pages * meta.page_size > MAX_PAGE_BYTES:
        raise ValueError(f"{_DAMAGED}: page {number} is larger than the limit of {MAX_PAGE_BYTES // 2**20} MiB")


def _walk_tree(  # noqa: PLR0913 - the tree, the limits of the walk, and its direction
    read: Read, meta: Meta, page: bytes, levels_left: int, visited: set[int], *, reverse: bool = False
) -> Iterator[tuple[bytes, bytes]]:
    """Yield the keys and values in the tree below a page.

    Pages must not be used twice, and values must fit into their page. Otherwise a few damaged pages that point to each
    other many times could yield billions of keys.
    """
    if not levels_left:
        raise ValueError(f"{_DAMAGED}: its tree has more than {_MAX_TREE_DEPTH} levels")
    unused_bytes = len(page)
    layout = meta.layout
    _, flags, count, _ = layout.head.unpack_from(page)
    elements = layout.branch if flags & IS_BRANCH else layout.leaf
    positions = range(layout.head.size, layout.head.size + count * elements.size, elements.size)
    for position in reversed(positions) if reverse else positions:
        if flags & IS_BRANCH:
            *_, child = layout.branch.unpack_from(page, position)
            child_page = read_page(read, meta, child)
            numbers = range(child, child + max(1, len(child_page) // meta.page_size))
            if not visited.isdisjoint(numbers):
                raise ValueError(f"{_DAMAGED}: page {child} is used twice")
            visited.update(numbers)
            yield from _walk_tree(read, meta, child_page, levels_left - 1, visited, reverse=reverse)
        else:
            _, offset, key_size, value_size = layout.leaf.unpack_from(page, position)
            unused_bytes -= key_size + value_size
            if unused_bytes < 0:
                raise ValueError(f"{_DAMAGED}: the values of a page are larger than the page")
            value_start = position + offset + key_size
            yield page[position + offset : value_start], page[value_start : value_start + value_size]
