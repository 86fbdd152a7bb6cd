"""The facts about a member's machine that matter for a reboot: what starts and mounts at boot, and other etcds."""

from collections.abc import Mapping
from typing import NamedTuple

from nornir_etcd.etcd.answers import MemberInfo
from nornir_etcd.unknown import Maybe

FSTAB = "/etc/fstab"


class Starter(NamedTuple):
    """A systemd service that a member needs in order to start: etcd's own, the kubelet, or the container runtime."""

    unit: str
    state: str  # as `systemctl is-enabled` prints it; empty if there is no such unit
    starts: bool  # whether the service starts at boot: it is enabled, or a unit that starts wants it


class MountedFileSystem(NamedTuple):
    """A file system that is mounted now."""

    path: str
    source: str
    type: str
    device: str  # major:minor
    root: str  # the folder of the file system that is mounted


class MountEntry(NamedTuple):
    """A line of fstab, or a mount unit."""

    source: str  # a tag such as UUID= is given as its link in /dev/disk
    path: str
    type: str
    options: frozenset[str]  # only the options that matter at boot, because other options may hold a password
    origin: str = FSTAB  # where the entry is defined: fstab, or the name of a mount unit


class DiskUnit(NamedTuple):
    """A systemd mount, automount, swap or target unit. systemd also has units for what was mounted without it."""

    name: str
    entry: MountEntry
    state: str  # as `systemctl is-enabled` prints it; empty if it has no file
    is_from_fstab: bool  # whether the unit was generated from fstab when systemd last read that file
    wanted_by: tuple[str, ...]  # the units that want or require this unit
    active_since: int  # microseconds since the kernel started; 0 if it has no such time
    was_started: bool  # whether systemd has mounted it, instead of only noticing the mount


class Disks(NamedTuple):
    """The file systems and swap that a machine uses now, and those that it would mount at boot."""

    mounted: tuple[MountedFileSystem, ...] = ()  # in the order of the kernel, without those of containers
    fstab: tuple[MountEntry, ...] = ()
    units: Mapping[str, DiskUnit] = {}  # by name; none without systemd
    swaps: tuple[str, ...] = ()  # the host's own active swap; a host in a container also sees its machine's
    real: Mapping[str, str] = {}  # the real path of each path, with links resolved
    missing: frozenset[str] = frozenset()  # the paths in fstab and in units that do not exist
    program: str = ""  # the real path of the running etcd's binary, unless it is in a container
    wal: str = ""  # the real path of the running etcd's WAL folder, unless it is in a container


class KubeletStart(NamedTuple):
    """The facts that decide whether the kubelet would start again, for example after a reboot."""

    config: str = ""  # path of its configuration file
    problem: str = ""  # why the kubelet would not start; empty if no reason is known
    accepts_swap: bool | None = None  # also true if something switches swap off at boot; None: unknown
    last_error: str = ""  # the kubelet's last logged error about itself or etcd's Pod; only read if etcd is down
    has_failed: bool = False  # whether the kubelet is down although nobody has stopped it


class RuntimeStart(NamedTuple):
    """The facts that decide whether the container runtime would start. Only containerd shows its configuration."""

    config: str = ""  # path of its configuration file
    problem: str = ""  # why the runtime would not start, or would run no Pods
    root: str = ""  # the folder with its images
    sandbox_image: str = ""  # the sandbox image that the runtime will use after its next start
    present_sandbox_images: tuple[str, ...] = ()  # the candidates for the sandbox image that it uses now
    digests: frozenset[str] = frozenset()  # the digests of all its images, including images without a tag
    is_running: bool = True


class Boot(NamedTuple):
    """The facts that decide whether a member comes back after its machine reboots."""

    starters: tuple[Starter, ...] | None  # None: the machine has no systemd
    file_system: str  # type of the data directory's file system; empty if there is no such directory
    disks: Disks = Disks()
    kubelet: KubeletStart | None = None  # None if the member needs no kubelet
    runtime: RuntimeStart | None = None
    booted: float = 0.0  # when init was started, in seconds since the epoch, host's clock; 0 if unknown


class OtherMember(NamedTuple):
    """A member of an etcd cluster that is not in the inventory, as seen from a machine that hosts both clusters."""

    info: MemberInfo
    is_here: bool  # whether the member runs on that machine
    healthy: bool | None  # None: unknown
    connected: Maybe[frozenset[int]]  # the IDs of the peers that it is connected to


class OtherEtcd(NamedTuple):
    """An etcd that shares a member's machine, but is not in the inventory."""

    label: str  # the description for messages: its service or its name, and its process
    members: Maybe[tuple[OtherMember, ...]]
    starter: Starter | None = None  # None if no service runs it
