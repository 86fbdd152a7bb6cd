"""Finds and changes the cgroups of a lab's processes, with cgroup v1 or v2. Each change lasts for a block."""

from __future__ import annotations

from contextlib import contextmanager, suppress
from pathlib import Path
from typing import TYPE_CHECKING

from nornir_etcd.lab.machine import attempts
from nornir_etcd.lab.processes import CGROUPS, TOP_CGROUP
from nornir_etcd.testing import cannot_run

if TYPE_CHECKING:
    from collections.abc import Iterator

IS_V2 = (CGROUPS / "cgroup.controllers").exists()


def path_of(cgroup: str, controller: str) -> Path:
    hierarchy = CGROUPS if IS_V2 else CGROUPS / controller
    return hierarchy / cgroup.lstrip("/")


def cgroup_of(pid: int, controller: str) -> Path:
    lines = (line.split(":", 2) for line in Path(f"/proc/{pid}/cgroup").read_text().splitlines())
    name = "" if IS_V2 else controller
    return next(path_of(cgroup, controller) for _, names, cgroup in lines if name in names.split(","))


def enable(cgroup: Path, controller: str) -> None:
    """Give a cgroup of v2 the files of a controller. They go with the lab's cgroups."""
    if controller not in (CGROUPS / "cgroup.subtree_control").read_text().split():
        cannot_run(f"the machine's root cgroup does not enable the controller {controller}")
    for parent in reversed(cgroup.parents):
        if TOP_CGROUP in parent.parts:
            (parent / "cgroup.subtree_control").write_text(f"+{controller}")


@contextmanager
def setting(file: Path, value: object, reset: str | None = None) -> Iterator[None]:
    """Write a value, and afterwards `reset` or else the former content."""
    assert TOP_CGROUP in file.parts, f"{file} does not belong to a lab"
    former = reset or file.read_text()
    file.write_text(str(value))
    try:
        yield
    finally:
        with suppress(FileNotFoundError):  # The cgroup has gone with its process.
            file.write_text(former)


@contextmanager
def created(cgroup: Path) -> Iterator[Path]:
    assert TOP_CGROUP in cgroup.parts, f"{cgroup} does not belong to a lab"
    cgroup.mkdir()
    try:
        yield cgroup
    finally:
        for _ in attempts(20):
            with suppress(OSError):  # A killed process needs a moment to leave.
                cgroup.rmdir()
            if not cgroup.exists():
                break
        assert not cgroup.exists(), f"{cgroup} still has processes"


@contextmanager
def moved(pid: int, controller: str, cgroup: Path) -> Iterator[None]:
    former = cgroup_of(pid, controller)
    (cgroup / "cgroup.procs").write_text(str(pid))
    try:
        yield
    finally:
        with suppress(ProcessLookupError, FileNotFoundError):
            (former / "cgroup.procs").write_text(str(pid))


@contextmanager
def own_cgroup(pid: int, controller: str) -> Iterator[Path]:
    """Yield a cgroup with only this process. With v1, systemd gives a service none for unused controllers."""
    cgroup = cgroup_of(pid, controller)
    if IS_V2 and controller != "freezer":
        enable(cgroup, controller)
    if IS_V2 or (cgroup / "cgroup.procs").read_text().split() == [str(pid)]:
        yield cgroup
        return
    with created(cgroup / "etcd.service") as child, moved(pid, controller, child):
        yield child
