"""Whatever starts etcd, the workspace of `adopt` reads and maintains it. Only what cannot be edited is refused."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING, NamedTuple

import pytest
import yaml

from nornir_etcd.lab.clusters import DEFAULT_VERSION
from nornir_etcd.lab.clusters.hand_made import CLIENT, PKI
from nornir_etcd.lab.clusters.kubeadm import member_flags, write_certificates
from nornir_etcd.lab.clusters.site import Site
from tests.contract.releases import newer_release, programs
from tests.lab.conftest import lab_of
from tests.lab.databases import MIB, fill, is_repaired
from tests.lab.in_place import vary_group
from tests.lab.test_adopt import adopt, wrong
from tests.lab.test_several_urls import APPLY, succeed
from tests.lab.workspace import Workspace

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping
    from pathlib import Path

    from nornir_etcd.lab import Lab

pytestmark = pytest.mark.lab

QUOTA = ("--set", "etcd_quota_backend_bytes=3Gi")
READING = (("backup", "create"), ("usage",), ("maintain",), ("certs", "status"), ("nightly",))
TLS_KEYS = ("cert-file", "key-file", "trusted-ca-file", "client-cert-auth")


def arguments(flags: dict[str, str]) -> str:
    return " ".join(f"--{name}={value}" for name, value in flags.items())


def variables(flags: dict[str, str]) -> str:
    return "".join(f'ETCD_{name.upper().replace("-", "_")}="{value}"\n' for name, value in flags.items())


def configuration(flags: dict[str, str]) -> dict[str, object]:
    rest = {name: yaml.safe_load(value) if value.isalnum() else value for name, value in flags.items()}
    for port, prefix in (("client", ""), ("peer", "peer-")):
        rest[f"{port}-transport-security"] = {key: rest.pop(prefix + key) for key in TLS_KEYS}
    return rest | {"enable-v2": False}


def without_data(flags: dict[str, str]) -> dict[str, str]:
    return {name: value for name, value in flags.items() if name != "data-dir"}


class Way(NamedTuple):
    """The lines of a service, and the content of /etc/etcd/start, for a member's flags."""

    service: str
    file: Callable[[dict[str, str]], str]
    refusal: str = ""  # of a deploy that changes a flag
    unit: str = "etcd.service"


WAYS = {
    "yaml": Way(
        "ExecStart=/usr/local/bin/etcd --config-file /etc/etcd/start",
        lambda flags: yaml.safe_dump(configuration(flags)),
    ),
    "json": Way(
        "Environment=ETCD_CONFIG_FILE=/etc/etcd/start\nExecStart=/usr/local/bin/etcd",
        lambda flags: json.dumps(configuration(flags), indent="\t"),
    ),
    "shell": Way(
        'EnvironmentFile=-/etc/etcd/start\nExecStart=/bin/bash -c "GOMAXPROCS=$(nproc) /usr/local/bin/etcd"', variables
    ),
    "default-data": Way(
        "WorkingDirectory=/var/lib/etcd\nEnvironmentFile=/etc/etcd/start\nExecStart=/usr/bin/nice /usr/local/bin/etcd",
        lambda flags: variables(without_data(flags)),
    ),
    "script": Way(
        "ExecStart=/etc/etcd/start",
        lambda flags: f"#!/bin/sh\nulimit -n 4096\n/usr/local/bin/etcd {arguments(flags)}\n",
        refusal="by hand, give etcd `--quota-backend-bytes=3221225472`",
    ),
    "supervisor": Way(
        "ExecStart=/etc/etcd/start",
        lambda flags: f"#!/bin/sh\nwhile sleep 1; do /usr/local/bin/etcd {arguments(flags)}; done\n",
        refusal="etcd_deploy_mode is process",
        unit="supervisor.service",
    ),
}


def adopted(lab: Lab, way: Way, folder: Path, further: Mapping[str, str] = {}) -> tuple[Workspace, str]:
    """Build a cluster, and return its workspace with the output of `adopt`."""
    site = Site(lab, DEFAULT_VERSION, folder, tuple(node.name for node in lab.nodes))
    site.install_programs()
    write_certificates(site, PKI, PKI)
    initial = ",".join(f"{node.name}=https://{node.address}:2380" for node in site.nodes)
    unit = f"[Service]\nUser=etcd\n{way.service}\nRestart=on-failure\n\n[Install]\nWantedBy=multi-user.target\n"
    for node in site.nodes:
        flags = {**member_flags(node, PKI), "initial-cluster": initial, **further}
        node.write("/etc/etcd/start", way.file(flags), 0o755)
        node.write(f"/etc/systemd/system/{way.unit}", unit)
    site.run_on_all(
        "useradd --system --user-group etcd && install -d -m 0700 -o etcd -g etcd /var/lib/etcd && "
        f"chown -R etcd:etcd {PKI} && systemctl daemon-reload && systemctl enable --now {way.unit}"
    )
    site.run_on_all(f"for _ in $(seq 30); do {CLIENT.etcdctl} put key value && exit; sleep 1; done; exit 1")
    done = adopt(lab, folder)
    assert done.code == 0, done.out + done.err
    workspace = Workspace(lab, folder / "etcd")
    vary_group(workspace, etcd_programs=str(programs(DEFAULT_VERSION, folder / "programs")))
    return workspace, " ".join(done.out.split())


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
    with lab_of("-published", docker=3) as lab:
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
