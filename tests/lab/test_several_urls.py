"""Members with an IPv6 and an IPv4 URL, whose unit and variables are links to another file system."""

from __future__ import annotations

from ipaddress import IPv6Address
from typing import TYPE_CHECKING

import pytest

from nornir_etcd.lab.clusters import DEFAULT_VERSION
from nornir_etcd.lab.clusters.hand_made import CLIENT, PKI
from nornir_etcd.lab.clusters.kubeadm import DAYS, certificate_paths, member_flags, write_certificates
from nornir_etcd.lab.clusters.site import Site
from nornir_etcd.testing import cannot_run
from tests.contract.releases import programs
from tests.lab.adoption import wrong
from tests.lab.in_place import vary, vary_group
from tests.lab.membership import APPLY, LOSE_DATA
from tests.lab.runs import succeed
from tests.lab.workspace import Workspace
from tests.mentions import Mentions

if TYPE_CHECKING:
    from pathlib import Path

    from nornir_etcd.lab import Lab
    from nornir_etcd.lab.node import Node

pytestmark = pytest.mark.lab

UNIT = """\
[Service]
Type=notify
User=etcd
EnvironmentFile=/etc/default/etcd
ExecStart=/usr/local/bin/etcd
Restart=on-failure

[Install]
WantedBy=multi-user.target
"""
FILES = "stat -c '%N %a %U:%G' /etc/default/etcd /etc/systemd/system/etcd.service /opt/etcd/*"


def urls(node: Node, port: int) -> list[str]:
    return [f"https://[{IPv6Address(node.address6).exploded.upper()}]:{port}", f"https://{node.address}:{port}"]


def build(site: Site) -> None:
    site.install_programs()
    write_certificates(site, PKI, PKI)
    ca = certificate_paths(site.nodes[0], f"{PKI}/ca")
    initial = ",".join(f"{node.name}={url}" for node in site.nodes for url in urls(node, 2380))
    for node in site.nodes:
        names = f"subjectAltName=DNS:localhost,DNS:{node.name},IP:127.0.0.1,IP:{node.address},IP:{node.address6}"
        for file in ("server", "peer"):
            extensions = ["extendedKeyUsage=serverAuth,clientAuth", names]
            certificate_paths(node, f"{PKI}/{file}").issue(node.name, DAYS, extensions, ca)
        flags = member_flags(node, PKI) | {"initial-cluster": initial}
        flags |= dict.fromkeys(("listen-peer-urls", "initial-advertise-peer-urls"), ",".join(urls(node, 2380)))
        flags["advertise-client-urls"] = ",".join(urls(node, 2379))
        flags["listen-client-urls"] = ",".join([*urls(node, 2379), "https://127.0.0.1:2379"])
        variables = "".join(f"ETCD_{name.upper().replace('-', '_')}={value}\n" for name, value in flags.items())
        node.write("/opt/etcd/variables", variables, 0o640)
        node.write("/opt/etcd/etcd.service", UNIT)
    site.run_on_all(
        "useradd --system --user-group etcd && install -d -m 0700 -o etcd -g etcd /var/lib/etcd && "
        f"chown -R etcd:etcd {PKI} /opt/etcd/variables && ln -s ../../opt/etcd/variables /etc/default/etcd && "
        "systemctl enable /opt/etcd/etcd.service && systemctl start etcd"
    )


@pytest.fixture
def workspace(systemd_lab: Lab, tmp_path: Path) -> Workspace:
    """The workspace that `adopt` writes if it is given an IPv6 address."""
    first = systemd_lab.nodes[0]
    if not first.address6:
        cannot_run("the kernel has no IPv6")
    build(Site(systemd_lab, DEFAULT_VERSION, tmp_path, tuple(node.name for node in systemd_lab.nodes)))
    outside = Workspace(systemd_lab, tmp_path)
    done = outside.finish(outside.start("adopt", f"root@{first.address6}", "--key", str(systemd_lab.key_file), "--yes"))
    assert done.code == 0, done.out + done.err
    adopted = Workspace(systemd_lab, tmp_path / "etcd")
    vary_group(adopted, etcd_programs=str(programs(DEFAULT_VERSION, tmp_path / "programs")))
    return adopted


