"""Clusters that others built on lab hosts, with the workspace that `adopt` writes for them."""

from __future__ import annotations

from typing import TYPE_CHECKING

import yaml

from nornir_etcd.lab.clusters import DEFAULT_VERSION, build
from tests.lab.adoption import adopt
from tests.lab.workspace import Workspace
from tests.lab.writer import Writer

if TYPE_CHECKING:
    from pathlib import Path

    from nornir_etcd.lab import Lab


def adopted(
    lab: Lab, kind: str, directory: Path, *, version: str = DEFAULT_VERSION, size: int | None = None
) -> Workspace:
    """Build a cluster as another tool does, on all hosts or the first ones, and adopt it."""
    build(lab, kind, version=version, size=size)
    done = adopt(lab, directory)
    assert done.code == 0, done.out + done.err
    return Workspace(lab, directory / "etcd")


def writer(workspace: Workspace) -> Writer:
    """A writer through the first two members, which stay, with the controller's first client certificate."""
    certs = workspace.directory / "certs/etcd"
    own = workspace.directory.parent
    paths = [own / name for name in ("ca.pem", "client.pem", "client-key.pem")]
    for path in paths:
        path.write_bytes((certs / path.name).read_bytes())
    urls = [f"https://{node.address}:2379" for node in workspace.lab.nodes[:2]]
    return Writer(own / "writer", urls, [(paths[0], paths[1], paths[2])])


def vary(workspace: Workspace, host: str, **data: str | None) -> None:
    """Change variables of a host in the inventory; None removes one."""
    path = workspace.directory / "inventory/hosts.yaml"
    hosts = yaml.safe_load(path.read_text())
    changed = (hosts[host].get("data") or {}) | data
    hosts[host]["data"] = {name: value for name, value in changed.items() if value is not None}
    path.write_text(yaml.safe_dump(hosts))


def vary_group(workspace: Workspace, **data: object) -> None:
    """Change variables of the group etcd in the inventory."""
    path = workspace.directory / "inventory/groups.yaml"
    groups = yaml.safe_load(path.read_text())
    groups["etcd"]["data"] |= data
    path.write_text(yaml.safe_dump(groups))
