"""Hosts in memory with all that unfinished work leaves on them: definitions of both modes, marks and data folders.

An etcd holds the data with which it was started, whatever the folder is called later. A client writes through every
cluster that has a quorum. So a write that is acknowledged on renamed data, or by a second cluster, is missing later.
"""

from __future__ import annotations

import json
import time
from collections.abc import Callable
from dataclasses import dataclass, field, replace
from functools import cache

from nornir_etcd.deployment.runtimes.container import Container
from nornir_etcd.etcd.answers import (
    DamagedDatabase,
    Median,
    MemberInfo,
    MemberList,
    MemberStatus,
    Metrics,
    Probes,
    Quantile,
)
from nornir_etcd.etcd.raft_log import RaftLog
from nornir_etcd.etcd.versions import DOWNGRADES, version_or_none
from nornir_etcd.model.apiserver import parse_apiserver
from nornir_etcd.model.cluster import quorum
from nornir_etcd.model.definition import image_of, starts_alike
from nornir_etcd.model.ids import hexadecimal
from nornir_etcd.model.machine import Boot, Starter
from nornir_etcd.model.observation import (
    ApiServerState,
    ClusterObservation,
    DataDirectory,
    Disk,
    EndpointObservation,
    FileState,
    HostObservation,
    Listener,
)
from nornir_etcd.model.paths import layout
from nornir_etcd.model.state import discard_replaced_answers
from nornir_etcd.observe.hashes import NOT_SCANNED
from nornir_etcd.unknown import Unknown
from tests.unit.builders import HASH, SILENT, Node

REFUSED = EndpointObservation(False, False, SILENT, SILENT, SILENT, SILENT, SILENT, SILENT)
NO_QUORUM = Unknown("context deadline exceeded")
NO_ANSWER = Unknown("no answer within 3 s")
NO_SSH = Unknown("no SSH session")
MIB = 2**20
DAMAGE = {
    "database": "panic: freepages: failed to get all reachable pages",
    "pages": "panic: assertion failed: Page expected to be: 9, but self identifies as 0",
    "log": '{"level":"fatal","msg":"discovery failed","error":"walpb: crc mismatch"}',
    "empty log": '{"level":"panic","msg":"cannot use none as id"}',
}
"""What can be damaged, and how etcd then ends. "pages" are ones that only etcd reads."""
_parse_apiserver = cache(parse_apiserver)


@dataclass
class Raft:
    """One cluster. `discarded` has the writes that a confirmed restore has given up on the way to it."""

    id: int
    members: dict[int, MemberInfo]
    discarded: set[int] = field(default_factory=set)
    leader: int = 0
    speaks: tuple[int, int] = (0, 0)  # the minor release of its protocol, which never falls


@dataclass(eq=False)
class Data:
    """A folder `member`."""

    raft: Raft
    node_id: int
    writes: set[int]
    has_new_writes: bool = False
    is_fragmented: bool = False
    flaw: int = 0  # Members with the same number have the same values; 0 for the right ones.
    damage: str = ""  # one of `DAMAGE`


@dataclass
class Process:
    """An etcd, with the path and the text of the definition that has started it."""

    path: str
    text: str
    data: Data
    started: float
    is_starting: bool = True  # Nobody has waited for it yet, so it counts as down.
    log: tuple[str, ...] = ()  # what it has logged, if it has ended because of its data

    @property
    def release(self):
        return version_or_none(image_of(self.text).rpartition(":")[2])


