"""A cluster of systemd services on lab hosts, with a large database, and nornir-etcd's workspace for it."""

from __future__ import annotations

import json
import os
import re
from contextlib import contextmanager
from typing import TYPE_CHECKING

from benchmarks import pod_database
from benchmarks.cost import SECONDS, RunFailed, run
from benchmarks.floor import AWAIT, ETCDCTL
from benchmarks.subject import PROGRAM
from nornir_etcd.lab.debian import DEFAULT_VERSION
from nornir_etcd.lab.inventory import write_inventory
from nornir_etcd.report.document import from_json
from tests.contract.releases import programs

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

    from benchmarks.figures import Cost
    from nornir_etcd.lab import Lab, Node

NAME = "example"
RELEASE = f"{DEFAULT_VERSION}-0"
DATA = "/var/lib/etcd"
RESTORED = f"{DATA}/restored"
STOP = "systemctl stop etcd"
MOVE_AND_START = (
    f"cd {DATA} && mv member member.old && mv {RESTORED}/member . && chown -R etcd: member && "
    f"systemctl start etcd && {{ {AWAIT}; }}"
)
RESTORE = ("restore", "--backup", "newest", "--confirm", NAME)
DEFAULT_QUOTA_BYTES = 2**31
RUN_SECONDS = 2 * 3600
"""The time limit for nornir-etcd. It is so long that the program's own deadlines come first."""
# A character device 0/0 hides the file of a lower layer (filesystems/overlayfs). The mount exists only on the host.
_HIDE_ZSTD = (
    "layer=$(mktemp -d -p /run) && chmod 755 $layer && mknod $layer/zstd c 0 0 && mknod $layer/pzstd c 0 0 && "
    "mount -t overlay -o lowerdir=$layer:/usr/bin overlay /usr/bin && ! command -v zstd"
)


class Services:
    """One cluster on all hosts of a lab.

    Args:
        lab: hosts with systemd.
        directory: the workspace.
        size: the size of the database in bytes.
    """

    def __init__(self, lab: Lab, directory: Path, size: int) -> None:
        self.lab = lab
        self.directory = directory
        self.size = size
        self.keys = pod_database.key_count(size)
        self.programs = programs(RELEASE, directory)
        self.output = directory / "output.txt"

    def create(self) -> None:
        """Deploy the cluster, and give it its data. All timeouts keep their defaults."""
        data = {
            "deploy_name": NAME,
            "etcd_deploy_mode": "systemd",
            "etcd_version": RELEASE,
            "etcd_programs": str(self.programs),
            "etcd_quota_backend_bytes": max(DEFAULT_QUOTA_BYTES, self.size * 3 // 2),
        }
        write_inventory(self.lab, self.directory, groups={"etcd": {"data": data}})
        self.run("deploy")
        self.load()

    def load(self, seed: int = 1) -> None:
        """Replace the data of the running cluster. That is quicker than writing it, and leaves no long raft log."""
        self.on_hosts(STOP)
        database = self.directory / "seed.db"
        pod_database.create(database, self.size, self.programs / "etcd", seed)

        def restore(node: Node) -> None:
            flags = [*self.restore_flags(node), "--skip-hash-check", f"--data-dir={node.root()}{RESTORED}"]
            run([self.programs / "etcdutl", "snapshot", "restore", database, *flags], self.directory)

        self.lab.each(restore)
        database.unlink()
        self.on_hosts(MOVE_AND_START)
        self.check_keys()

    def restore_flags(self, node: Node) -> list[str]:
        """Return the flags that `etcdutl snapshot restore` needs for a member."""
        # The unit of a member that has joined later only lists the members of that moment.
        members = ",".join(f"{peer.name}=https://{peer.address}:2380" for peer in self.lab.nodes)
        names = "name|initial-cluster-token|initial-advertise-peer-urls"
        flags = re.findall(rf"--(?:{names})=[^\s\"']+", node.run("systemctl cat etcd").stdout)
        return [*flags, f"--initial-cluster={members}"]

    def run(self, *words: str, with_etcd: bool = False) -> Cost:
        """Run nornir-etcd. It finds etcd's programs in PATH if `with_etcd` is set.

        Raises:
            RunFailed: the exit code was not 0.
        """
        prefix = ["env", f"PATH={self.programs}:{os.defpath}"] if with_etcd else []
        argv = [*prefix, str(PROGRAM), *words]
        return run(argv, self.directory, RUN_SECONDS, log=self.output, own_memory=True)

    def run_with_steps(self, *words: str) -> Cost:
        """Run nornir-etcd, and print when each step began and how long it took, even if the run fails."""
        path = self.directory / "report.json"
        path.unlink(missing_ok=True)
        try:
            return self.run(*words, "--output", str(path))
        finally:
            if path.exists():
                _print_steps(path)

    def on_hosts(self, command: str) -> None:
        """Run a command on all hosts at once, without SSH."""
        self.lab.each(lambda node: node.run(command, timeout=SECONDS))

    def remove_old_data(self) -> None:
        """Delete all but the members' current data, and flush the disk, so that no run pays for an earlier one."""
        self.on_hosts(f"mkdir -p {DATA} && cd {DATA} && rm -rf member.* .restoring-* {RESTORED}*")
        os.sync()

    def add_key(self) -> None:
        """Write a key that no backup has, so that `check_keys` fails unless the data is replaced."""
        self.lab.nodes[0].run(f"{ETCDCTL} put {pod_database.PREFIX}later value", timeout=SECONDS)

    def check_keys(self) -> None:
        """Count the keys on each member.

        Raises:
            RunFailed: a member has more or fewer than at first.
        """
        command = f"{ETCDCTL} get --prefix {pod_database.PREFIX} --limit=1 --keys-only -w json"
        for node in self.lab.nodes:
            keys = json.loads(node.run(command, timeout=SECONDS).stdout).get("count", 0)
            if keys != self.keys:
                raise RunFailed(f"{node.name}: expected {self.keys} keys, found {keys}")

    @contextmanager
    def without_zstd(self) -> Iterator[None]:
        """Hide zstd on the hosts during the block. Otherwise they have all programs of this machine."""
        self.on_hosts(_HIDE_ZSTD)
        try:
            yield
        finally:
            self.on_hosts("umount --lazy /usr/bin")


def _print_steps(path: Path) -> None:
    report = from_json(path.read_text(encoding="utf-8"))
    for cluster in report.clusters:
        for step in cluster.plan:
            if step.started_at:
                start = (step.started_at - report.started_at).total_seconds()
                print(f"    at {start:4.0f} s, for {step.seconds:6.1f} s: {step.id}", flush=True)
