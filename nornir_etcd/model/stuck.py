"""What a host shows about an etcd that runs and does not answer."""

from typing import NamedTuple

RESERVED_FILES = 150
"""etcd keeps this many of its files for itself. With the rest in use, a client port accepts no new connection.

See reservedInternalFDNum in https://github.com/etcd-io/etcd/blob/v3.5.16/server/embed/etcd.go.
"""


class Client(NamedTuple):
    """The client with the most connections to a member."""

    name: str  # an address, or a process on the member's host
    connections: int
    total: int  # the connections of all clients


class Thread(NamedTuple):
    """A thread that has not run for a second, and is not waiting for work."""

    state: str  # as in proc(5): D waits for a device, T is stopped, t is traced, S sleeps
    function: str  # the kernel function in which it waits; "0" if the kernel does not say
    file: str  # the file that it has passed to the kernel; empty if that is not known


class ProcessView(NamedTuple):
    """The limits, connections and stuck threads of an etcd process."""

    file_limit: int | None  # None if it is unlimited, or not known
    open_files: int
    waiting: int | None  # the connections to the client port that etcd has not accepted; None if the host lacks `ss`
    client: Client | None
    threads: tuple[Thread, ...]
    is_frozen: bool = False

    @property
    def is_full(self) -> bool:
        """Whether etcd accepts no new client because of its limit of open files. It still serves peers and others."""
        is_at_limit = self.file_limit is not None and self.open_files >= self.file_limit - RESERVED_FILES
        return is_at_limit and self.waiting != 0 and not self.threads and not self.is_frozen
