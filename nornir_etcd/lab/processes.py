"""Finds and kills a lab's processes by a marker in their environment, and removes its containers' cgroups.

Every process of a host inherits the marker from the host's init, or dies with that init (PID namespace). The marker
needs no file, so nothing is stale after a kill, and a reused process ID is never mistaken for a host's.

A lab has one tree of cgroups: in each hierarchy of cgroup v1, or in the single hierarchy of v2.
"""

import contextlib
import os
import re
import signal
from collections.abc import Iterator
from pathlib import Path

from nornir_etcd.lab.machine import LabError, attempts

MARKER = "NORNIR_ETCD_LAB"
CGROUPS = Path("/sys/fs/cgroup")
TOP_CGROUP = "nornir-etcd-lab"
PROCESSOR_SHARES = 6
"""How many times the default share of a busy processor the hosts of all labs get in tests."""
PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"


def marked_environment(lab: str, node: str) -> dict[str, str]:
    """Return the environment of a host's processes: the marker, and nothing from the caller's environment."""
    return {"PATH": PATH, "HOME": "/root", "LANG": "C.UTF-8", MARKER: f"{lab}/{node}/"}


def marked_processes(lab: str, node: str | None = None) -> Iterator[int]:
    """Yield the process IDs of a lab or of one of its hosts on this machine, without zombies."""
    marker = f"{MARKER}={lab}/{f'{node}/' if node else ''}".encode()
    for directory in Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):  # The process may have ended. A zombie's environment reads as empty.
            if marker in (directory / "environ").read_bytes():
                yield int(directory.name)


def find_init(lab: str, node: str) -> int | None:
    """Find a host's init: the marked process that is PID 1 in its own namespace."""
    for pid in marked_processes(lab, node):
        with contextlib.suppress(OSError):  # The process may have ended.
            if re.search(r"^NSpid:(\t\d+)+\t1$", Path(f"/proc/{pid}/status").read_text(errors="replace"), re.MULTILINE):
                return pid
    return None


def kill_processes(lab: str, node: str | None = None, timeout: float = 20) -> None:
    """Kill all processes of a lab or host, and wait until only zombies are left, which the machine's init reaps.

    Raises:
        LabError: some still run after `timeout` seconds.
    """
    for _ in attempts(timeout):
        pids = set(marked_processes(lab, node)) - {os.getpid()}
        if not pids:
            return
        for pid in pids:
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)
    survivors = ", ".join(str(pid) for pid in pids)
    raise LabError(f"lab {lab}: processes {survivors} survived SIGKILL for {timeout:.0f} s; look at them with ps")


def remove_cgroups(lab: str, node: str = "", timeout: float = 10) -> None:
    """Remove the cgroups of a lab or of one host, after its processes were killed.

    Raises:
        LabError: one is still in use after `timeout` seconds.
    """
    cgroups = [hierarchy / TOP_CGROUP / lab / node for hierarchy in (CGROUPS, *CGROUPS.iterdir())]
    for _ in attempts(timeout):
        for cgroup in cgroups:
            _remove_unused(cgroup)
            if not node:
                with contextlib.suppress(OSError):  # Other labs may still use the parent cgroup.
                    cgroup.parent.rmdir()
        remaining = [cgroup for cgroup in cgroups if cgroup.is_dir()]
        if not remaining:
            return
    raise LabError(f"lab {lab}: cgroup {remaining[0]}: not removed within {timeout:.0f} s: processes still use it")


def _remove_unused(cgroup: Path) -> None:
    """Remove a cgroup and its descendants, except cgroups that still have a process, such as one that is ending."""
    for directory, _, _ in os.walk(cgroup, topdown=False):
        with contextlib.suppress(OSError):
            # In cgroup v1, a signal does not kill a frozen process.
            if (freezer := Path(directory, "freezer.state")).exists():
                freezer.write_text("THAWED", encoding="ascii")
            Path(directory).rmdir()


def share_processor() -> None:
    """Give the hosts more than one share. The weight goes with their cgroup, when a lab ends and no other uses it.

    All members, and all else on hosts with systemd, are together one cgroup, while each session of a test gets a share
    of its own, whatever its nice value (sched(7), "The autogroup feature"). With one share, a healthy member took more
    than 3 s for a read.
    """
    if (CGROUPS / "cpu").exists():  # cgroup v1
        path = CGROUPS / "cpu" / TOP_CGROUP / "cpu.shares"
        share = 1024
    else:
        path = CGROUPS / TOP_CGROUP / "cpu.weight"
        share = 100
    with contextlib.suppress(OSError):  # The machine has no such controller, or the last other lab has just ended.
        path.parent.mkdir(exist_ok=True)
        path.write_text(str(PROCESSOR_SHARES * share), encoding="ascii")
