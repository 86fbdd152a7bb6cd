"""A workspace for a cluster on guests, and what the tests of guests ask about it."""

from __future__ import annotations

from typing import TYPE_CHECKING

from tests.contract.releases import programs
from tests.lab.releases import FORMER
from tests.lab.runs import WAIVED
from tests.lab.workspace import ETCDCTL, ONE_LEADER, Workspace
from tests.lab.writer import Writer
from tests.steps.stage import THREE, Stage, comes_true

if TYPE_CHECKING:
    from collections.abc import Sequence
    from pathlib import Path

    from tests.guests.lab import GuestLab
    from tests.lab.workspace import Run

MODES = ("manifest", "systemd")
SLOW_HOSTS = {"etcd_timeout": 8, "etcd_host_timeout": 120, "etcd_restart_pause_ms": 3000}
"""Guests share two cores, and have the real kubelet."""
RUN_SECONDS = 900
START_SECONDS = 300
OUR_PATHS = (
    "/etc/kubernetes /etc/systemd/etcd* /etc/systemd/system/etcd* /etc/systemd/system/*.wants/etcd* "
    "/usr/local/bin/etcd* /usr/local/lib/etcd"
)


class GuestCluster(Stage):
    """A cluster in one deploy mode."""

    def __init__(self, lab: GuestLab, folder: Path, mode: str, hosts: Sequence[str] = THREE) -> None:
        super().__init__(Workspace(lab, folder / "workspace"), hosts=hosts)
        self.mode = mode
        self.want()

    def want(self, version: str = FORMER, absent: Sequence[str] = (), **data: object) -> None:
        """Write the inventory."""
        data = WAIVED | ONE_LEADER | SLOW_HOSTS | {"etcd_deploy_mode": self.mode, "etcd_version": version} | data
        if self.mode == "systemd":
            data["etcd_programs"] = str(programs(version, self.workspace.directory.with_name("programs")))
        others = {node.name: None for node in self.lab.nodes if node.name not in self.hosts}
        self.workspace.inventory(data=data, hosts=others | {host: {"etcd_member": "absent"} for host in absent})

    def type(self, words: str, code: int = 0) -> Run:
        """Run a command, and hold it to an exit code."""
        run = self.workspace.run(*words.split(), timeout=RUN_SECONDS)
        assert run.code == code, f"{words}\n{run.out}\n{run.err}"
        return run

    def writer(self, hosts: Sequence[str] = THREE, *, serves: bool = True) -> Writer:
        _, cert, key = self.identity
        folder = self.workspace.directory.with_name("writer")
        urls = list(map(self.url, hosts))
        return Writer(folder, urls, [(cert.parent, cert, key)], interval=0.2, serves=serves)

    def put(self, key: str) -> None:
        self.lab.run(self.hosts[0], f"{ETCDCTL} --command-timeout=30s put {key} value", timeout=60)

    def await_members(self, hosts: Sequence[str]) -> None:
        """Wait until the members on these hosts answer a linearizable read."""
        answer = comes_true(lambda: all(self.ask(host, "get", "any") for host in hosts), START_SECONDS)
        assert answer, f"the members on {hosts} do not all answer"

    def wrong_labels(self, host: str) -> str:
        """Return the files whose SELinux type is not the policy's."""
        return self.lab.run(host, f"restorecon -inRv {OUR_PATHS} /var/lib/etcd", timeout=120).stdout
