"""A real etcd starts with an edited configuration file, and has the edited values."""

from __future__ import annotations

import json
import ssl
import time
from contextlib import suppress
from http.client import HTTPException
from typing import TYPE_CHECKING
from urllib.request import urlopen

import pytest
import yaml

from nornir_etcd.deployment.files.config_edit import edited_config
from nornir_etcd.etcd.versions import Version
from tests.contract.etcd_cluster import Node, TestCa, loopback_addresses
from tests.contract.releases import RELEASES, programs, version_of

if TYPE_CHECKING:
    from pathlib import Path

pytestmark = pytest.mark.contract

HANGING = 300
YAML = """\
\ufeff---
# by hand
name:\tbefore
logger: zap
log-outputs: [stderr]
data-dir:
quota-backend-bytes: 0
client-transport-security:
  cert-file: /missing.crt
  key-file:
peer-transport-security:
  cert-file: /missing.crt
""".replace("\n", "\r\n")
JSON = json.dumps(yaml.safe_load(YAML.replace("\t", " ")), indent="\t")


def await_answer(node: Node, ca: TestCa) -> None:
    """Return once a member answers with a certificate of this CA."""
    context = ssl.create_default_context(cafile=ca.path)
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT  # the tests' certificates have no key identifiers
    deadline = time.monotonic() + HANGING
    while time.monotonic() < deadline and node.process is not None and node.process.poll() is None:
        with suppress(OSError, HTTPException), urlopen(f"{node.client_url}/version", timeout=HANGING, context=context):  # noqa: S310 - loopback
            return
        time.sleep(0.02)
    pytest.fail(node.log.read_text())


@pytest.mark.parametrize("content", [YAML, JSON], ids=["yaml", "json"])
@pytest.mark.parametrize("release", RELEASES)
def test_etcd_has_the_edited_values(release: str, content: str, tmp_path: Path) -> None:
    (address,) = loopback_addresses(1)
    ca = TestCa(tmp_path)
    files = ca.leaf("server", [address])
    config = tmp_path / "etcd.conf"
    arguments = ["-config-file", str(config), "--name=ignored"]
    node = Node("007", address, tmp_path, arguments=arguments, binary=programs(release, tmp_path) / "etcd")
    peer_url = node.peer_url.replace("https", "http")
    prefix = "" if version_of(release) >= Version(3, 6, 0) else "experimental-"
    changes = {
        **dict.fromkeys(("listen-client-urls", "advertise-client-urls"), node.client_url),
        **dict.fromkeys(("listen-peer-urls", "initial-advertise-peer-urls"), peer_url),
        "name": node.name,
        "initial-cluster": f"{node.name}={peer_url}",
        "data-dir": str(tmp_path / "data"),
        "cert-file": str(files.cert),
        "key-file": str(files.key),
        "peer-cert-file": None,
        "quota-backend-bytes": "8589934592",
        "heartbeat-interval": "10",
        "election-timeout": "100",
        "initial-election-tick-advance": "False",
        "auto-compaction-mode": "periodic",
        "auto-compaction-retention": "2",
        f"{prefix}corrupt-check-time": "1.5h",
    }
    config.write_bytes(edited_config(content, changes).encode())
    node.start()
    try:
        await_answer(node, ca)
    finally:
        node.stop()

    started = next(json.loads(line) for line in node.log.read_text().splitlines() if "starting an etcd server" in line)
    expected = {
        "name": "007",
        "heartbeat-interval": "10ms",
        "initial-election-tick-advance": False,
        "auto-compaction-retention": "2h0m0s",
        "corrupt-check-time-interval": "1h30m0s",
    }
    assert {key: started[key] for key in expected} == expected
    assert started.get("quota-backend-bytes", started.get("quota-size-bytes")) == 8589934592
