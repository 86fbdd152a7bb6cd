"""Chooses the ranges in which all keys of a running etcd are read, so that each is little work. Pure: no I/O.

Two things make a range costly. etcd holds all values of its answer in memory. And whatever the limit, it counts all
keys up to the range's end, while writes wait for its index (Revisions in server/storage/mvcc/index.go). Pages with an
open end would count a million keys thousands of times. So a page ends with the keys that share a prefix with its first.
"""

from os.path import commonprefix
from typing import NamedTuple

PAGE_BYTES = 512 * 1024
MOST_KEYS = 256
"""Of a page. The sizes of values are not known before they are read, and each may have 1.5 MiB."""
MOST_COUNTED = 32 * MOST_KEYS
"""A range with more keys than this is narrowed."""
NO_END = b"\0"


class Page(NamedTuple):
    """A range to ask for.

    Attributes:
        key: where it begins.
        depth: the length of the prefix that its keys share; 0: it has no end.
        limit: the most keys to return.
    """

    key: bytes = b"\0"
    depth: int = 0
    limit: int = 2

    @property
    def range_end(self) -> bytes:
        """The first key after it."""
        prefix = self.key[: self.depth].rstrip(b"\xff")
        return prefix[:-1] + bytes([prefix[-1] + 1]) if prefix else NO_END

    def following(self, keys: list[bytes], size: int, count: int) -> "Page | None":
        """Return the next page; None if this was the last.

        Args:
            keys: the keys in the answer.
            size: its bytes.
            count: all keys in the range, regardless of the limit.
        """
        limit = max(1, min(MOST_KEYS, 2 * self.limit, PAGE_BYTES * len(keys) // size)) if keys else self.limit
        if count > len(keys):
            depth = self.depth
            if count > MOST_COUNTED:
                shared = len(commonprefix([keys[0], keys[-1]]))  # noqa: RUF071 - bytes, not paths
                depth = min(len(keys[-1]), max(depth + 1, shared))
            return Page(keys[-1] + b"\0", depth, limit)
        if (end := self.range_end) == NO_END:
            return None
        return Page(end, max(0, min(self.depth, len(end)) - (count < limit)), limit)
