"""These helpers deploy a cluster on lab hosts, set its deploy mode and scrape its members."""

from __future__ import annotations

from contextlib import closing, suppress
from http.client import HTTPConnection
from typing import TYPE_CHECKING

import yaml

from nornir_etcd.lab.provision import ETCD_IMAGE
from tests.lab.workspace import Workspace

if TYPE_CHECKING:
    from pathlib import Path

    from nornir_etcd.lab import Lab


def deployed(lab: Lab, directory: Path) -> Workspace:
    workspace = Workspace(lab, directory)
    workspace.inventory()
    workspace.deployed()
    return workspace


def deploy_as(workspace: Workspace, mode: str, **variables: object) -> None:
    """Set the form of deployment in the inventory, as a user would."""
    path = workspace.directory / "inventory/groups.yaml"
    groups = yaml.safe_load(path.read_text())
    image = {"etcd_image": f"{ETCD_IMAGE}:{{{{ etcd_version }}}}", "etcd_version": "3.5.16-0"}
    groups["etcd"]["data"] |= {"etcd_deploy_mode": mode, **image, **variables}
    path.write_text(yaml.safe_dump(groups))


def get(address: str, port: int, path: str) -> str:
    """The body of an answer; empty if nothing listens."""
    with suppress(ConnectionRefusedError), closing(HTTPConnection(address, port, timeout=10)) as connection:
        connection.request("GET", path)
        return connection.getresponse().read().decode()
    return ""


def scraped(lab: Lab, *, ipv6: bool = False) -> set[str]:
    """The hosts whose metrics the controller gets."""
    addresses = {node.name: node.address6 if ipv6 else node.address for node in lab.nodes}
    return {name for name, at in addresses.items() if "etcd_server_has_leader 1" in get(at, 2381, "/metrics")}
