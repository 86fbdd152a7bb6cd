"""Members whose peers see them at another address than the inventory's: a second address, and NAT between them."""

from __future__ import annotations

from datetime import UTC, datetime
from typing import TYPE_CHECKING

import pytest

from nornir_etcd import clusters_in
from nornir_etcd.pki.authority import make_authority
from nornir_etcd.pki.leaf import issue
from nornir_etcd.plan.certificates.issue import leaf_request
from nornir_etcd.signers.store import CertificateStore
from tests.lab.workspace import Workspace

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

    from nornir_etcd.lab import Lab

pytestmark = pytest.mark.lab

SNAT = """nft -f - <<'END'
table ip disguise {{
    chain outbound {{
        type nat hook postrouting priority 100;
        tcp dport 2380 ip saddr {own} snat to {second}
    }}
}}
END"""


@pytest.fixture
def workspace(fresh_lab: Lab, tmp_path: Path) -> Workspace:
    made = Workspace(fresh_lab, tmp_path)
    made.inventory(data={"etcd_health_timeout": 15})
    return made


@pytest.fixture
def seconds(fresh_lab: Lab) -> Iterator[dict[str, str]]:
    """A second address of each host."""
    subnet = fresh_lab.nodes[0].address.rpartition(".")[0]
    found = {node.name: f"{subnet}.{120 + number}" for number, node in enumerate(fresh_lab.nodes)}
    for name, address in found.items():
        fresh_lab.run(name, f"ip address add {address}/24 dev eth0")
    yield found
    for node in fresh_lab.nodes:
        reveal(fresh_lab, node.name)
        fresh_lab.run(node.name, f"ip route replace {subnet}.0/24 dev eth0 src {node.address}")
        fresh_lab.run(node.name, f"ip address del {found[node.name]}/24 dev eth0")


def disguise(lab: Lab, name: str, second: str) -> None:
    """Let a host's peers see it at another address than its own."""
    own = next(node.address for node in lab.nodes if node.name == name)
    lab.run(name, SNAT.format(own=own, second=second))


def reveal(lab: Lab, name: str) -> None:
    """End that."""
    lab.run(name, "nft delete table ip disguise", check=False)


def test_the_address_that_a_host_uses_toward_its_peers_stands_in_its_certificate(
    workspace: Workspace, seconds: dict[str, str]
) -> None:
    second = seconds["node-1"]
    workspace.lab.run("node-1", f"ip route replace {second.rpartition('.')[0]}.0/24 dev eth0 src {second}")
    run = workspace.deploy()
    assert run.amiss == []
    names = workspace.lab.run("node-1", "openssl x509 -noout -ext subjectAltName -in /etc/kubernetes/pki/etcd.pem")
    assert second in names.stdout
    assert workspace.deploy().cluster["outcome"] == "unchanged"


def test_nat_between_members_is_named_with_the_line_to_add(workspace: Workspace, seconds: dict[str, str]) -> None:
    for name, second in seconds.items():
        disguise(workspace.lab, name, second)
    failed = workspace.deploy(code=3)
    told = " ".join(step["error"] for step in failed.cluster["plan"])
    assert all(f"etcd_extra_sans: [{second}] for {name}" in told for name, second in seconds.items()), told
    workspace.inventory(hosts={name: {"etcd_extra_sans": [second]} for name, second in seconds.items()})
    assert workspace.deploy().amiss == []


def test_nat_that_comes_later_is_seen_on_a_live_cluster(workspace: Workspace, seconds: dict[str, str]) -> None:
    workspace.deployed()
    assert workspace.verify().findings("peer.mesh", "critical") == []
    disguise(workspace.lab, "node-1", seconds["node-1"])
    found = workspace.verify(code=1).findings("peer.mesh", "critical")
    assert [one["subject"] for one in found] == ["node-1"]
    assert "does not accept its certificate" in found[0]["message"]


def test_a_certificate_that_only_the_controller_has_says_nothing_about_the_members(workspace: Workspace) -> None:
    """The peers reject it, and they accept the one on the host."""
    workspace.deployed()
    (cluster,) = clusters_in(workspace.nornir().inventory)[0]
    now = datetime.now(UTC)
    stranger = make_authority("another CA", days=1, now=now)
    leaf = issue(stranger, leaf_request(cluster.member("node-1")), now=now)
    CertificateStore(workspace.directory / "certs" / cluster.name).write_leaf("node-1", leaf)
    run = workspace.verify("--check", "peer.mesh")
    assert [finding["subject"] for finding in run.findings("peer.mesh", "ok")] == ["node-1", "node-2", "node-3"]
