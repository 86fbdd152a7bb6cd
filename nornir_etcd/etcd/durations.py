"""Time limits for work in which etcd reads its whole database and shows no progress."""

SLOWEST_BYTES_PER_SECOND = 5_000_000
"""The speed below which such work counts as stuck. It is half of what etcd's guide to hardware asks of a disk."""


def seconds_to_read(size: int) -> int:
    """Return the seconds to add to a time limit, if etcd or its tools must read or write this many bytes."""
    return size // SLOWEST_BYTES_PER_SECOND
