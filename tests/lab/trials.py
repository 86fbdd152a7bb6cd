"""Helpers for tests that meet trial starts."""

from __future__ import annotations

from contextlib import contextmanager
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Iterator

    from nornir_etcd.lab import Lab
    from tests.lab.workspace import Run, Workspace

MKDIR = "/usr/local/bin/mkdir"
FULL = """#!/bin/sh
case $* in /run/nornir-etcd-trial-*) echo 'mkdir: No space left on device' >&2; exit 1 ;; esac
exec /bin/mkdir "$@"
"""
LEFT = """{
    ls /run; cat /proc/mounts; systemctl list-units --all; ctr -n k8s.io containers list
    [ ! -S /run/docker.sock ] || docker ps -a
} 2>/dev/null | grep 'nornir-etcd-[t]rial'; pgrep -ax etcd | sed 1d"""


def ask(workspace: Workspace, node: str, *options: str) -> Run:
    """Run `safe-to-stop`."""
    return workspace.finish(workspace.start("safe-to-stop", node, *options))


def leftovers(lab: Lab, node: str) -> str:
    """Return the folders, mounts, units, containers and processes of trials on a host."""
    return lab.run(node, LEFT, check=False).stdout


@contextmanager
def without_trials(lab: Lab) -> Iterator[None]:
    """Make trials impossible on all hosts. A bad definition then reaches the member, and has to be rolled back."""
    for node in lab.nodes:
        node.write(MKDIR, FULL, 0o755)
    try:
        yield
    finally:
        for node in lab.nodes:
            lab.run(node.name, f"rm -f {MKDIR}", check=False)
