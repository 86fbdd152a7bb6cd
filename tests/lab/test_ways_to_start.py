"""Whatever starts etcd, the workspace of `adopt` reads and maintains it. Only what cannot be edited is refused."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from nornir_etcd.lab.clusters.hand_made import CLIENT
from nornir_etcd.lab.clusters.site import Site
from nornir_etcd.testing import lab_for_tests
from tests.contract.releases import newer_release, programs
from tests.lab.adoption import adopt, wrong
from tests.lab.databases import MIB, fill, is_repaired
from tests.lab.in_place import vary_group
from tests.lab.membership import APPLY
from tests.lab.runs import succeed
from tests.lab.ways_to_start import WAYS, adopted
from tests.lab.workspace import Workspace

if TYPE_CHECKING:
    from pathlib import Path

    from nornir_etcd.lab import Lab

pytestmark = pytest.mark.lab

QUOTA = ("--set", "etcd_quota_backend_bytes=3Gi")
READING = (
    ("backup", "create"),
    ("usage",),
    ("diagnose", "--duration=5s"),
    ("maintain",),
    ("certs", "status"),
    ("nightly",),
)


@pytest.mark.parametrize("name", WAYS)
def test_it_is_read_and_edited_or_refused(systemd_lab: Lab, tmp_path: Path, name: str) -> None:
    way = WAYS[name]
    workspace, said = adopted(systemd_lab, way, tmp_path)
    assert ("; these commands work: " in said) == bool(way.refusal), said
    assert not wrong(workspace.verify())
    for words in READING:
        succeed(workspace, *words)
    succeed(workspace, "move-leader", "--to", "node-2")
    assert workspace.finish(workspace.start("safe-to-stop", "node-1")).code == 0

    changed = workspace.run("deploy", *QUOTA, timeout=600)
    if way.refusal:
        assert (changed.code, changed.cluster["plan"]) == (3, []), changed.out
        assert way.refusal in changed.cluster["refusals"][0]
    else:
        assert changed.code == 0, changed.out + changed.err
        assert "3221225472" in systemd_lab.run("node-1", "cat /etc/etcd/start /etc/systemd/system/etcd.service").stdout
        assert succeed(workspace, "deploy", *QUOTA).cluster["outcome"] == "unchanged"

    systemd_lab.run("node-3", f"systemctl stop {way.unit}")
    down = workspace.run("verify")
    assert (down.code, "node-3" in down.out.splitlines()[0]) == (1, True), down.out
    succeed(workspace, "backup", "create")


@pytest.mark.parametrize("name", ["yaml", "default-data", "script", "supervisor"])
def test_disasters_are_repaired_or_refused_before_any_change(systemd_lab: Lab, tmp_path: Path, name: str) -> None:
    lab = systemd_lab
    way = WAYS[name]
    workspace, _ = adopted(lab, way, tmp_path, {"quota-backend-bytes": str(16 * MIB)})
    fill(lab, CLIENT.etcdctl)
    if name == "supervisor":
        for words in (("maintain",), ("restore", "--confirm", "etcd"), APPLY):
            refused = workspace.run(*words)
            assert (refused.code, refused.cluster["plan"]) == (3, []), refused.out
        return
    succeed(workspace, "maintain")
    assert is_repaired(lab, CLIENT.etcdctl)
    succeed(workspace, "certs", "renew", "--force")
    succeed(workspace, "backup", "create")
    lab.run("node-1", f"{CLIENT.etcdctl} del --prefix ''")
    succeed(workspace, "restore", "--confirm", "etcd")
    assert is_repaired(lab, CLIENT.etcdctl)

    members = lab.run("node-1", f"{CLIENT.etcdctl} member list").stdout
    lab.run("node-3", "systemctl stop etcd && rm -rf /var/lib/etcd/member /var/lib/etcd/node-3.etcd/member")
    repair = workspace.run(*APPLY, timeout=600)
    if way.refusal:
        assert (repair.code, repair.cluster["plan"]) == (3, []), repair.out
        assert "/etc/etcd/start" in repair.cluster["refusals"][0]
        assert lab.run("node-1", f"{CLIENT.etcdctl} member list").stdout == members
    else:
        assert repair.code == 0, repair.out
        assert not wrong(workspace.verify())


def test_a_container_with_published_ports_is_read(tmp_path: Path) -> None:
    """As in etcd's guide for containers, without TLS."""
    with lab_for_tests("-published", docker=3) as lab:
        site = Site(lab, newer_release(), tmp_path, tuple(node.name for node in lab.nodes))
        site.run_on_all(
            "docker network create --subnet 172.30.0.0/24 own && echo 1 >/proc/sys/net/ipv4/ip_forward && "
            f"iptables -t nat -A POSTROUTING -s 172.30.0.0/24 -o eth0 -j MASQUERADE && docker pull --quiet {site.image}"
        )
        for node in site.nodes:
            flags = {"name": node.name, "data-dir": "/etcd-data"}
            flags["initial-cluster"] = site.initial_cluster().replace("https:", "http:")
            for port, advertised, number in (("client", "advertise", 2379), ("peer", "initial-advertise", 2380)):
                flags[f"listen-{port}-urls"] = f"http://0.0.0.0:{number}"
                flags[f"{advertised}-{port}-urls"] = f"http://{node.address}:{number}"
            options = "--network own -p 2379:2379 -p 2380:2380 --volume /var/lib/etcd:/etcd-data --restart always"
            words = " ".join(f"--{name} {value}" for name, value in flags.items())
            node.run(f"docker run --detach --name etcd {options} {site.image} etcd {words}")
        site.run_on_all("for _ in $(seq 30); do docker exec etcd etcdctl put key value && exit; sleep 1; done; exit 1")
        done = adopt(lab, tmp_path)
        assert done.code == 0, done.out + done.err
        workspace = Workspace(lab, tmp_path / "etcd")
        vary_group(workspace, etcd_programs=str(programs(newer_release(), tmp_path / "programs")))
        assert wrong(workspace.verify(code=1)) == {"tls.open.client", "tls.open.peer"}
        vary_group(workspace, etcd_waivers=[{"code": "tls.open", "reason": "a closed network"}])
        for words in READING:
            succeed(workspace, *words)
        succeed(workspace, "move-leader", "--to", "node-2")
        answer = workspace.finish(workspace.start("safe-to-stop", "node-1"))
        assert answer.code == 0, answer.out
