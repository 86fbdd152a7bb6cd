"""These helpers build and adopt clusters whose etcd is started in the different ways that people use."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING, NamedTuple

import yaml

from nornir_etcd.lab.clusters import DEFAULT_VERSION
from nornir_etcd.lab.clusters.hand_made import CLIENT, PKI
from nornir_etcd.lab.clusters.kubeadm import member_flags, write_certificates
from nornir_etcd.lab.clusters.site import Site
from tests.contract.releases import programs
from tests.lab.adoption import adopt
from tests.lab.in_place import vary_group
from tests.lab.workspace import Workspace

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping
    from pathlib import Path

    from nornir_etcd.lab import Lab

TLS_KEYS = ("cert-file", "key-file", "trusted-ca-file", "client-cert-auth")
WITHOUT_TLS = r"""
systemctl stop etcd && rm -rf /var/lib/etcd/member /etc/etcd/pki &&
sed -Ei 's,https://,http://,g; s/--(peer-)?(cert-file|key-file|trusted-ca-file|client-cert-auth)=\S*//' \
    /etc/systemd/system/etcd.service && systemctl daemon-reload
"""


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
