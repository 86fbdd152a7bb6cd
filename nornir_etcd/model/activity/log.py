"""What a member's log says about slowness, summed up on its host."""

from typing import Literal, NamedTuple

EventKind = Literal[
    "slow_request",  # "apply request took too long", for a request of any size
    "large_read",  # a slow read of at least `LARGE_READ_BYTES` or `LARGE_READ_KEYS`
    "slow_write",  # a slow put, delete or transaction
    "timeout",  # "request timed out", or a read that waited too long for the leader
    "slow_fsync",  # "slow fdatasync"
    "late_heartbeat",  # the leader sent a heartbeat too late
    "election",  # this member became the leader
    "peer_lost",  # "peer became inactive"
    "start",  # the member started
    "defragmentation",
    "compaction",
    "snapshot",  # the database was sent to a client or a peer
]

LARGE_READ_BYTES = 1024 * 1024
LARGE_READ_KEYS = 5000


class LogEvents(NamedTuple):
    """Events of one kind, with the same key and client, that ended in the same part of the period.

    etcd logs up to three lines about a request. It counts once in each kind that it belongs to.
    """

    kind: EventKind
    first_at: float
    last_at: float
    occurrences: int
    seconds: float = 0.0
    """The sum of their durations."""
    longest_seconds: float = 0.0
    key: str = ""
    """Where a read began, or what was written. Many different keys are cut to their prefix."""
    size_bytes: int = 0
    """The sum of the responses for reads, of the values for writes, and of the snapshots."""
    key_count: int = 0
    """The sum of the keys that reads have returned or counted."""
    client: str = ""
    """The client's IP address; empty if the log does not have it."""


class LogDigest(NamedTuple):
    """The events in a member's log during a period."""

    events: tuple[LogEvents, ...]
    unread: tuple[str, ...] = ()
    """What is missing and why, such as "the log before 02:10 UTC: it was rotated"."""
