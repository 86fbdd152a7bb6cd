"""A host's data disk: ext4 on a loop device, which lies on a second loop device, which lies in memory.

Only the lower device is throttled. So the host sees what it would see of slow hardware: its device is busy, and no
cgroup has a limit for it. Memory keeps the hosts independent of each other and of the machine's disk.
"""

from __future__ import annotations

import os
from contextlib import ExitStack, contextmanager
from pathlib import Path
from tempfile import TemporaryFile
from typing import TYPE_CHECKING, NamedTuple

from nornir_etcd.lab.machine import run_program
from nornir_etcd.testing import cannot_run
from tests.lab.slowness import cgroups

if TYPE_CHECKING:
    from collections.abc import Iterator

    from nornir_etcd.lab.node import Node

DATA = "/var/lib/etcd"
SHARED = "/srv/shared"
"""Another folder of the same file system, for neighbours."""
DISK_BYTES = 3 * 2**30
"""A block takes memory from its first write until the disk is removed."""
V1_LIMITS = {"wiops": "write_iops", "wbps": "write_bps", "riops": "read_iops"}


class Disk(NamedTuple):
    node: Node
    device: str
    lower_device: str

    @contextmanager
    def throttled(self, pid: int, limit: str, value: int) -> Iterator[Path]:
        """Limit the disk for a process. Yield a cgroup for other processes that must share the limit."""
        host = cgroups.path_of(self.node.cgroup, "blkio")
        number = "{}:{}".format(*_numbers(self.lower_device))
        if cgroups.IS_V2:
            cgroups.enable(host, "io")
            rule = cgroups.setting(host / "io.max", f"{number} {limit}={value}", f"{number} {limit}=max")
            with cgroups.created(host / "neighbours") as neighbours, rule:
                yield neighbours
        else:  # A limit of v1 does not apply to the cgroups below.
            file = host / f"blkio.throttle.{V1_LIMITS[limit]}_device"
            with cgroups.moved(pid, "blkio", host), cgroups.setting(file, f"{number} {value}", f"{number} 0"):
                yield host


@contextmanager
def data_disk(node: Node) -> Iterator[Disk]:
    """Mount a new disk at the data directory. Its devices go with the last mount, even if this process is killed."""
    if not Path("/dev/loop-control").exists():
        cannot_run("this machine has no loop devices")
    with ExitStack() as undo:
        with (
            _memory_file() as file,
            _loop_device(file) as lower,
            _loop_device(lower, "--direct-io=on") as device,
        ):
            run_program("mkfs.ext4", "-q", "-N", "4096", "-J", "size=16", "-E", "lazy_itable_init=0", device)
            major, minor = _numbers(device)
            undo.callback(node.run, f"umount --lazy {DATA} {SHARED}; rmdir {DATA} {SHARED}; rm {device}", check=False)
            node.run(f"mknod {device} b {major} {minor} && mkdir -p {DATA} {SHARED} && mount {device} {SHARED}")
            node.run(f"mkdir -m 700 {SHARED}/etcd && mount --bind {SHARED}/etcd {DATA}")
        yield Disk(node, device, lower)


@contextmanager
def _memory_file() -> Iterator[str]:
    with TemporaryFile(dir="/dev/shm") as file:
        file.truncate(DISK_BYTES)
        yield f"/proc/{os.getpid()}/fd/{file.fileno()}"


@contextmanager
def _loop_device(file: str, *options: str) -> Iterator[str]:
    """Attach a device. After the block, the kernel detaches it as soon as nothing uses it."""
    device = run_program("losetup", "--find", "--show", *options, file).stdout.strip()
    try:
        yield device
    finally:
        run_program("losetup", "--detach", device)


def _numbers(device: str) -> tuple[int, int]:
    number = Path(device).stat().st_rdev
    return os.major(number), os.minor(number)
