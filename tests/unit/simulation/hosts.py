"""Hosts in memory with all that unfinished work leaves on them: definitions of both modes, marks and data folders.

An etcd holds the data with which it was started, whatever the folder is called later. A client writes through every
cluster that has a quorum. So a write that is acknowledged on renamed data, or by a second cluster, is missing later.
"""

from __future__ import annotations

from dataclasses import dataclass, field, replace

from nornir_etcd.deployment.runtimes.container import Container
from nornir_etcd.etcd.answers import MemberInfo, MemberList, MemberStatus
from nornir_etcd.etcd.raft_log import RaftLog
from nornir_etcd.etcd.versions import version_or_none
from nornir_etcd.model.apiserver import parse_apiserver
from nornir_etcd.model.cluster import quorum
from nornir_etcd.model.definition import image_of, starts_alike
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
from nornir_etcd.unknown import Unknown
from tests.unit.builders import HASH, NOW, SILENT, Node

REFUSED = EndpointObservation(False, False, SILENT, SILENT, SILENT, SILENT, SILENT, SILENT)
NO_QUORUM = Unknown("context deadline exceeded")
MIB = 2**20


@dataclass
class Raft:
    """One cluster. `discarded` has the writes that a confirmed restore has given up on the way to it."""

    id: int
    members: dict[int, MemberInfo]
    discarded: set[int] = field(default_factory=set)
    leader: int = 0


@dataclass(eq=False)
class Data:
    """A folder `member`."""

    raft: Raft
    node_id: int
    writes: set[int]
    has_new_writes: bool = False
    is_fragmented: bool = False


@dataclass
class Process:
    """An etcd, with the path and the text of the definition that has started it."""

    path: str
    text: str
    data: Data
    started: float


@dataclass
class Host:
    """A host. `node` has its certificates and images."""

    node: Node
    now: float = NOW.timestamp() - 86400
    files: dict[str, tuple[str, float]] = field(default_factory=dict)
    data: Data | None = None
    is_prepared: bool = False
    restored: dict[str, Data] = field(default_factory=dict)
    replaced: dict[str, Data | None] = field(default_factory=dict)
    removed: list[Data] = field(default_factory=list)
    process: Process | None = None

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
        if self.data and self.data.node_id in self.data.raft.members:
            self.process = Process(path, self.text(path), self.data, self.now)

    def stop(self, path):
        if self.process and self.process.path == path:
            self.process = None

    def let_kubelet_act(self):
        pod = self.paths.pod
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
        return data

    def directory(self):
        kept = [*self.removed, *filter(None, self.replaced.values())]
        found = DataDirectory("guard", content=("member",)) if self.is_prepared else DataDirectory("empty")
        if self.data:
            found = DataDirectory("member", self.data.node_id, self.data.raft.id, ("member",))
        former = tuple((data.node_id, data.raft.id) for data in kept)
        return found._replace(restored=tuple(self.restored), replaced=tuple(self.replaced), former=former)

    def observe(self, member, peers):
        """Return the host as it is read for a member, whose deploy mode decides which containers are listed."""
        paths = layout(member.settings)
        node = replace(self.node, member=member, data=self.directory(), up=bool(self.process))
        files = node.observed_files()
        files |= {path: FileState("file", 0o600, "0:0", mtime=mtime) for path, (_, mtime) in self.files.items()}
        readable = {*paths.texts, paths.unit}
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
        apiserver = texts.get(paths.apiserver_manifest)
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
            apiserver=apiserver and ApiServerState(parse_apiserver(apiserver), ()),
            host_details=node.host_details(peers),
        )


class Site:
    """All hosts, and a client that writes whenever time passes."""

    def __init__(self, hosts):
        self.hosts = hosts
        self.acknowledged = set()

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

    def pass_time(self, seconds=2.0):
        for host in self.hosts.values():
            host.now += seconds
            host.let_kubelet_act()
        serving = self.serving()
        assert len(serving) <= 1, "two clusters acknowledge writes"
        for raft in serving:
            self.acknowledged.add(len(self.acknowledged))
            voters = [host.process.data for host in self.voting(raft)]
            writes = {len(self.acknowledged) - 1}.union(*(data.writes for data in voters))
            if raft.leader not in {data.node_id for data in voters}:
                raft.leader = voters[0].node_id
            for host in self.running(raft):
                data = host.process.data
                data.writes = set(writes)
                data.has_new_writes = True
                published = {"name": host.node.name, "client_urls": (host.node.member.client_url,)}
                raft.members[data.node_id] = replace(raft.members[data.node_id], **published)

    def observe(self, members):
        peers = {host.node.member.address: "open" if host.process else "refused" for host in self.hosts.values()}
        hosts = {member.name: self.hosts[member.name].observe(member, peers) for member in members}
        endpoints = {name: self._endpoint(self.hosts[name]) for name in hosts}
        replacing = {name: self.hosts[name].data for name, host in hosts.items() if host.data.is_replacing}
        new_writes = {name: data.has_new_writes for name, data in replacing.items()}
        endpoints = discard_replaced_answers(hosts, endpoints)
        return ClusterObservation(NOW.timestamp(), hosts, endpoints, new_writes=new_writes)

    def disks(self, names):
        """Return the logs that `recover` reads: those from before it has replaced the data."""
        disks = {}
        for name in names:
            host = self.hosts[name]
            old = [data for token, data in host.replaced.items() if token.startswith("recover-")]
            if data := host.data and next(iter(old), host.data):
                index = len(data.writes) + 1
                log = RaftLog(data.node_id, data.raft.id, 2, index, index, index, (), complete=True)
                disks[name] = Disk(log, host.now, tuple(data.raft.members.values()))
        return disks

    def _endpoint(self, host):
        if not host.process:
            return REFUSED
        data = host.process.data
        raft = data.raft
        is_learner = raft.members[data.node_id].is_learner
        leader = raft.leader if self.voting(raft) else 0
        version = str(version_or_none(image_of(host.process.text).rpartition(":")[2]))
        size = (1000 if data.is_fragmented else 300) * MIB
        status = MemberStatus(raft.id, data.node_id, version, size, 300 * MIB, leader, 2, 9, 9, is_learner, (), 7)
        served = host.node.placed[0].certificate
        endpoint = EndpointObservation(True, True, served, served, status, NO_QUORUM, NO_QUORUM, NO_QUORUM)
        if not leader or is_learner:
            return endpoint
        members = MemberList(raft.id, data.node_id, tuple(raft.members.values()))
        answers = {"members": members, "alarms": (), "read_seconds": 0.004, "hash": HASH}
        return endpoint._replace(**answers, cluster_version="3.5.0", auth=False)
