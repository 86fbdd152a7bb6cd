"""A backup and a restore as an operator types them, with etcd's own tools and OpenSSH."""

from __future__ import annotations

import shlex
import time
from typing import TYPE_CHECKING

from benchmarks.cost import run
from benchmarks.figures import Cost
from benchmarks.floor import etcdctl_for, ssh_everywhere
from benchmarks.services import MOVE_AND_START, RESTORED, STOP
from nornir_etcd.plan.data.restoration import REVISION_BUMP

if TYPE_CHECKING:
    from benchmarks.services import Services


class ByHand:
    """Saves one snapshot of a cluster, and restores it."""

    def __init__(self, cluster: Services) -> None:
        self.cluster = cluster
        self.snapshot = cluster.directory / "snapshot.db"

    def save(self) -> Cost:
        """Save the snapshot on the controller."""
        etcdctl = etcdctl_for(self.cluster.lab.nodes[0], self.cluster.programs)
        return run([*etcdctl, "snapshot", "save", self.snapshot], self.cluster.directory)

    def restore(self) -> Cost:
        """Send and restore the snapshot, stop all members, exchange their data, and wait until all are healthy."""
        lab = self.cluster.lab
        etcdutl = ["etcdutl", "snapshot", "restore", f"{RESTORED}.db", f"--data-dir={RESTORED}"]
        etcdutl += [f"--bump-revision={REVISION_BUMP}", "--mark-compacted"]
        restores = {node: shlex.join(etcdutl + self.cluster.restore_flags(node)) for node in lab.nodes}
        started = time.monotonic()
        phases = {
            "send and restore": ssh_everywhere(
                lab, lambda node: f"cat >{RESTORED}.db && {restores[node]}", self.snapshot
            ),
            "stop": ssh_everywhere(lab, lambda _: STOP),
            "move and start": ssh_everywhere(lab, lambda _: MOVE_AND_START),
        }
        wall = time.monotonic() - started
        for name, cost in phases.items():
            print(f"    {cost.wall:6.1f} s: {name}", flush=True)
        return Cost(wall, sum(cost.cpu for cost in phases.values()))
