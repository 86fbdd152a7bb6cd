"""The hosts and the workspace of a case, and what their members say when etcdctl asks them."""

from __future__ import annotations

import json
import shutil
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any

from nornir_etcd.lab.debian import ready_build
from nornir_etcd.signers.store import CertificateStore

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence
    from pathlib import Path

    from nornir_etcd.lab import Lab
    from tests.lab.workspace import Workspace

FIVE = ("node-1", "node-2", "node-3", "node-4", "node-5")
THREE = FIVE[:3]


@dataclass
class Stage:
    """A workspace on hosts.

    Args:
        workspace: where the commands run.
        cluster: the name of its cluster.
        hosts: those of the inventory.
    """

    workspace: Workspace
    cluster: str = "example"
    hosts: Sequence[str] = THREE
    _etcdctl: Path = field(default_factory=lambda: next(it for it in ready_build().tools if it.name == "etcdctl"))

    @property
    def lab(self) -> Lab:
        return self.workspace.lab

    @property
    def identity(self) -> tuple[Path, Path, Path]:
        """The controller's CAs, certificate and key."""
        folder = self.workspace.directory / "certs" / self.cluster
        return CertificateStore(folder).cacert(), folder / "client.pem", folder / "client-key.pem"

    @property
    def running(self) -> list[str]:
        """The hosts that are switched on."""
        return [host for host in self.hosts if self.lab.is_running(host)]

    def url(self, host: str) -> str:
        return f"https://{self.lab.node(host).address}:2379"

    def ask(self, host: str, *words: str) -> Any:
        """Return a member's answer to etcdctl; None if there is none."""
        files = [f"--{name}={path}" for name, path in zip(("cacert", "cert", "key"), self.identity, strict=True)]
        return self._run_etcdctl(f"--endpoints={self.url(host)}", *files, "--command-timeout=3s", *words)

    def revision_on_disk(self, host: str) -> int:
        """Return the revision in the database of a stopped member; 0 if there is none."""
        database = self.lab.root(host) / "var/lib/etcd/member/snap/db"
        if not database.exists():
            return 0
        copy = shutil.copy(database, self.workspace.directory.with_name("db"))  # a starting member locks its own
        return (self._run_etcdctl("snapshot", "status", str(copy)) or {}).get("revision", 0)

    def _run_etcdctl(self, *words: str) -> Any:
        argv = [self._etcdctl, "-w", "json", *words]
        done = subprocess.run(argv, capture_output=True, env={}, timeout=60, check=False)  # noqa: S603 - the lab's own
        return None if done.returncode else json.loads(done.stdout)

    def has(self, host: str, key: str) -> bool:
        return "kvs" in (self.ask(host, "get", key) or {})

    def statuses(self) -> dict[str, Any]:
        """Return the status of each member that runs and answers."""
        hosts = [host for host in self.running if self.holds(host, "pgrep -x etcd")]
        with ThreadPoolExecutor() as pool:
            answers = pool.map(lambda host: self.ask(host, "endpoint", "status"), hosts)
        return {host: answer[0]["Status"] for host, answer in zip(hosts, answers, strict=True) if answer}

    def leader(self) -> str:
        """Return the host whose member leads; empty if none does."""
        return leader_in(self.statuses())

    def holds(self, host: str, test: str) -> bool:
        """Whether a command succeeds on a host."""
        return self.lab.run(host, test, check=False).returncode == 0

    def is_retransmitting(self, host: str) -> bool:
        """Whether a connection between members waits on this host to send a lost packet again."""
        connections = "ss -tnoH state established '( sport = 2380 or dport = 2380 )'"
        return self.holds(host, f"{connections} | grep 'timer:(on,[^,]*,[1-9]'")

    def holds_everywhere(self, test: str) -> bool:
        return all(self.holds(host, test) for host in self.hosts)


def leader_in(statuses: dict[str, Any]) -> str:
    return next(
        (host for host, status in statuses.items() if status.get("leader") == status["header"]["member_id"]), ""
    )


def comes_true(condition: Callable[[], object], seconds: float) -> bool:
    """Wait for a condition, and return whether it came."""
    end = time.monotonic() + seconds
    while not condition():
        if time.monotonic() > end:
            return False
        time.sleep(0.3)
    return True
