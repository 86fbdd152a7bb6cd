"""Helpers for tests that meet trial starts."""

from __future__ import annotations

from contextlib import contextmanager
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping

    from nornir_etcd.lab import Lab
    from tests.lab.workspace import Run, Workspace

FAILING = """#!/bin/sh
case $* in *nornir-etcd-trial-*) echo '{error}' >&2; exit 1 ;; esac
exec /usr/bin/{tool} "$@"
"""
TOO_OLD = {
    "ctr": "Incorrect Usage: flag provided but not defined: -user",
    "docker": "unknown flag: --pull",
    "systemd-run": "Unknown assignment: StandardInput=file",
}
BROKEN = {
    "ctr": "ctr: failed to create shim task: context canceled",
    "docker": "docker: Error response from daemon: context canceled",
    "systemd-run": "Failed to start transient service unit: Connection reset by peer",
}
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
def without_trials(lab: Lab, errors: Mapping[str, str] = TOO_OLD) -> Iterator[None]:
    """Make trials impossible on all hosts. A bad definition then reaches the member, and has to be rolled back.

    With the errors of BROKEN, trials break instead.
    """
    for node in lab.nodes:
        for tool in errors.keys() - ({"docker"} if node.runtime == "containerd" else set()):
            node.write(f"/usr/local/bin/{tool}", FAILING.format(tool=tool, error=errors[tool]), 0o755)
    try:
        yield
    finally:
        for node in lab.nodes:
            lab.run(node.name, f"cd /usr/local/bin && rm -f {' '.join(errors)}", check=False)
