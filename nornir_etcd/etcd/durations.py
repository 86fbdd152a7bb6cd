"""How long etcd's work may take: reading a whole database, and electing itself."""

SLOWEST_BYTES_PER_SECOND = 5_000_000
"""The speed below which such work counts as stuck. It is half of what etcd's guide to hardware asks of a disk."""
QUICK_ELECTION = {"heartbeat-interval": "10", "election-timeout": "50"}
"""The flags of a temporary etcd without peers. Even that waits for up to one election timeout before it serves."""


def seconds_to_read(size: int) -> int:
    """Return the seconds to add to a time limit, if etcd or its tools must read or write this many bytes."""
    return size // SLOWEST_BYTES_PER_SECOND
