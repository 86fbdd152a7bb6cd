"""What matters about a machine beside its member: what starts at boot, and which other etcds run."""

from collections.abc import Mapping
from typing import NamedTuple

from nornir_etcd.etcd.answers import MemberInfo
from nornir_etcd.unknown import Maybe

FSTAB = "/etc/fstab"


class Starter(NamedTuple):
    """A service of systemd that a member needs: its own, the kubelet, or the container runtime."""

    unit: str
    state: str  # as `systemctl is-enabled` prints it; empty if there is no such unit
    starts: bool  # at boot: it is enabled, or a unit that starts wants it


class Mounted(NamedTuple):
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
    options: frozenset[str]  # only those that matter at boot: others may hold a password
    origin: str = FSTAB  # or the unit's name


class DiskUnit(NamedTuple):
    """What systemd knows about a mount, an automount, swap or a target. It also lists what others have mounted."""

    name: str
    entry: MountEntry
    state: str  # as `systemctl is-enabled` prints it; empty if it has no file
    is_from_fstab: bool  # as fstab was when systemd last read it
    wanted_by: tuple[str, ...]  # including the units that require it
    active_since: int  # microseconds since the kernel started; 0 if it has no such time
    was_started: bool  # systemd has mounted it, and not only noticed it


class Disks(NamedTuple):
    """What a machine has mounted, and what it would mount at boot."""

    mounted: tuple[Mounted, ...] = ()  # in the order of the kernel, without those of containers
    fstab: tuple[MountEntry, ...] = ()
    units: Mapping[str, DiskUnit] = {}  # by name; none without systemd
    swaps: tuple[str, ...] = ()  # active, and the host's own: a container also sees those of its machine
    real: Mapping[str, str] = {}  # paths after following links
    missing: frozenset[str] = frozenset()  # the paths in fstab and in units that do not exist
    program: str = ""  # real path of the running etcd, unless it is in a container
    wal: str = ""  # the same for the folder of its WAL


class KubeletStart(NamedTuple):
    """What the kubelet would start with."""

    config: str = ""  # path of its configuration file
    problem: str = ""  # why it could not start
    accepts_swap: bool | None = None  # also true if something switches swap off at boot; None: unknown
    last_error: str = ""  # in its log, about itself or etcd's Pod; only read if etcd does not run
    has_failed: bool = False  # it does not run, although nobody has stopped it


class RuntimeStart(NamedTuple):
    """What the container runtime would start with. Only containerd shows its configuration."""

    config: str = ""  # path of its configuration file
    problem: str = ""  # why it could not start, or would run no Pods
    root: str = ""  # the folder with its images
    sandbox_image: str = ""  # after its next start
    present_sandbox_images: tuple[str, ...] = ()  # the running one uses one of these
    digests: frozenset[str] = frozenset()  # of all its images, including those without a tag
    is_running: bool = True


class Boot(NamedTuple):
    """What becomes of a member when its machine starts."""

    starters: tuple[Starter, ...] | None  # None: the machine has no systemd
    file_system: str  # type of the data directory's file system; empty if there is no such directory
    disks: Disks = Disks()
    kubelet: KubeletStart | None = None  # None: the member needs none
    runtime: RuntimeStart | None = None
    booted: float = 0.0  # when init was started, in seconds since the epoch, host's clock; 0 if unknown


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