@dataclass
class Host:
    """A host. `node` has its certificates and images."""

    node: Node
    now: float = field(default_factory=lambda: time.time() - 86400)
    files: dict[str, tuple[str, float]] = field(default_factory=dict)
    data: Data | None = None
    is_prepared: bool = False
    first_data: Data | None = None  # what etcd creates at the first start of a new cluster
    restored: dict[str, Data] = field(default_factory=dict)
    replaced: dict[str, Data | None] = field(default_factory=dict)
    removed: list[Data] = field(default_factory=list)
    process: Process | None = None
    exited: Process | None = None  # the last etcd, if it has ended by itself
    is_held: bool = False  # No etcd starts.
    rejects: Callable[[str], bool] | None = None  # whether etcd exits at once with a definition
    is_hung: bool = False  # The kubelet does nothing.
    is_off: bool = False
    boots: int = 0
    peers: dict[str, Host] = field(default_factory=dict, repr=False)  # all hosts, if it checks their data at its start

    @property
    def paths(self):
        return layout(self.node.member.settings)

    def text(self, path):
        return self.files[path][0]

    def write(self, path, text):
        self.files[path] = (text, self.now)

    def move(self, path, to):
        if path in self.files:
            self.files[to] = self.files.pop(path)

    def remove(self, *paths):
        for path in paths:
            self.files.pop(path, None)

    def start(self, path):
        """Start or restart etcd with a definition. Without data it exits, and so does a member that was removed."""
        assert not self.process or self.process.path == path, f"{self.node.name}: etcd is started twice"
        self.process = None
        if self.is_held or self.is_off:
            return
        self.exited = None
        if self.first_data:
            self.data = self.first_data
            self.is_prepared = False
            self.first_data = None
        if not self.data or self.data.node_id not in self.data.raft.members:
            return
        self.process = Process(path, self.text(path), self.data, self.now)
        if self.data.raft.leader == self.data.node_id:
            self.data.raft.leader = 0
        assert self.process.release.series >= self.data.raft.speaks, f"{self.node.name}: the release is too old"
        self.process.log = (DAMAGE[self.data.damage],) if self.data.damage else self._initial_check()
        if self.process.log or (self.rejects and self.rejects(self.process.text)):
            self.crash()

    def _initial_check(self):
        """Return the log with which etcd's initial corruption check ends a member. A new member is not checked."""
        data = self.data
        entries = []
        for peer in self.peers.values() if data.writes else ():
            urls = [peer.node.member.peer_url]
            entries.append({"level": "info", "recovered-remote-peer-urls": urls})
            if not peer.process or peer.process.data.raft is not data.raft:
                entries.append({"level": "warn", "msg": "failed hash kv request", "remote-peer-endpoint": urls[0]})
            elif (flaw := peer.process.data.flaw) != data.flaw:
                differs = {"msg": "found different hash values from remote peer", "remote-peer-hash": flaw}
                entries.append({"level": "warn", **differs, "remote-peer-endpoints": urls})
        if not any("remote-peer-hash" in entry for entry in entries):
            return ()
        return tuple(map(json.dumps, (*entries, {"level": "fatal", "msg": "found data inconsistency with peers"})))

    def start_as_defined(self):
        """Start etcd as the host does when it boots."""
        for path in (self.paths.unit, self.paths.pod):
            if path in self.files and not self.process:
                self.start(path)

    def crash(self):
        self.exited = self.process or self.exited
        self.process = None

    def stop(self, path):
        if self.process and self.process.path == path:
            self.process = None

    def let_kubelet_act(self):
        pod = self.paths.pod
        if self.is_hung:
            return
        if pod not in self.files:
            self.stop(pod)
        elif not self.process or (self.process.path == pod and not starts_alike(self.process.text, self.text(pod))):
            self.start(pod)
        if self.process and self.process.data.node_id not in self.process.data.raft.members:
            self.process = None

    def take_data(self):
        """Take the data from its place, as every script does: only if nothing uses it or can start on it."""
        starting = {self.paths.pod, self.paths.unit} & self.files.keys()
        assert not self.process, f"{self.node.name}: its data is renamed while etcd has it open"
        assert not starting, f"{self.node.name}: its data is renamed while {starting} can start etcd"
        data, self.data = self.data, None
        self.is_prepared = False
        self.first_data = None
        return data

    def directory(self):
        kept = [*self.removed, *filter(None, self.replaced.values())]
        found = DataDirectory("guard", content=("member",)) if self.is_prepared else DataDirectory("empty")
        if self.data:
            found = DataDirectory("member", self.data.node_id, self.data.raft.id, ("member",))
        if self.data and self.data.damage == "empty log":
            found = DataDirectory("other", content=("member", "member/snap", "member/wal"), log_damage="it is empty")
        former = tuple((data.node_id, data.raft.id) for data in kept)
        return found._replace(restored=tuple(self.restored), replaced=tuple(self.replaced), former=former)

    def observe(self, member, peers):
        """Return the host as it is read for a member, whose deploy mode decides which containers are listed."""
        if self.is_off:
            return HostObservation(member.name, error=NO_SSH)
        paths = layout(member.settings)
        node = replace(self.node, member=member, data=self.directory(), up=bool(self.process))
        files = node.observed_files()
        files |= {path: FileState("file", 0o600, "0:0", mtime=mtime) for path, (_, mtime) in self.files.items()}
        if paths.definition in self.files:
            files[paths.manifests] = FileState("directory", 0o700, "0:0")
        readable = {*paths.texts, *paths.kept_units, paths.unit}
        texts = node.observed_texts() | {path: text for path, (text, _) in self.files.items() if path in readable}
        containers = ()
        listeners = ()
        if process := self.process:
            image = f"sha256:{image_of(process.text)}"
            container = Container(f"{process.started}", "CONTAINER_RUNNING", "", 0, image, int(process.started * 1e9))
            cgroup = f"0::/kubepods/{container.id}"
            if process.path == paths.unit:
                container = replace(container, cgroup="etcd.service")
                cgroup = "0::/system.slice/etcd.service"
            containers = (container,) if process.path == paths.definition else ()
            listeners = tuple(Listener(port, member.address, 7, "etcd", cgroup, uid=0) for port in (2379, 2380))
        elif self.exited and self.exited.path == paths.definition and paths.definition in self.files:
            image = f"sha256:{image_of(self.exited.text)}"
            started = self.exited.started
            containers = (Container(f"{started}", "CONTAINER_EXITED", "", 0, image, int(started * 1e9)),)
        details = node.host_details(peers)
        starter = "kubelet.service"
        if paths.definition == paths.unit:
            details = details._replace(runtime=details.runtime and "systemd")
            starter = "etcd.service"
        return HostObservation(
            host=member.name,
            uid=0,
            hostname=member.name,
            clock=self.now,
            files=files,
            texts=texts,
            containers=containers,
            images={image: f"sha256:{image}" for image in node.images},
            data=node.data,
            data_owners=frozenset({0}),
            listeners=listeners,
            sources=(member.address,),
            has_address=True,
            apiserver=self._apiserver(),
            host_details=details,
            boot=Boot((Starter(starter, "enabled", starts=True),), "ext4"),
        )

    def _apiserver(self):
        if self.paths.apiserver_manifest not in self.files:
            return None
        text, written = self.files[self.paths.apiserver_manifest]
        container = Container(f"apiserver-{written}", "CONTAINER_RUNNING", "", 0, "sha256:1", int(written * 1e9))
        return ApiServerState(_parse_apiserver(text), (container,))


