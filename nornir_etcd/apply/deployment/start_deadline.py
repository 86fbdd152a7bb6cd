"""Decides how long a started member may stay silent.

etcd reads its whole database before it answers, and may first have to receive it from the leader. Receiving shows as a
growing file, so it renews the time limit. Reading shows nothing, so it gets time by size.
"""

from dataclasses import dataclass

from nornir_etcd.etcd.durations import seconds_to_read
from nornir_etcd.observe.database_sizes import DatabaseSizes


@dataclass
class StartDeadline:
    """The time limit for a member's first answer. All times are those of `time.monotonic`."""

    seconds: int  # This is the limit for an empty database.
    began: float
    is_running: bool = True  # A member that has crashed reads nothing, so it gets no additional time.
    _size: int = 0
    _most_received: int | None = None
    _receiving_seconds: float = 0.0

    @property
    def allowed_seconds(self) -> float:
        """The time from `began` until the member counts as failed."""
        if not self.is_running:
            return self.seconds
        return self._receiving_seconds + self.seconds + seconds_to_read(self._size)

    @property
    def end(self) -> float:
        """The time at which the member counts as failed."""
        return self.began + self.allowed_seconds

    def record(self, sizes: DatabaseSizes, now: float) -> None:
        """Take a new reading into account. A transfer that starts over only advances once it gets further."""
        self._size = max(self._size, *sizes)
        if self._most_received is None:  # An earlier start may have left these files.
            self._most_received = sizes.received
        elif sizes.received > self._most_received:
            self._most_received = sizes.received
            self._receiving_seconds = now - self.began
