"""What matters about a machine beside its member: what starts at boot, and which other etcds run. Pure: no I/O."""

from typing import NamedTuple

from nornir_etcd.etcd.answers import MemberInfo
from nornir_etcd.unknown import Maybe


class Starter(NamedTuple):
    """A service of systemd that a member needs: its own, the kubelet, or the container runtime."""

    unit: str
    state: str  # as `systemctl is-enabled` prints it; empty if there is no such unit
    starts: bool  # at boot: it is enabled, or a unit that starts wants it


class Boot(NamedTuple):
    """What becomes of a member when its machine starts."""

    starters: tuple[Starter, ...] | None  # None: the machine has no systemd
    file_system: str  # type of the data directory's file system; empty if there is no such directory


class OtherMember(NamedTuple):
    """A member of a cluster that is not in the inventory, as one of its machines sees it."""

    info: MemberInfo
    is_here: bool  # it runs on that machine
    healthy: bool | None  # None: unknown
    connected: Maybe[frozenset[int]]  # the IDs of the peers that it is connected to


class OtherEtcd(NamedTuple):
    """An etcd on a member's machine that is not in the inventory."""

    label: str  # its service or its name, and its process
    members: Maybe[tuple[OtherMember, ...]]
    starter: Starter | None = None  # None if no service runs it
