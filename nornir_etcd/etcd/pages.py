"""Chooses the ranges in which all keys of a running etcd are read, so that each is little work.

Two things make a range costly. etcd holds all values of its answer in memory. And whatever the limit, it counts all
keys up to the range's end, while writes wait for its index: half a second for a million (observed with 3.5.30). Pages
with an open end would do that thousands of times. So a page ends with the keys that share a prefix with its first one.
The prefix gets longer if it has many keys, and shorter if it has few.
"""

from os.path import commonprefix
from string import ascii_lowercase
from typing import NamedTuple

PAGE_BYTES = 512 * 1024
MOST_KEYS = 256
"""Of a page. The sizes of values are not known before they are read, and each may have 1.5 MiB."""
MAX_RANGE_KEYS = 16 * MOST_KEYS
"""A range with more keys than this is not asked for again."""
NO_END = b"\0"
_CUTS = tuple(f"/registry/{letter}".encode() for letter in ascii_lowercase)
"""No range crosses these, so that even the first one does not count all resources of Kubernetes at once."""


class Page(NamedTuple):
    """A range to ask for.

    Attributes:
        key: where it begins.
        depth: the length of the prefix that its keys share.
        limit: the most keys to return.
        crowds: the prefixes around it that are known to have too many keys, each with the number still to come.
    """

    key: bytes = b"\0"
    depth: int = 0
    limit: int = 2
    crowds: tuple[tuple[bytes, int], ...] = ()

    @property
    def range_end(self) -> bytes:
        """The first key after it."""
        prefix = self.key[: self.depth].rstrip(b"\xff")
        ends = [prefix[:-1] + bytes([prefix[-1] + 1])] if prefix else []
        return min([*ends, *(cut for cut in _CUTS if cut > self.key)], default=NO_END)

    def following(self, keys: list[bytes], size: int, count: int) -> "Page | None":
        """Return the next page; None if this was the last.

        Args:
            keys: the keys in the answer.
            size: its bytes.
            count: all keys in the range, regardless of the limit.
        """
        limit = max(1, min(MOST_KEYS, 2 * self.limit, PAGE_BYTES * len(keys) // size)) if keys else self.limit
        known = (*self.crowds, (self.key[: self.depth], count))
        crowds = tuple((prefix, left - len(keys)) for prefix, left in known if left - len(keys) > MAX_RANGE_KEYS)
        if count > len(keys):
            key = keys[-1] + b"\0"
            depth = self.depth
            if count > MAX_RANGE_KEYS:
                depth = max(depth + 1, len(commonprefix([keys[0], keys[-1]])))  # noqa: RUF071 - bytes, not paths
        elif (key := self.range_end) == NO_END:
            return None
        else:
            depth = min(self.depth, len(key)) - (count < limit)
        crowds = tuple(crowd for crowd in crowds if key.startswith(crowd[0]))
        depth = max(0, depth, *(len(prefix) + 1 for prefix, _ in crowds))
        return Page(key, min(depth, len(key)), limit, crowds)