class Site:
    """All hosts, and a client that writes whenever time passes.

    Attributes:
        first: the cluster that the first deploy has created.
        rafts: the clusters that restores and recoveries have created, by their tokens.
        backups: the writes in each backup, by its ID.
        backup_flaws: the flaw of each backup's data, by its ID.
        is_large: whether only snapshots can compare the members' data.
        watched: the cluster that has last served. Only its voters count as down.
        most_down: the names of the most voters that were down together.
        has_lost_quorum: whether those that were left were ever no quorum.
    """

    def __init__(self, hosts):
        self.hosts = hosts
        self.acknowledged = set()
        self.first = None
        self.rafts = {}
        self.backups = {}
        self.backup_flaws = {}
        self.is_large = False
        self.watched = None
        self.most_down = frozenset()
        self.has_lost_quorum = False

    def running(self, raft):
        return [host for host in self.hosts.values() if host.process and host.process.data.raft is raft]

    def voting(self, raft):
        """Return the hosts of the voters that run, if they are a quorum."""
        voters = {info.id for info in raft.members.values() if not info.is_learner}
        hosts = [host for host in self.running(raft) if host.process.data.node_id in voters]
        return hosts if len(hosts) >= quorum(len(voters)) else []

    def serving(self):
        rafts = {host.process.data.raft.id: host.process.data.raft for host in self.hosts.values() if host.process}
        return [raft for raft in rafts.values() if self.voting(raft)]

    def down(self):
        """Return the names of the voters that do not run, or are still starting."""
        up = {host.process.data.node_id for host in self.running(self.watched) if not host.process.is_starting}
        voters = (info for info in self.watched.members.values() if not info.is_learner)
        return frozenset(info.name for info in voters if info.id not in up)

    def watch(self):
        """Record which voters are down."""
        if not self.watched:
            return
        voters = [info for info in self.watched.members.values() if not info.is_learner]
        down = self.down()
        self.most_down = max(self.most_down, down, key=len)
        self.has_lost_quorum |= len(voters) - len(down) < quorum(len(voters))

    def settle(self):
        """Let the members that have started catch up, because somebody waits for them."""
        self.watch()
        for host in self.hosts.values():
            if host.process:
                host.process.is_starting = False
        self.watched = next(iter(self.serving()), self.watched)

    def pass_time(self, seconds=2.0):
        for host in self.hosts.values():
            host.now += seconds
            host.let_kubelet_act()
        self.watch()
        serving = self.serving()
        assert len(serving) <= 1, "two clusters acknowledge writes"
        for raft in serving:
            self.acknowledged.add(len(self.acknowledged))
            voters = [host.process.data for host in self.voting(raft)]
            writes = {len(self.acknowledged) - 1}.union(*(data.writes for data in voters))
            if raft.leader not in {data.node_id for data in voters}:
                raft.leader = min(self.voting(raft), key=lambda host: host.process.is_starting).process.data.node_id
            if len(voters) == len(raft.members):
                raft.speaks = min(host.process.release.series for host in self.voting(raft))
            for host in self.running(raft):
                data = host.process.data
                if not data.writes:  # A new member gets the leader's database.
                    data.flaw = next(voter.flaw for voter in voters if voter.node_id == raft.leader)
                data.writes = set(writes)
                data.has_new_writes = True
                published = {"name": host.node.name, "client_urls": (host.node.member.client_url,)}
                raft.members[data.node_id] = replace(raft.members[data.node_id], **published)

    def observe(self, members):
        peers = {host.node.member.address: "open" if host.process else "refused" for host in self.hosts.values()}
        peers |= {host.node.member.address: "silent" for host in self.hosts.values() if host.is_off}
        hosts = {member.name: self.hosts[member.name].observe(member, peers) for member in members}
        endpoints = {name: self.endpoint(self.hosts[name]) for name in hosts}
        readable = [name for name, host in hosts.items() if host.error is None]
        replacing = {name: self.hosts[name].data for name in readable if hosts[name].data.is_replacing}
        new_writes = {name: data.has_new_writes for name, data in replacing.items()}
        endpoints = discard_replaced_answers(hosts, endpoints)
        return ClusterObservation(time.time(), hosts, endpoints, began_at=time.time(), new_writes=new_writes)

    def disks(self, names):
        """Return the logs that `recover` reads: those from before it has replaced the data."""
        disks = {}
        for name in names:
            host = self.hosts[name]
            old = [data for token, data in host.replaced.items() if token.startswith("recover-")]
            if data := host.data and next(iter(old), host.data):
                index = len(data.writes) + 1
                log = RaftLog(data.node_id, data.raft.id, 2, index, index, index, (), complete=True)
                log = replace(log, damage="a record has a wrong checksum" if data.damage == "log" else "")
                disks[name] = Disk(log, host.now, tuple(data.raft.members.values()))
                if data.damage == "database":
                    disks[name] = DamagedDatabase(f"{name}: its database is cut off")
        return disks

    def endpoint(self, host):
        if host.is_off:
            return REFUSED._replace(client_port=NO_ANSWER, peer_port=NO_ANSWER)
        if not host.process:
            return REFUSED
        data = host.process.data
        raft = data.raft
        is_learner = raft.members[data.node_id].is_learner
        leader = raft.leader if self.voting(raft) else 0
        version = str(host.process.release)
        spoken = "{}.{}.0".format(*max(raft.speaks, (3, 4)))
        size = (1000 if data.is_fragmented else 300) * MIB
        status = MemberStatus(raft.id, data.node_id, version, size, 300 * MIB, leader, 2, 9, 9, is_learner, (), 7)
        if host.process.release.series >= DOWNGRADES[0]:
            status = status._replace(storage_version=spoken)
        served = host.node.placed[0].certificate if host.node.placed else SILENT
        endpoint = EndpointObservation(True, True, served, served, status, NO_QUORUM, NO_QUORUM, NO_QUORUM)
        if not leader or is_learner:
            return endpoint
        members = MemberList(raft.id, data.node_id, tuple(raft.members.values()))
        answers = {"members": members, "alarms": (), "read_seconds": 0.004, "hash": self.hash_of(data)}
        probes = Probes(dict.fromkeys(("/livez", "/readyz", "/health"), 200))
        return endpoint._replace(
            **answers, metrics=self.metrics(host), probes=probes, cluster_version=spoken, auth=False
        )

    def hash_of(self, data):
        return NOT_SCANNED if self.is_large else HASH._replace(hash=HASH.hash + data.flaw)

    def metrics(self, host):
        """Return the metrics of a member on a good disk, which is connected to all others that run."""
        data = host.process.data
        down = {other.data.node_id for other in self.hosts.values() if other.data and not other.process}
        others = data.raft.members.keys() - down - {data.node_id}
        return Metrics(
            wal_fsync=Quantile(0.0031, 1000, 2),
            backend_commit=Quantile(0.0078, 900, 2),
            leader_changes=1,
            peer_round_trip={hexadecimal(number): Median(0.0016, 20_000) for number in others},
            started_at=host.process.started,
            quota=host.node.member.settings.etcd_quota_backend_bytes,
            connected=frozenset(others),
        )
