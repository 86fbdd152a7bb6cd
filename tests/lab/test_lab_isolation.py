"""No write of a host reaches the machine, and the hosts' sshd does not take the lab for an attacker."""

from __future__ import annotations

import shlex
import sys
from pathlib import Path
from typing import TYPE_CHECKING

import pytest

from nornir_etcd.lab.records import DISKS
from nornir_etcd.testing import lab_for_tests
from tests.unit.program import ROOT

if TYPE_CHECKING:
    from nornir_etcd.lab import Lab

pytestmark = pytest.mark.lab

KERNEL = ("/proc", "/sys")
"""No file can be created there. In a cgroup, a host's runtime must be able to create a folder."""


def folders_of_the_machine() -> list[str]:
    """Return the top folders, those below /var and /var/cache, every mount point, and this project's own."""
    mounts = [line.split()[4] for line in Path("/proc/self/mountinfo").read_text(encoding="utf-8").splitlines()]
    below = [str(path) for top in ("/", "/var", "/var/cache", "/usr") for path in Path(top).iterdir()]
    paths = {"/", *mounts, *below, str(ROOT), sys.prefix, sys.base_prefix, str(DISKS)}
    return sorted(path for path in paths if Path(path).is_dir() and not path.startswith(KERNEL))


@pytest.mark.parametrize("kind", ["plain", "systemd"])
def test_no_write_of_a_host_reaches_the_machine(kind: str, request: pytest.FixtureRequest) -> None:
    lab: Lab = request.getfixturevalue("lab" if kind == "plain" else "etcd_lab")
    folders = folders_of_the_machine()
    name = f".written-by-{lab.name}"
    write = f'for folder in {shlex.join(folders)}; do touch "$folder/{name}" && echo "$folder"; done; true'
    writable = lab.run("node-1", write).stdout.splitlines()
    reached = [path for folder in folders if (path := Path(folder, name)).exists()]
    for path in reached:
        path.unlink()
    for folder in writable:
        lab.run("node-1", shlex.join(["rm", "--force", f"{folder}/{name}"]))
    assert reached == []
    assert {"/", "/dev/shm", "/etc", "/run", "/tmp", "/var", "/var/cache", "/var/lib"} <= set(writable)  # noqa: S108 - a host's

    # `test -w` asks the kernel, and changes nothing.
    settings = "/proc/sys/vm/swappiness /sys/class/net/lo/mtu /proc/sys/net/ipv4/ip_forward"
    changeable = lab.run("node-1", f'for path in {settings}; do test -w "$path" && echo "$path"; done').stdout
    assert changeable.split() == ["/proc/sys/net/ipv4/ip_forward"]
    assert lab.run("node-1", "find /dev -type b").stdout == "", "the machine's disks"


def test_waiting_for_a_host_connects_to_its_sshd_only_once() -> None:
    """From OpenSSH 9.8 on, connections without a login earn a penalty, and sshd then resets the next ones."""
    with lab_for_tests("-waiting", hosts=1) as lab:
        assert lab.run("node-1", "grep --count 'Connection from' /var/log/sshd.log").stdout == "1\n"
