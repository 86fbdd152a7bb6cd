"""Splits the reading of all keys of a running etcd into Range requests that are cheap for the member.

Two things make a Range request costly. etcd holds all values of its response in memory. And whatever the limit, it
counts all keys up to the range's end, while writes wait for its index: half a second for a million keys (observed with
3.5.30). Pages with an open end would do that thousands of times. So a page's range covers only the keys that share a
prefix with its first key. The prefix gets longer if it has many keys, and shorter if it has few.
"""

from itertools import takewhile
from operator import eq
from string import ascii_lowercase
from typing import NamedTuple

PAGE_BYTES = 512 * 1024
MAX_PAGE_KEYS = 256
"""The maximum number of keys in a page. Sizes are unknown before the values are read, and each may be 1.5 MiB."""
MAX_RANGE_KEYS = 16 * MAX_PAGE_KEYS
"""The number of keys above which a range is narrowed for the next request."""
NO_END = b"\0"
_BOUNDARIES = tuple(f"/registry/{letter}".encode() for letter in ascii_lowercase)
"""Keys that no range crosses, so that even the first request does not count all Kubernetes resources at once."""


class Page(NamedTuple):
    """One Range request in a scan of all keys.

    Attributes:
        key: the first key of the range.
        depth: the length of the prefix that all keys in the range share.
        limit: the maximum number of keys to return.
        large_prefixes: the prefixes of `key` with too many keys for one range, each with its number of unread keys.
    """

    key: bytes = b"\0"
    depth: int = 0
    limit: int = 2
    large_prefixes: tuple[tuple[bytes, int], ...] = ()

    @property
    def range_end(self) -> bytes:
        """The first key after this page's range."""
        prefix = self.key[: self.depth].rstrip(b"\xff")
        ends = [prefix[:-1] + bytes([prefix[-1] + 1])] if prefix else []
        return min([*ends, *(boundary for boundary in _BOUNDARIES if boundary > self.key)], default=NO_END)

    def next_page(self, keys: list[bytes], size: int, count: int) -> Page | None:
        """Return the next page to request, given the response to this page; None if this page was the last.

        Args:
            keys: the keys in the response.
            size: the size of the response in bytes.
            count: the number of keys in the range, regardless of the limit.
        """
        limit = max(1, min(MAX_PAGE_KEYS, 2 * self.limit, PAGE_BYTES * len(keys) // size)) if keys else self.limit
        prefix_counts = (*self.large_prefixes, (self.key[: self.depth], count))
        large = tuple(
            (prefix, unread - len(keys)) for prefix, unread in prefix_counts if unread - len(keys) > MAX_RANGE_KEYS
        )
        if count > len(keys):
            key = keys[-1] + b"\0"
            depth = self.depth
            if count > MAX_RANGE_KEYS:
                depth = max(depth + 1, sum(takewhile(bool, map(eq, keys[0], keys[-1], strict=False))))  # common bytes
        elif (key := self.range_end) == NO_END:
            return None
        else:
            depth = min(self.depth, len(key)) - (count < limit)
        large = tuple(entry for entry in large if key.startswith(entry[0]))
        depth = max(0, depth, *(len(prefix) + 1 for prefix, _ in large))
        return Page(key, min(depth, len(key)), limit, large)
