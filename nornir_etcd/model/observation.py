"""An observation: the state of hosts and etcd as it was read.

If a value could not be read, it is an `Unknown` with the reason, never a guess. `observe` takes observations; `plan`
and `verify` evaluate them.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Literal, NamedTuple

from nornir_etcd.etcd.answers import Alarm, HashKv, MemberInfo, MemberList, MemberStatus, Metrics, Probes
from nornir_etcd.exceptions import RemoteError
from nornir_etcd.model.denial import Denial
from nornir_etcd.model.facts import Fact
from nornir_etcd.model.refusal import Refusal
from nornir_etcd.model.start import LastStart
from nornir_etcd.model.stuck import ProcessView
from nornir_etcd.unknown import NOT_READ, Maybe, Unknown

if TYPE_CHECKING:
    from nornir_etcd.deployment.files.pod import Mount
    from nornir_etcd.deployment.runtimes.container import Container
    from nornir_etcd.etcd.log_entries import LogEntry
    from nornir_etcd.etcd.raft_log import RaftLog
    from nornir_etcd.model.apiserver import ApiServer
    from nornir_etcd.model.exposure import Exposure, ExposureTarget
    from nornir_etcd.model.machine import Boot, OtherEtcd
    from nornir_etcd.model.selinux import AccessDenial


MAX_CLOCK_OFFSET_SECONDS = 1.0
"""Maximum seconds between a host's clock and those of the controller and the other members. etcd itself warns about
larger differences between peers (maxClockDifference, "prober found high clock drift",
https://github.com/etcd-io/etcd/blob/v3.5.16/server/etcdserver/api/rafthttp/probing_status.go). Also, a new certificate
is not yet valid on a host whose clock is behind the issuer's."""


class EndpointObservation(NamedTuple):
    """The answers of one member's etcd to the controller's queries."""

    client_port: Maybe[bool] = NOT_READ  # whether a TCP connection to the client port succeeds
    peer_port: Maybe[bool] = NOT_READ
    served_client: Maybe[bytes] = NOT_READ  # PEM of the certificate served on the client port
    served_peer: Maybe[bytes] = NOT_READ
    status: Maybe[MemberStatus] = NOT_READ
    members: Maybe[MemberList] = NOT_READ
    alarms: Maybe[tuple[Alarm, ...]] = NOT_READ
    read_seconds: Maybe[float] = NOT_READ  # latency of a linearizable read
    # The following values are only read on request: see `Fact`.
    hash: Maybe[HashKv] = NOT_READ
    metrics: Maybe[Metrics] = NOT_READ
    probes: Maybe[Probes] = NOT_READ
    compact_revision: Maybe[int] = NOT_READ  # only read if maintenance may be due; 0 if it was never compacted
    cluster_version: Maybe[str] = NOT_READ  # the field `etcdcluster` of /version
    auth: Maybe[bool] = NOT_READ  # whether authentication by user and role is on
    blind: Unknown | None = None  # why the controller cannot connect; the member may still serve others
    is_other_server: bool = False  # whether the server on the client port is certainly not etcd
    replaced_cluster: int = 0  # the ID of a replaced cluster that runs here again; its answers are discarded
    via: Literal["direct", "ssh"] = "direct"  # ssh: through the host's own SSH session
    refusal: Denial | None = None  # why etcd rejects the controller; only some calls, unless `blind` is set


class FileState(NamedTuple):
    """The type, permissions and checksum of one path on a host."""

    kind: Literal["absent", "file", "directory", "link", "other"]
    mode: int = 0
    owner: str = ""  # uid:gid
    size: int = 0
    sha256: str = ""  # the checksum of a file's content, after following links
    target: str = ""  # the target of a link
    mtime: float = 0.0  # seconds since the epoch, host's clock
    closed: int = 0  # the permission bits that give nobody access, because of the file's group or a parent folder
    behind: str = ""  # the file that a link leads to, if root owns every link on the way

    @property
    def open_bits(self) -> int:
        """The permission bits that give access to anybody besides root, the file's owner and etcd's user."""
        return self.mode & 0o077 & ~self.closed

    @property
    def is_open(self) -> bool:
        """Whether every user on the host can read the file."""
        return bool(self.open_bits & 0o004)


class ApiServerState(NamedTuple):
    """The manifest and the containers of a kube-apiserver on a member's host."""

    manifest: Maybe[ApiServer | None]  # None: it runs, but has no manifest in the expected folder
    containers: Maybe[tuple[Container, ...]]  # newest first

    @property
    def container(self) -> Container | None:
        """The newest container, or None if there is none or it is unknown."""
        return self.containers[0] if not isinstance(self.containers, Unknown) and self.containers else None


class KeptData(NamedTuple):
    """Data that was set aside for good, because its member has left, or its cluster was replaced or retired."""

    stamp: str  # when it was set aside, such as 20260102T030405Z
    folder: str  # the path of what was its folder `member`
    node_id: int
    cluster_id: int


class DataDirectory(NamedTuple):
    """A member's data directory, identified by its WAL metadata record. File names prove nothing."""

    state: Literal["absent", "empty", "guard", "member", "other"]  # guard: only an empty `member` directory
    node_id: int = 0
    cluster_id: int = 0
    content: tuple[str, ...] = ()  # the names of the directory's entries, for the report
    restored: tuple[str, ...] = ()  # the tokens of new clusters for which there is restored data not in use
    replaced: tuple[str, ...] = ()  # the tokens of restores that have replaced the data and are not complete
    former: tuple[tuple[int, int], ...] = ()  # member and cluster ID of all data that was set aside on the host
    least_index: int = 0  # the raft index at which the last WAL file begins; etcd begins one every 64 MB
    log_damage: str = ""  # why the folder member/wal identifies no member, although it exists
    kept: tuple[KeptData, ...] = ()  # the data that was set aside for good, even if the directory itself is absent

    @property
    def is_replacing(self) -> bool:
        """Whether the data in place is that of an unfinished restore or recovery."""
        return self.state == "member" and bool(self.replaced)


class Disk(NamedTuple):
    """The raft log and the member list in a member's data, read from its disk when the cluster has no quorum."""

    log: RaftLog
    written_at: float  # when etcd last wrote to the log, in seconds since the epoch, host's clock
    members: tuple[MemberInfo, ...]  # the member list that is stored in the database


class ClockOffset(NamedTuple):
    """The host's clock minus the controller's, in seconds, as a range (because a round trip takes time)."""

    low: float
    high: float

    @property
    def least(self) -> float:
        """The minimum difference between the clocks in seconds."""
        return max(self.low, -self.high, 0.0)

    @property
    def most(self) -> float:
        """The maximum difference between the clocks in seconds."""
        return max(-self.low, self.high)

    def narrowed(self, later: ClockOffset) -> ClockOffset:
        """Return the intersection of two measured ranges, or the later range if the clock was changed in between."""
        low = max(self.low, later.low)
        high = min(self.high, later.high)
        return ClockOffset(low, high) if low <= high else later


class Kubelet(NamedTuple):
    """A kubelet on the host, and its folder for static Pods."""

    pid: int
    verdict: Literal["same", "other", "unset", "unreadable"]  # same: the kubelet watches the manifest's folder
    source: str  # source of the path: a configuration file or a flag
    path: str  # path of the folder; empty if unknown
    runtime: str = ""  # the CRI endpoint, such as unix:///run/containerd/containerd.sock; empty if not configured


class Manifests(NamedTuple):
    """The files beside etcd's manifest in the folder for static Pods. The kubelet treats every file there as a Pod."""

    files: tuple[str, ...]
    etcd: tuple[str, ...]  # files with a Pod or container named etcd


class Listener(NamedTuple):
    """A socket that listens on one of etcd's ports."""

    port: int
    address: str
    pid: int = 0  # 0: unknown owner
    process: str = ""
    cgroup: str = ""  # the cgroup of the process, which names its container or systemd unit
    uid: int = -1  # the user ID of the process


class Process(NamedTuple):
    """The member's running etcd process, as deployment/runtimes/identity.sh has identified it."""

    pid: int
    flags: Maybe[Mapping[str, str]]  # the effective flags, with paths as the process sees them
    mounts: tuple[Mount, ...]  # the mounts through which the process sees the host's files


class Volume(NamedTuple):
    """The file system of a folder, or of its nearest existing parent."""

    folder: str  # the folder that was examined
    free: int  # bytes
    writable: bool
    mount: str  # its mount point
    inodes: int | None = None  # how many more files fit; None: not limited, or unknown


class SpareFile(NamedTuple):
    """A temporary file of etcd in a member's data directory."""

    path: str
    size: int  # bytes on the disk
    mtime: float  # seconds since the epoch, host's clock
    is_open: bool | None  # None if unknown, because not even the database appears to be open


class HostDetails(NamedTuple):
    """A host's properties that matter to etcd. Most of them are only read on request: see `Fact`."""

    offset: Maybe[ClockOffset] = NOT_READ
    missing_tools: Maybe[tuple[str, ...]] = NOT_READ
    runtime: Maybe[str | None] = NOT_READ  # the runtime's own name; None if not queried because etcd runs
    sockets: Maybe[tuple[str, ...]] = NOT_READ  # the sockets of container runtimes
    digests: Maybe[dict[str, frozenset[str]]] = NOT_READ  # tag -> image ID and digests from registries
    kubelets: Maybe[tuple[Kubelet, ...]] = NOT_READ
    manifests: Maybe[Manifests] = NOT_READ
    volumes: Maybe[dict[str, Volume]] = NOT_READ  # by folder
    leftovers: Maybe[dict[str, int]] = NOT_READ  # the bytes that kubeadm's upgrades have left behind, by path
    peers: Mapping[str, Maybe[Literal["open", "refused", "silent"]]] = {}  # the result of connecting, by address
    pullable: Maybe[bool] = NOT_READ  # whether the registry has the image; asked if the host must pull it
    spare_files: Maybe[tuple[SpareFile, ...]] = NOT_READ
    closed: tuple[str, ...] = ()  # the folders above etcd's own that its user cannot enter; only read if etcd is down


@dataclass(frozen=True)
class HostObservation:
    """The state of one host, read over SSH in one round trip."""

    host: str
    error: Unknown | None = None  # set if the host could not be read at all
    refusal: RemoteError | None = None  # the error, if the host refuses the user, or its key is unknown
    uid: int = -1
    hostname: str = ""
    etcd_uid: str = "0"  # the ID of the user who runs etcd; empty if the host has no such user
    clock: float = 0.0  # seconds since the epoch, host's clock
    sudo_seconds: float = 0.0  # how long sudo takes to start a command
    files: dict[str, FileState] = field(default_factory=dict, repr=False)
    texts: dict[str, str] = field(default_factory=dict, repr=False)  # content of files without secrets, by path
    # The public half of private keys as PEM, by path; empty for a key that openssl cannot read.
    public_keys: Mapping[str, str] = field(default_factory=dict, repr=False)
    containers: Maybe[tuple[Container, ...]] = NOT_READ  # newest first
    certificates: tuple[str, ...] = ()  # the paths of the kubespray certificates found, so no setting has to list them
    images: Maybe[dict[str, str]] = NOT_READ  # tag -> image id
    data: Maybe[DataDirectory] = NOT_READ
    data_owners: Maybe[frozenset[int]] = NOT_READ  # user IDs that own the data directory and its content
    # The other services that share etcd's binary, each with the release that it runs.
    beside: Mapping[str, str] = field(default_factory=dict)
    # The OS package of the unit and the binary, by path.
    packages: Maybe[Mapping[str, str]] = field(default_factory=dict)
    listeners: Maybe[tuple[Listener, ...]] = NOT_READ  # the sockets on etcd's ports
    sources: Maybe[tuple[str, ...]] = NOT_READ  # addresses that the host uses to connect to the other members
    has_address: Maybe[bool] = NOT_READ  # whether the member's address is one of the host's
    addresses: Maybe[frozenset[str]] = NOT_READ  # the addresses of the host's interfaces
    apiserver: Maybe[ApiServerState | None] = NOT_READ  # None: the host runs none
    host_details: Maybe[HostDetails] = NOT_READ
    # The reason why each peer rejects the member's TLS handshake, by address.
    handshakes: dict[str, str] = field(default_factory=dict)
    has_selinux: bool = False  # whether SELinux is enforcing or permissive
    denials: tuple[AccessDenial, ...] = ()  # what SELinux has lately denied to etcd or to a runtime
    refuses_ssh: bool = False  # whether nothing listens on its SSH port
    boot: Maybe[Boot] = NOT_READ
    other_etcds: Maybe[tuple[OtherEtcd, ...]] = NOT_READ  # not in the inventory; only read before the machine stops
    process: Process | None = field(default=None, repr=False)  # None: no etcd on its ports is known to be the member
    failure: Refusal | None = field(default=None, compare=False)  # `error` as a refusal, if reading has failed
    # All sockets of the member's process; empty if the process is unclear, or its sockets were not read.
    targets: tuple[ExposureTarget, ...] = ()
    last_start: Maybe[LastStart] | None = field(default=None, repr=False)  # None: it was not asked for

    @property
    def unreadable(self) -> Refusal:
        """The refusal to change this host because it could not be read."""
        reason = self.error.reason if self.error else ""
        return self.failure or Refusal("host.unreadable", self.host, reason.removeprefix(f"{self.host}: "))

    @property
    def container(self) -> Container | None:
        """The newest etcd container, or None if there is none or it is unknown."""
        return self.containers[0] if not isinstance(self.containers, Unknown) and self.containers else None

    @property
    def last_run(self) -> Container | None:
        """The container with etcd's latest log: the newest, or the one before it while the newest is starting."""
        containers = () if isinstance(self.containers, Unknown) else self.containers
        return next((container for container in containers if not container.is_starting), self.container)

    @property
    def pid(self) -> int:
        """The ID of the member's process; 0 if it has none, or that is not known."""
        process = self.process or self.last_start
        return process.pid if isinstance(process, (Process, LastStart)) else 0

    @property
    def has_crashed(self) -> bool:
        """Whether etcd has run on the host and has exited, while its data is or may be there."""
        if self.error is not None or self.container is None or self.container.running:
            return False
        return isinstance(self.data, Unknown) or self.data.state in {"member", "other"}

    @property
    def is_down_since_boot(self) -> bool:
        """Whether etcd's Pod has last run before the host's boot, so its log explains nothing."""
        container = self.last_run
        if container is None or container.running or not container.pod or isinstance(self.boot, Unknown):
            return False
        return 0 < container.created_ns / 1e9 < self.boot.booted <= self.clock

    @property
    def is_idle(self) -> bool:
        """Whether it is certain that no etcd container runs."""
        return not isinstance(self.containers, Unknown) and not any(container.running for container in self.containers)

    def has(self, path: str) -> bool:
        """Whether a path is known to exist."""
        return path in self.files and self.files[path].kind != "absent"

    def lacks(self, path: str) -> bool:
        """Whether a path is known not to exist: it was checked, and is missing."""
        return path in self.files and self.files[path].kind == "absent"

    def real_path(self, path: str) -> str:
        """Return the file that a link of root's leads to; any other path is returned as it is."""
        return (self.files[path].behind if path in self.files else "") or path

    def listens_on(self, *ports: int) -> bool:
        """Whether a process on the host is known to listen on one of these ports."""
        return not isinstance(self.listeners, Unknown) and any(listener.port in ports for listener in self.listeners)


@dataclass(frozen=True)
class ClusterObservation:
    """Everything that was read from the hosts and members of one cluster at one moment."""

    taken_at: float  # seconds since the epoch, controller's clock
    hosts: dict[str, HostObservation]
    endpoints: dict[str, EndpointObservation]  # by host name
    began_at: float = field(default=0.0, kw_only=True)  # when the first host or member was asked, by the same clock
    # What was asked for. A host or a member may still have failed to show it.
    facts: Fact = field(default=Fact.ALL, kw_only=True)
    # Live members that are not in the inventory, by ID; only read if the run is about membership.
    unlisted: dict[int, EndpointObservation] = field(default_factory=dict)
    # The log of an etcd that has data but does not run, by host name; only read to find damaged data.
    crash_logs: dict[str, Maybe[tuple[str, ...]]] = field(default_factory=dict, repr=False)
    # What a host shows about an etcd that runs and does not answer, by host name; only read by a command that checks.
    processes: dict[str, Maybe[ProcessView]] = field(default_factory=dict, repr=False)
    # The entries about lost peers and alarms in each member's log, by host name; only read to date a problem.
    milestones: dict[str, tuple[LogEntry, ...]] = field(default_factory=dict, repr=False)
    # Whether a member's v2 API store is free of custom data, by host name; only checked for an upgrade to 3.6.
    v2_clean: dict[str, Maybe[bool]] = field(default_factory=dict)
    # The end of the raft log on each disk that is left, by host name; only read to recover from a lost quorum.
    disks: dict[str, Maybe[Disk]] = field(default_factory=dict)
    # Whether a client has written to the data of an unfinished restore or recovery, by host name.
    new_writes: dict[str, Maybe[bool]] = field(default_factory=dict)
    # Whether the API servers were asked for their readiness, which is only done before one of them is stopped.
    has_readiness: bool = False
    # The hosts whose API server is ready.
    ready_apiservers: frozenset[str] = frozenset()
    # Why it is not known whether a running API server is ready, by host name.
    unclear_apiservers: dict[str, str] = field(default_factory=dict)
    # What each member serves without a certificate, by host name.
    exposures: dict[str, Exposure] = field(default_factory=dict)

    @property
    def possible_apiservers(self) -> frozenset[str]:
        """The hosts whose API server is ready, or may be."""
        return self.ready_apiservers.union(self.unclear_apiservers)

    @property
    def witnesses(self) -> dict[str, str]:
        """The running etcd containers whose logs may explain a problem, as IDs by host name.

        This is empty unless a member does not answer or there is an alarm.
        """
        endpoints = self.endpoints.values()
        is_silent = any(
            isinstance(endpoint.status, Unknown) or endpoint.peer_port is not True for endpoint in endpoints
        )
        has_alarm = any(not isinstance(endpoint.alarms, Unknown) and endpoint.alarms for endpoint in endpoints)
        containers = {name: host.container for name, host in self.hosts.items() if is_silent or has_alarm}
        return {name: container.id for name, container in containers.items() if container and container.running}
