"""What `undelete` needs of etcd's history, and of a backup."""

from collections.abc import Iterable
from dataclasses import dataclass, field
from typing import Protocol


@dataclass(frozen=True)
class Version:
    """A key between two of its changes.

    Attributes:
        created: the revision that created it.
        modified: the one that wrote this value.
        value: as it is stored.
    """

    created: int
    modified: int
    value: bytes = field(repr=False)


class Source(Protocol):
    """The revisions of a database since its last compaction.

    Attributes:
        name: as reports show it.
        revision: the newest one.
        is_remote: whether each question waits for a network. Only then it is asked from several threads.
    """

    name: str
    revision: int
    is_remote: bool

    def last_alive(self, key: bytes, until: int) -> int:
        """Return the last revision up to `until` at which a key existed; 0 if there is none."""

    def version(self, key: bytes, revision: int) -> Version | None:
        """Return a key at a revision; None if it did not exist, or the revision is not kept."""

    def keys(self, prefix: bytes, revision: int) -> Iterable[bytes]:
        """Return the keys with a prefix at a revision, sorted, without those that have a lease."""

    def former_keys(self, prefix: bytes) -> Iterable[bytes]:
        """Return the keys with a prefix that were deleted at some revision. Others may be among them."""