def listed(lab: Lab) -> dict[str, set[str]]:
    """Return the peer URLs of each member, as etcd spells them."""
    rows = [line.split(", ") for line in lab.run("node-1", f"{CLIENT.etcdctl} member list").stdout.splitlines()]
    return {row[2]: set(row[3].split(",")) for row in rows}


def names(lab: Lab, node: str) -> str:
    return lab.run(node, f"openssl x509 -in {PKI}/peer.crt -noout -ext subjectAltName").stdout


def test_all_urls_stay_through_changes_and_disasters(workspace: Workspace) -> None:
    lab = workspace.lab
    before = (listed(lab), names(lab, "node-1"), lab.run("node-1", FILES).stdout)
    assert not wrong(workspace.verify())
    assert succeed(workspace, "members", "plan").cluster["plan"] == []
    succeed(workspace, "move-leader", "--to", "node-2")
    succeed(workspace, "certs", "renew", "--force")
    succeed(workspace, "deploy", "--set", "etcd_snapshot_count=5000")
    vary_group(workspace, etcd_snapshot_count=5000)
    succeed(workspace, "backup", "create")
    succeed(workspace, "restore", "--confirm", "etcd")
    assert (listed(lab), names(lab, "node-1"), lab.run("node-1", FILES).stdout) == before
    for node in ("node-2", "node-3"):
        lab.run(node, LOSE_DATA)
    lab.run("node-1", "systemctl stop etcd")  # until it notices that it is alone, it calls itself the leader
    succeed(workspace, "recover", "--confirm", "etcd")
    assert listed(lab) == before[0]
    assert lab.run("node-3", FILES).stdout == before[2]


def test_a_member_is_repaired_with_its_urls_and_a_new_one_has_only_its_own(workspace: Workspace) -> None:
    lab = workspace.lab
    third = lab.node("node-3")
    before = (listed(lab), third.run(FILES).stdout)
    third.run(f"{LOSE_DATA} && mount --bind -o ro /opt/etcd /opt/etcd")
    refused = workspace.run(*APPLY)
    third.run("umount /opt/etcd")
    assert Mentions("node-3:", "/etc/default/etcd", "read-only", "/opt/etcd") in refused.out.splitlines()
    assert (refused.cluster["plan"], listed(lab)) == ([], before[0])
    succeed(workspace, *APPLY)
    assert (listed(lab), third.run(FILES).stdout) == before

    third.wipe()
    succeed(workspace, *APPLY)
    assert listed(lab) == before[0]
    assert third.address in names(lab, "node-3")

    vary(workspace, "node-3", etcd_member="absent")
    succeed(workspace, *APPLY)
    third.wipe()
    vary(workspace, "node-3", etcd_member=None)
    succeed(workspace, *APPLY)
    assert listed(lab)["node-3"] == {f"https://[{third.address6}]:2380"}
    assert lab.nodes[0].address not in names(lab, "node-3")
    assert not wrong(workspace.verify())


def test_a_link_needs_one_of_the_two_and_a_member_moves_with_one(workspace: Workspace) -> None:
    lab = workspace.lab
    second, third = lab.nodes[1:]
    for tool, address, code in (("ip6tables", third.address6, 0), ("iptables", third.address, 1)):
        second.run(f"{tool} -I INPUT -p tcp -s {address} --dport 2380 -j DROP")
        answer = workspace.finish(workspace.start("safe-to-stop", "node-1"))
        assert answer.code == code, answer.out
    second.run("iptables -F INPUT && ip6tables -F INPUT")

    # It stays the leader through its other address, which is also the only one at which it can be asked to hand over.
    succeed(workspace, "move-leader", "--to", "node-3")
    new = str(IPv6Address(third.address6) + 100)
    third.run(f"ip address del {third.address6}/64 dev eth0 && ip address add {new}/64 dev eth0 nodad")
    try:
        hosts = workspace.directory / "inventory/hosts.yaml"
        hosts.write_text(hosts.read_text().replace(third.address6, third.address))
        with (workspace.directory / "known_hosts").open("a") as known_hosts:
            known_hosts.write(lab.known_hosts.read_text())
        vary(workspace, "node-3", etcd_address=new)
        assert succeed(workspace, *APPLY).steps("move-leader")
        assert listed(lab)["node-3"] == {f"https://[{new}]:2380", f"https://{third.address}:2380"}
    finally:
        third.run(f"ip address del {new}/64 dev eth0; ip address add {third.address6}/64 dev eth0 nodad")
