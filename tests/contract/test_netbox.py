"""docs/python/netbox.md with the real plugin of nornir-netbox, and a server that lists devices as NetBox does."""

from __future__ import annotations

import json
import threading
from http.server import BaseHTTPRequestHandler, HTTPServer
from typing import TYPE_CHECKING, Any

import pytest
import yaml

from nornir_etcd import load_workspace
from nornir_etcd.engine.workers import site_of
from nornir_etcd.workspace import create_workspace
from tests.lab import pages
from tests.unit.program import PROGRAM, run

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

pytestmark = pytest.mark.contract


def device(number: int, site: str) -> dict[str, Any]:
    """A device as NetBox 4 lists it, with the fields that the plugin reads and those that resemble our variables."""
    return {
        "id": number,
        "name": f"etcd-{number}",
        "role": {"id": 1, "name": "etcd", "slug": "etcd"},
        "site": {"id": 1, "name": site.title(), "slug": site},
        "platform": {"id": 1, "name": "Debian 12", "slug": "debian-12"},
        "device_type": {"id": 1, "slug": "server", "manufacturer": {"id": 1, "slug": "generic"}},
        "primary_ip": {"id": number, "address": f"127.9.0.{number}/24"},
        "cluster": None,
        "config_context": {},
        "custom_fields": {},
    }


class Devices(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        devices = [device(1, "berlin"), device(2, "paris")] if "role=etcd" in self.path else []
        self.send_response(200)
        self.end_headers()
        self.wfile.write(json.dumps({"next": None, "results": devices}).encode())

    def log_message(self, *_: object) -> None:
        """Print nothing."""


@pytest.fixture
def netbox() -> Iterator[str]:
    with HTTPServer(("127.0.0.1", 0), Devices) as server:
        thread = threading.Thread(target=server.serve_forever, args=(0.01,))
        thread.start()
        yield f"http://127.0.0.1:{server.server_port}"
        server.shutdown()
        thread.join()


@pytest.fixture
def workspace(tmp_path: Path) -> Path:
    """A new workspace, changed as the page shows."""
    create_workspace(tmp_path)
    inventory, group = pages.sections("python/netbox.md")[""]
    config = yaml.safe_load((tmp_path / "config.yaml").read_text()) | yaml.safe_load(inventory.text)
    (tmp_path / "config.yaml").write_text(yaml.safe_dump(config | {"logging": {"enabled": False}}))
    with (tmp_path / "inventory/groups.yaml").open("a") as groups:
        groups.write(group.text + "site__berlin: {data: {deploy_name: berlin}}\n")
    return tmp_path


def test_devices_with_the_role_are_members_of_the_cluster_of_their_site(workspace: Path, netbox: str) -> None:
    arguments = ("verify", "--no-ssh", "--output", "report.json")
    done = run(PROGRAM, *arguments, cwd=workspace, env={"NB_URL": netbox})
    assert "Traceback" not in done.err
    clusters = json.loads((workspace / "report.json").read_text())["clusters"]
    members = {cluster["name"]: [member["address"] for member in cluster["members"]] for cluster in clusters}
    assert members == {"berlin": ["127.9.0.1"], "example": ["127.9.0.2"]}


@pytest.mark.filterwarnings("ignore::ResourceWarning")  # the plugin does not close its session
def test_the_slug_of_the_site_selects_workers(workspace: Path, netbox: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("NB_URL", netbox)
    hosts = load_workspace(workspace).inventory.hosts
    assert [site_of(host) for host in hosts.values()] == ["berlin", "paris"]
