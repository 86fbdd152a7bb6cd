"""Reads a database once from start to end, such as a snapshot that is too large or too secret to keep.

The pages arrive in no useful order, between free pages that look the same. So the caller shrinks each page that looks
like a leaf of revisions to what it needs. The other pages of the trees are few, and are kept whole. At the end, they
show which leaves count, and in which order.
"""

import struct
from collections.abc import Callable, Iterator
from typing import Final

from nornir_etcd.etcd.database import IS_BRANCH, MAX_PAGE_BYTES, META_BYTES, Meta, find_bucket, read_meta
from nornir_etcd.etcd.revisions import IS_LEAF, is_revision

_DAMAGED: Final = "a damaged database of etcd"


class PassingDatabase[Leaf]:
    """A database whose leaves of revisions are shrunk as they arrive.

    Args:
        shrink: gets the meta page, a page's number and its bytes, which it must not keep. It returns what is needed of
            the page, or raises ValueError, IndexError or struct.error if the page is damaged.
    """

    def __init__(self, shrink: Callable[[Meta, int, memoryview], Leaf]) -> None:
        self._shrink = shrink
        self._unread = bytearray()
        self._meta: Meta | None = None
        self._start = b""
        self._leaves: list[Leaf | None] = []  # One entry for each page.
        self._pages: dict[int, bytes] = {}  # The other pages that may be part of a tree.

    def update(self, chunk: bytes) -> None:
        """Add the next bytes of the database. Raise ValueError if it is not one."""
        self._unread += chunk
        if self._meta or len(self._unread) >= META_BYTES:
            self._read_pages()

    def finish(self) -> Iterator[Leaf]:
        """Yield the shrunk leaves of the tree of revisions, in its order. Raise ValueError if the database is damaged.

        Each page is dropped, so none can be used twice.
        """
        self._read_pages()
        try:
            meta, root, inline_page = find_bucket(self.read, b"key")
            if not root:
                yield self._shrink(meta, 0, memoryview(inline_page))
                return
            head = meta.layout.head
            branch = meta.layout.branch
            numbers = [root]
            while numbers:
                number = numbers.pop()
                if (leaf := self._leaves[number]) is not None:
                    self._leaves[number] = None
                    yield leaf
                    continue
                page = self._pages.pop(number, b"")
                _, flags, count, _ = head.unpack_from(page)
                if not flags & IS_BRANCH:
                    raise ValueError(f"{_DAMAGED}: page {number} has something else than revisions")
                children = branch.iter_unpack(page[head.size : head.size + count * branch.size])
                numbers += reversed([child for *_, child in children])
        except (struct.error, IndexError) as error:
            raise ValueError(f"{_DAMAGED}: a page of its tree is missing or incomplete") from error

    def read(self, start: int, size: int) -> bytes:
        """Read from the pages of the other buckets. `read_page` asks for a page, and then for its overflow pages."""
        if self._meta is None or start < 2 * self._meta.page_size:
            return self._start[start : start + size]
        number = start // self._meta.page_size
        if number in self._pages:
            return self._pages[number][:size]
        return self._pages.get(number - 1, b"")[self._meta.page_size :]

    def _read_pages(self) -> None:
        """Shrink or keep all pages that have arrived whole."""
        data = self._unread
        if self._meta is None:
            self._start = bytes(data[:META_BYTES])
            self._meta = read_meta(self.read)
        meta = self._meta
        page_size = meta.page_size
        head_at = meta.layout.head.unpack_from
        leaves = self._leaves
        start = 0
        with memoryview(data) as view:
            while start + page_size <= len(data):
                number, flags, _, overflow_pages = head_at(data, start)
                leaf = None
                if number == len(leaves) and flags in {IS_BRANCH, IS_LEAF}:
                    end = start + (1 + overflow_pages) * page_size
                    is_possible = number + overflow_pages < meta.pages and end - start <= MAX_PAGE_BYTES
                    if is_possible and end > len(data):
                        break
                    if is_possible:
                        leaf = self._shrink_or_keep(meta, number, view[start:end])
                # The overflow pages are not skipped: if this page is free, they may be in use again.
                leaves.append(leaf)
                start += page_size
        del data[:start]

    def _shrink_or_keep(self, meta: Meta, number: int, page: memoryview) -> Leaf | None:
        try:
            if _has_revisions(meta, page):
                return self._shrink(meta, number, page)
        except struct.error, IndexError, ValueError:  # Damage only matters if the tree has this page.
            return None
        self._pages[number] = bytes(page)
        return None


def _has_revisions(meta: Meta, page: memoryview) -> bool:
    """Return whether a page is a leaf of revisions, judging by its first key."""
    head = meta.layout.head
    _, flags, count, _ = head.unpack_from(page)
    if flags & IS_BRANCH:
        return False
    _, offset, key_size, _ = meta.layout.leaf.unpack_from(page, head.size)
    return not count or is_revision(page, head.size + offset, key_size)
