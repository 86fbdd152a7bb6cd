"""The manual's steps move each member's data to a disk of its own, and back, while a client writes."""

from __future__ import annotations

import os
import subprocess
from contextlib import ExitStack
from pathlib import Path
from typing import TYPE_CHECKING

import pytest

from nornir_etcd.lab.clusters import DEFAULT_VERSION
from nornir_etcd.testing import cannot_run
from tests.faults.faults import wait_for
from tests.lab import pages, services
from tests.lab.adoption import wrong
from tests.lab.deployments import deployed
from tests.lab.in_place import adopted
from tests.lab.workspace import Workspace
from tests.lab.writer import Writer
from tests.mentions import Mentions

if TYPE_CHECKING:
    from collections.abc import Iterator

    from nornir_etcd.lab import Lab

pytestmark = pytest.mark.lab

PAGE = "incidents/slow.md"
TITLE = "Move the data to its own disk"
PREPARE, HOLD, STOP_POD, STOP_UNIT, MOVE, START_POD, START_UNIT, CHECK, MOVE_BACK = pages.sections(PAGE)[TITLE]

DISK_BYTES = 16 * 2**30
DISK = "/srv/sdb"
"""The device file. A host's /dev is empty after a reboot, and systemd in a container mounts nothing from there."""
AS_UDEV = f"mkdir -p /dev/disk/by-uuid && ln -s {DISK} /dev/disk/by-uuid/$(blkid -o value -s UUID {DISK})"
READ_FSTAB_AT_BOOT = (
    f"rm /etc/systemd/system-generators/systemd-fstab-generator && sed -i 's|^UUID=[^ ]*|{DISK}|' /etc/fstab"
)
OLD_DATA = "cd /var/lib/etcd.old/member && sha256sum snap/db wal/*.wal"


def losetup(*words: str) -> str:
    return subprocess.check_output(["losetup", *words], text=True).strip()  # noqa: S603, S607 - of util-linux


@pytest.fixture
def hosts(systemd_lab: Lab, tmp_path: Path) -> Iterator[Lab]:
    """Hosts that each have an empty disk."""
    if not Path("/dev/loop-control").exists():
        cannot_run("the hosts' disks need loop devices")
    with ExitStack() as stack:
        for node in systemd_lab.nodes:
            image = tmp_path / f"{node.name}.img"
            image.touch()
            os.truncate(image, DISK_BYTES)
            device = Path(losetup("--find", "--show", str(image)))
            # The kernel detaches an open device when its last user has gone, so even a killed test leaves nothing.
            stack.enter_context(device.open("rb"))
            losetup("--detach", str(device))
            image.unlink()
            number = device.stat().st_rdev
            node.run(f"mknod {DISK} b {os.major(number)} {os.minor(number)}")
        yield systemd_lab


def cluster_of(kind: str, lab: Lab, directory: Path) -> Workspace:
    if kind == "kubeadm":
        return adopted(lab, kind, directory)
    if kind == "manifest":
        return deployed(lab, directory)
    workspace = Workspace(lab, directory)
    services.write_inventory(workspace, DEFAULT_VERSION)
    workspace.deploy()
    return workspace


def writer_through_all(workspace: Workspace) -> Writer:
    (client,) = workspace.directory.glob("certs/*/client.pem")
    identity = (client.with_name("ca.pem"), client, client.with_name("client-key.pem"))
    urls = [f"https://{node.address}:2379" for node in workspace.lab.nodes]
    return Writer(workspace.directory / "writer", urls, [identity], interval=0.2)


def type_on(lab: Lab, node: str, *blocks: pages.Block) -> None:
    for block in blocks:
        lab.run(node, block.text.replace("/dev/sdb", DISK), timeout=120)


def cut_power_and_boot(lab: Lab, name: str) -> None:
    node = lab.node(name)
    node.kill()
    node.boot()
    node.wait()


def assert_no_start_without_the_disk(workspace: Workspace, node: str) -> None:
    lab = workspace.lab
    lab.run(node, f"mv {DISK} {DISK}.unplugged")
    cut_power_and_boot(lab, node)
    logs = "{ journalctl -b -u etcd -u kubelet; cat /var/log/pods/*/etcd/*; }"
    has_tried = f"{logs} | grep -Ei 'not a directory|assertion failed'"
    wait_for(lambda: not lab.run(node, has_tried, check=False).returncode, "etcd's start has failed", seconds=90)
    assert "`mount /var/lib/etcd`" in workspace.verify(code=1).out
    assert "data.unmounted" in {refusal["code"] for refusal in workspace.deploy(code=3).cluster["refused"]}
    assert lab.run(node, "find /var/lib/etcd -mindepth 1").stdout.split() == ["/var/lib/etcd/member"]
    lab.run(node, f"mv {DISK}.unplugged {DISK}")


@pytest.mark.parametrize("kind", ["manifest", "kubeadm", "systemd"])
def test_data_moves_to_its_own_disk_and_back_without_a_lost_write(hosts: Lab, kind: str, tmp_path: Path) -> None:
    workspace = cluster_of(kind, hosts, tmp_path)
    refusals = workspace.deploy("--set", "etcd_data_dir=/mnt/etcd", code=3).cluster["refusals"]
    assert Mentions(PAGE, TITLE) in refusals
    stop, start = (STOP_UNIT, START_UNIT) if kind == "systemd" else (STOP_POD, START_POD)

    def take_steps(node: str, move: pages.Block) -> None:
        pages.play([HOLD], workspace.directory, {"node-1": node})
        type_on(hosts, node, stop)
        if move is MOVE_BACK:
            workspace.deploy(code=3)  # Nobody may start the member while its data is copied.
        type_on(hosts, node, move, start)
        writer.wait(3, timeout=90)
        pages.play([CHECK], workspace.directory, {"node-1": node})

    with writer_through_all(workspace) as writer:
        for node in services.NODES:
            type_on(hosts, node, PREPARE)
            hosts.run(node, AS_UDEV)
            take_steps(node, MOVE)
            hosts.run(node, "mountpoint /var/lib/etcd")
        assert wrong(workspace.verify()) == set()
        assert workspace.deploy().cluster["plan"] == []
        old_data = hosts.run("node-1", OLD_DATA).stdout

        hosts.run("node-1", READ_FSTAB_AT_BOOT)
        assert_no_start_without_the_disk(workspace, "node-1")
        cut_power_and_boot(hosts, "node-1")
        writer.wait(3, timeout=120)
        assert "local-fs.target" in hosts.run("node-1", "systemctl show -p Before var-lib-etcd.mount").stdout

        take_steps("node-1", MOVE_BACK)
        hosts.run("node-1", "! mountpoint /var/lib/etcd && ! grep etcd /etc/fstab")
        verdict = writer.stop()
    assert verdict.ok, verdict
    assert hosts.run("node-1", OLD_DATA).stdout == old_data
    assert workspace.deploy().cluster["plan"] == []
