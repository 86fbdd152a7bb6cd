"""What `watch_host` reads on real hosts."""

from __future__ import annotations

import time
from concurrent.futures import ThreadPoolExecutor
from typing import TYPE_CHECKING

import pytest

from nornir_etcd import clusters_in
from nornir_etcd.lab.clusters import DEFAULT_VERSION
from nornir_etcd.model.activity.host import HostActivity
from nornir_etcd.model.facts import Fact
from nornir_etcd.model.state import cluster_state
from nornir_etcd.observe.activity.host.watch import watch_host
from nornir_etcd.observe.cluster import observe
from tests.lab.services import write_inventory
from tests.lab.users import NODES, PASSWORD
from tests.lab.workspace import Workspace

if TYPE_CHECKING:
    from pathlib import Path

    from nornir_etcd.lab import Lab
    from tests.lab.users import Users

pytestmark = pytest.mark.lab

NODE = "node-1"
WRITER = "while :; do dd if=/dev/zero of=/var/lib/neighbour bs=64k count=16 oflag=dsync; sleep 0.01; done"


def watch(workspace: Workspace, seconds: float, meanwhile: str = ":", stop_after: float = 600) -> HostActivity:
    """Watch the host while a command runs on it."""
    with workspace.nornir() as nr, ThreadPoolExecutor() as pool:
        (cluster,), _ = clusters_in(nr.inventory)
        state = cluster_state(cluster, observe(nr, cluster, Fact.HOST))
        command = pool.submit(workspace.lab.run, NODE, meanwhile)
        stop = time.monotonic() + stop_after
        host = nr.inventory.hosts[NODE]
        activity = watch_host(
            host, nr.config, state, seconds=seconds, interval=1, interrupted=lambda: time.monotonic() > stop
        )
        assert time.monotonic() < stop + 1
        command.result()
        time.sleep(2)
        assert not workspace.lab.run(NODE, "grep -slx awk /proc/[0-9]*/comm", check=False).stdout
    assert isinstance(activity, HostActivity), activity
    return activity


def test_a_static_pod_with_a_neighbour_a_standstill_and_a_restart(users: Users) -> None:
    workspace = users.workspace
    workspace.inventory()
    workspace.deployed()
    activity = watch(workspace, 5, f"timeout 7 sh -c '{WRITER}' 2>/dev/null; rm /var/lib/neighbour")
    assert activity.unread == ()
    assert activity.etcd
    assert activity.etcd.owner.startswith("Pod kube-system/etcd")
    assert activity.wal_disk
    assert activity.wal_disk.bytes_per_second
    writer = max(activity.others, key=lambda process: process.disk_bytes_per_second)
    assert (writer.name, writer.devices) == ("dd", {activity.wal_disk.device})
    assert not {"awk", "etcd", "ss"} & {process.name for process in activity.others}
    links = [link for interval in activity.intervals for link in interval.links]
    assert {link.peer for link in links if link.sent_segments and link.round_trip_seconds} == {"node-2", "node-3"}
    assert abs(activity.intervals[-1].ended_at - time.time()) < 10

    for node in NODES:
        users.add(node, sudo="ALL")
    users.inventory()
    without_root = watch(workspace, 2)
    assert any("root" in reason for reason in without_root.unread)
    assert without_root.intervals[-1].links

    users.inventory(secret=PASSWORD)
    pid = activity.etcd.pid
    restarted = watch(workspace, 3600, f"sleep 2; kill -STOP {pid}; sleep 4; kill -KILL {pid}", stop_after=25)
    assert any(interval.is_stopped for interval in restarted.intervals)
    assert any(interval.etcd_cores is None for interval in restarted.intervals)
    assert restarted.etcd
    assert restarted.etcd.pid != activity.etcd.pid
    assert "etcd" not in {process.name for process in restarted.others}


def test_a_service_in_a_cgroup_namespace(systemd_lab: Lab, tmp_path: Path) -> None:
    workspace = Workspace(systemd_lab, tmp_path)
    write_inventory(workspace, DEFAULT_VERSION, **dict.fromkeys(NODES[1:]))
    workspace.deploy()
    activity = watch(workspace, 3)
    assert activity.unread == ()
    assert activity.etcd
    assert activity.etcd.owner == "etcd.service"
