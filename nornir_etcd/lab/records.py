"""The records of this machine's labs, and the lock for creating and removing them."""

import contextlib
import json
import socket
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from nornir_etcd.lab.machine import LabError, attempts, replace_file

STATE = Path("/run/nornir-etcd-lab")
# The hosts' disks hold images and etcd's data, so they are not in /run, which may be in memory.
DISKS = Path("/var/cache/nornir-etcd-lab")
LOCK_SECONDS = 120


def lab_names() -> list[str]:
    """Return the names of the labs that are up or have left something behind."""
    return sorted({path.name for top in (STATE, DISKS) if top.is_dir() for path in top.iterdir()})


def read_record(name: str) -> dict[str, Any]:
    """Read a lab's record: index, hosts, docker (number of hosts with Docker), systemd, kubernetes, versions.

    Raises:
        LabError: there is no such lab.
    """
    try:
        record: dict[str, Any] = json.loads((STATE / name / "lab.json").read_text(encoding="utf-8"))
    except FileNotFoundError:
        raise LabError(f"lab {name}: not up; run `nornir-etcd lab up --name {name}`") from None
    return record


def write_record(name: str, record: dict[str, Any]) -> None:
    """Write a lab's record atomically. Creates its directories, which only root can access."""
    for directory in (STATE, DISKS, STATE / name, DISKS / name):
        directory.mkdir(mode=0o700, exist_ok=True)
    replace_file(STATE / name / "lab.json", json.dumps(record))


def used_indices() -> set[int]:
    """Return the network indices of all recorded labs."""
    return {read_record(name)["index"] for name in lab_names() if (STATE / name / "lab.json").exists()}


@contextlib.contextmanager
def lock_labs() -> Iterator[None]:
    """Hold the lock that allows only one process at a time to create or remove labs.

    The lock is an abstract Unix socket, which the kernel releases when its process ends.

    Raises:
        LabError: another process holds the lock for too long.
    """
    with socket.socket(socket.AF_UNIX, socket.SOCK_STREAM) as lock:
        for _ in attempts(LOCK_SECONDS):
            with contextlib.suppress(OSError):
                lock.bind("\0nornir-etcd-lab")
                break
        else:
            raise LabError(f"lab: another lab has been starting or stopping for {LOCK_SECONDS} s; try again")
        yield
