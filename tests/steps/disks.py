"""Disks that can be full. They are in memory, and get full by shrinking to what they hold."""

from __future__ import annotations

import shutil
import subprocess
from contextlib import contextmanager
from shlex import quote
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

    from nornir_etcd.lab.node import Node

OF_CONTROLLER = ("certs", "backups", "ca")
"""The folders of a workspace that share its disk. Logs and reports are elsewhere, or there would be nothing to read."""
ROOMY = "32g"


def fill(disk: Path) -> None:
    """Leave no room. A member may write between reading the use and setting the size, which then fails."""
    path = quote(str(disk))
    used = f"$(( ($(stat -f -c '%b - %f' {path})) * $(stat -f -c %S {path}) ))"
    _shell(f"for _ in $(seq 100); do mount -o remount,size={used} {path} && exit; done; exit 1")


def make_room(disk: Path) -> None:
    _shell(f"mount -o remount,size={ROOMY} {quote(str(disk))}")


def move_to_memory(node: Node) -> None:
    """Give a host such a disk for all but its images. `Lab.down` removes it."""
    disk = node.disk.directory
    node.kill()
    former = disk.rename(disk.with_suffix(".former"))
    _create(disk)
    for part in former.iterdir():
        source = quote(str(part))
        target = quote(str(disk / part.name))
        _shell(
            f"mkdir {target}; mount --bind {source} {target}" if part.name == "runtime" else f"cp -a {source} {target}"
        )
    node.boot()
    node.wait()


@contextmanager
def controller_disk(workspace: Path) -> Iterator[Path]:
    """Give a workspace such a disk, and yield its folder. What is on it at the end stays in the workspace."""
    disk = workspace.with_name(f"{workspace.name}-disk")
    paths = {name: (quote(str(workspace / name)), quote(str(disk / name))) for name in OF_CONTROLLER}
    _create(disk)
    try:
        for folder, on_disk in paths.values():
            _shell(f"mkdir -p -m 0700 {folder}; cp -a {folder} {on_disk}; mount --bind {on_disk} {folder}")
        yield disk
    finally:
        for name, (folder, on_disk) in paths.items():
            _shell(f"umount --lazy {folder}")
            shutil.rmtree(workspace / name)
            _shell(f"cp -a {on_disk} {folder}")
        _shell(f"umount --lazy {quote(str(disk))}")


def _create(disk: Path) -> None:
    disk.mkdir()
    _shell(f"mount -t tmpfs -o size={ROOMY},mode=0755 tmpfs {quote(str(disk))}")
    (disk / "first").write_text("A size of 0 would be no limit.\n")


def _shell(command: str) -> None:
    subprocess.run(["sh", "-ec", command], check=True, timeout=120)  # noqa: S603, S607 - the commands above
