"""What a host's kernel has counted while it was watched. A figure that could not be read is None."""

from typing import NamedTuple


class DiskActivity(NamedTuple):
    """A block device that holds a member's WAL or database."""

    device: str
    """The name that operators know, such as /dev/nvme0n1p2 or /dev/mapper/vg-etcd."""
    bytes_per_second: float | None = None
    """What all processes have read and written, on the whole disk if the device is a part of one."""
    operations_per_second: float | None = None
    busy_share: float | None = None
    """The share of the time in which the disk had requests."""
    limit: str = ""
    """The limit of etcd's cgroup for this device, such as "wiops=20"; empty if there is none."""


class ProcessActivity(NamedTuple):
    """What processes of one name, in one Pod or unit, have used. It includes their children that ended meanwhile."""

    name: str
    pid: int
    """The busiest of them. For a series of short processes, it is the parent that starts them."""
    owner: str = ""
    """Such as "Pod shop/importer-0" or "backup.service"; empty if there is neither."""
    cores: float = 0.0
    disk_bytes_per_second: float = 0.0
    """What they have read from and written to any disk."""
    devices: frozenset[str] | None = None
    """Which of the member's devices they were seen to use: empty if only others, None if none was seen."""
    resident_bytes: int = 0


class LinkActivity(NamedTuple):
    """A member's TCP connections with one peer, as its kernel sees them."""

    peer: str
    """The name of the other member."""
    round_trip_seconds: float | None
    """The lowest smoothed round trip among the connections that have sent something. Delayed ACKs raise the others."""
    sent_segments: int
    resent_segments: int
    """Without those that the peer has reported as duplicates, and that were therefore not lost."""


class ClientActivity(NamedTuple):
    """A member's TCP connections with one client address. Short connections can be missed."""

    address: str
    sent_bytes: int
    """From the member to the client."""
    received_bytes: int
    queued_bytes: int
    """The median of the bytes that waited for the client to read them."""


class HostInterval(NamedTuple):
    """The time between two readings. It is longer than requested if the whole host stood still."""

    ended_at: float
    """In seconds since the epoch, by the controller's clock."""
    seconds: float
    etcd_cores: float | None = None
    waiting_seconds: float | None = None
    """How long etcd's threads were ready to run without a CPU, summed over the threads."""
    throttled_share: float | None = None
    """The share of the interval that consisted of periods in which a CPU limit stopped etcd."""
    busy_share: float | None = None
    """The share of all CPUs' time that was neither idle, nor waiting for I/O, nor stolen."""
    steal_share: float | None = None
    major_faults: int | None = None
    """How often etcd had to wait for a page from the disk or from swap."""
    swapped_in_pages: int | None = None
    """For the whole host."""
    memory_limit_hits: int | None = None
    """How often the memory limit of etcd's cgroup made the kernel reclaim pages."""
    memory_pressure: float | None = None
    """The share of the interval in which tasks waited for memory: in etcd's cgroup if known, else on the host."""
    is_stopped: bool = False
    """Whether etcd was stopped by a signal or a debugger, or was frozen, at the end of the interval."""
    is_waiting_for_disk: bool = False
    """Whether one of its threads was in uninterruptible sleep then, without being frozen."""
    links: tuple[LinkActivity, ...] = ()


class HostActivity(NamedTuple):
    """Everything that was read on one host."""

    intervals: tuple[HostInterval, ...]
    cores: int
    wal_disk: DiskActivity | None = None
    database_disk: DiskActivity | None = None
    etcd: ProcessActivity | None = None
    others: tuple[ProcessActivity, ...] = ()
    """The other processes that used the most CPU, disk or memory."""
    clients: tuple[ClientActivity, ...] = ()
    cpu_limit_cores: float | None = None
    """The lowest limit of etcd's cgroup and its ancestors; None if there is none."""
    memory_limit_bytes: int | None = None
    available_bytes: int | None = None
    """The least memory that the host had available."""
    swapped_bytes: int | None = None
    """The most that etcd had in swap."""
    unread: tuple[str, ...] = ()
    """What could not be read and why, such as "the links: ss is not installed"."""
