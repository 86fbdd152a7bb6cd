"""A cluster on which one cause of slowness after another can be brought about: see causes.py.

The inventory must use IPv4, TLS, and the default ports, quota and data directory.
"""

from __future__ import annotations

import json
import time
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import TYPE_CHECKING

import grpc
from etcd3.etcdrpc import rpc_pb2

from tests import proc
from tests.lab.slowness.background import program
from tests.lab.slowness.client import Client, key_name, key_range
from tests.lab.slowness.devices import Disk, data_disk
from tests.lab.slowness.programs.load import Load
from tests.lab.workspace import MANIFEST

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator
    from contextlib import AbstractContextManager

    from nornir_etcd.lab import Lab
    from tests.lab.workspace import Workspace

ORDINARY_LOAD = Load("write-or-read", "/registry/leases/kube-node-lease/", keys=10, size=300, interval=0.15)
SETTLE_SECONDS = 90
SMALL_DATABASE_BYTES = 4 * 2**20
MAX_RAFT_LOG_BYTES = 400 * 2**20
RAFT_LOG_ENTRIES = 15_000
"""A member keeps at most the entries of etcd_snapshot_count, and 5000 more for slow followers."""


class Stage:
    def __init__(self, workspace: Workspace, disks: dict[str, Disk]) -> None:
        self.workspace = workspace
        self.lab = workspace.lab
        self.disks = disks
        self.names = list(disks)
        self.junk: set[str] = set()
        """The prefixes that `settle` deletes."""
        self._raft_log_bytes = 0
        self.files = self._peer_files(self.names[0])
        self.clients = {name: Client(self.lab.node(name).address, self.files) for name in disks}

    def pid(self, name: str) -> int:
        """Return the process ID that a member has on this machine."""
        return etcd_pid(self.lab, name)

    def peers(self, name: str) -> list[str]:
        return [peer for peer in self.names if peer != name]

    def leader(self) -> str:
        """Wait until all members have the same leader, and return its name."""
        return patiently(self._leader)

    def settle(self) -> None:
        """Remove what causes have written, and wait until all members answer and have caught up."""
        patiently(self._catch_up)
        patiently(self._remove_junk)
        patiently(self._catch_up)

    def ordinary_load(self) -> AbstractContextManager[None]:
        """Send about 20 small requests a second, over all members, from the controller's address."""
        return self.load(ORDINARY_LOAD, *self.names)

    def load(self, load: Load, *members: str, source: str | None = None) -> AbstractContextManager[None]:
        """Send requests to members, from the address of the host `source` or else of the controller."""
        addresses = [self.lab.node(name).address for name in members]
        network = self.lab.node(source) if source else None
        return program("load", json.dumps([load, addresses, self.files]), network=network)

    def fill(self, prefix: str, count: int, size: int) -> None:
        """Write keys, and wait until all members have them."""
        patiently(lambda: self.clients[self._leader()].fill(prefix, count, size))
        patiently(self._catch_up)

    def _peer_files(self, name: str) -> list[str]:
        """Return the files with which a member is a client of its peers."""
        arguments = Path(f"/proc/{self.pid(name)}/cmdline").read_text().split("\0")
        flags = dict(argument.split("=", 1) for argument in arguments if "=" in argument)
        root = self.lab.root(name)
        paths = " ".join(flags[f"--peer-{kind}-file"] for kind in ("trusted-ca", "key", "cert"))
        return [f"{root}{path}" for path in self.lab.run(name, f"realpath {paths}").stdout.split()]

    def _leader(self) -> str:
        statuses = {name: client.status() for name, client in self.clients.items()}
        names = {status.header.member_id: name for name, status in statuses.items()}
        leaders = {names.get(status.leader, "") for status in statuses.values()}
        assert len(leaders) == 1, f"the members have different leaders: {leaders}"
        assert all(leaders), "there is no leader"
        return leaders.pop()

    def _catch_up(self) -> None:
        """Read linearizably, which makes each member apply all that is committed."""
        for name, client in self.clients.items():
            started = time.monotonic()
            client.get(b"health")
            assert time.monotonic() - started < 0.2, f"{name} is still slow"

    def _remove_junk(self) -> None:
        leader = self.clients[self._leader()]
        for prefix in self.junk:
            leader.call("KV/DeleteRange", rpc_pb2.DeleteRangeRequest(**key_range(prefix)))
        self.junk.clear()
        size = max(client.status().dbSize for client in self.clients.values())
        if size < SMALL_DATABASE_BYTES:
            return
        self._raft_log_bytes += size
        if self._raft_log_bytes > MAX_RAFT_LOG_BYTES:
            # Large entries stay in memory and in the WAL until enough others have followed.
            for _ in range(RAFT_LOG_ENTRIES // 500):
                leader.put_each([key_name(ORDINARY_LOAD.prefix, 0)] * 500, 1)
            self._raft_log_bytes = 0
        for client in self.clients.values():
            client.compact()  # Only the member that is asked waits for its own compaction.
            client.defragment()


@contextmanager
def stage(workspace: Workspace) -> Iterator[Stage]:
    """Deploy the workspace's inventory on empty hosts, each with a disk of its own. Afterwards the data is gone."""
    with ExitStack() as undo:
        disks = {}
        for node in workspace.lab.nodes:
            disks[node.name] = undo.enter_context(data_disk(node))
            undo.callback(_stop_member, workspace, node.name)
        workspace.deploy()
        staged = Stage(workspace, disks)
        for client in staged.clients.values():
            undo.callback(client.channel.close)
        staged.settle()
        yield staged


def patiently[Value](attempt: Callable[[], Value]) -> Value:
    """Repeat a function until its requests and assertions succeed."""
    deadline = time.monotonic() + SETTLE_SECONDS
    while True:
        try:
            return attempt()
        except grpc.RpcError, AssertionError:
            if time.monotonic() > deadline:
                raise
        time.sleep(0.2)


def _stop_member(workspace: Workspace, name: str) -> None:
    if workspace.lab.run(name, f"rm {MANIFEST}", check=False).returncode == 0:
        workspace.await_stop(name)
    elif workspace.lab.systemd:
        workspace.lab.run(name, "systemctl stop etcd", check=False)


def etcd_pid(lab: Lab, name: str) -> int:
    """Return the process ID that a host's etcd has on this machine."""
    cgroup = f"{lab.node(name).cgroup}/"

    def pid_if_member(folder: Path) -> int | None:
        is_member = (folder / "comm").read_bytes() == b"etcd\n" and cgroup in (folder / "cgroup").read_text()
        return int(folder.name) if is_member else None

    (pid,) = filter(None, proc.read_each(pid_if_member, proc.folders()))
    return pid
