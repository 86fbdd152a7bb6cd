"""These fixtures and helpers provide hosts with systemd and without Kubernetes, and a workspace for them."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor
from typing import TYPE_CHECKING

import pytest

from nornir_etcd.lab.clusters import DEFAULT_VERSION
from nornir_etcd.testing import lab_for_tests
from tests.contract.releases import programs
from tests.lab.workspace import Workspace

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

    from nornir_etcd.lab import Lab

NODES = ("node-1", "node-2", "node-3")
UNIT = "/etc/systemd/system/etcd.service"
NO_KUBERNETES = (
    "systemctl disable --now kubelet containerd && mount --bind /dev/null /usr/bin/ctr && "
    "rm -rf /etc/kubernetes /usr/local/bin/etcd* $(command -v crictl)"
)


@pytest.fixture(scope="module")
def machines() -> Iterator[Lab]:
    """A lab of three hosts with systemd."""
    with lab_for_tests("-services", systemd=True) as made:
        yield made


@pytest.fixture
def workspace(machines: Lab, tmp_path: Path) -> Workspace:
    """A workspace for empty hosts without Kubernetes, with the programs of the default release."""

    def empty(node: str) -> None:
        if (machines.root(node) / UNIT[1:]).exists():
            machines.wipe(node)
        machines.run(node, NO_KUBERNETES)

    with ThreadPoolExecutor() as pool:
        list(pool.map(empty, NODES))
    made = Workspace(machines, tmp_path)
    write_inventory(made, DEFAULT_VERSION)
    return made


def provide(workspace: Workspace, version: str) -> None:
    """Put a release's programs where the inventory expects them."""
    programs(version, workspace.directory / "programs")


def write_inventory(workspace: Workspace, version: str, **hosts: object) -> None:
    provide(workspace, version)
    source = "programs/{{ etcd_version }}/usr/local/bin"
    data = {"etcd_deploy_mode": "systemd", "etcd_programs": source, "etcd_version": version, "etcd_timeout": 5}
    workspace.inventory(data=data, hosts=hosts)
