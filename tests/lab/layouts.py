"""The files of clusters as much-used guides, roles and modules lay them out, and a builder for them."""

from __future__ import annotations

import posixpath
from typing import TYPE_CHECKING, NamedTuple

import yaml

from nornir_etcd.lab.certificates import CertificatePaths
from nornir_etcd.lab.clusters import DEFAULT_VERSION
from nornir_etcd.lab.clusters.kubeadm import USAGE
from nornir_etcd.lab.clusters.site import Site
from tests.lab.ways_to_start import arguments, configuration, variables

if TYPE_CHECKING:
    from collections.abc import Mapping
    from pathlib import Path

    from nornir_etcd.lab import Lab
    from nornir_etcd.lab.node import Node


class Layout(NamedTuple):
    """Paths are patterns in which a star stands for the ending of the certificate, or of its key."""

    ca: str
    server: str
    peer: str = ""
    peer_ca: str = ""
    endings: tuple[str, str] = (".pem", "-key.pem")
    ca_key: str = "beside"  # or "first host" with a pattern after a colon, or "elsewhere"
    is_shared: bool = False  # one certificate for all members
    server_usages: str = "serverAuth,clientAuth"
    clients: tuple[str, ...] = ()
    start: str = "flags"  # or the path of a file with variables, or with YAML
    is_yaml: bool = False
    user: str = "root"
    program: str = "/usr/local/bin/etcd"
    loopback: str = "https"
    flags: Mapping[str, str] = {}
    links: tuple[str, str] = ("", "")  # etcd reads the files of the second folder through links in the first
    service: str = ""


CRT = (".crt", ".key")
LAYOUTS = {
    # https://github.com/pgsty/pigsty, roles/etcd
    "pigsty": Layout(
        "/etc/etcd/ca*",
        "/etc/etcd/server*",
        endings=CRT,
        ca_key="elsewhere",
        start="/etc/etcd/etcd.conf",
        is_yaml=True,
        user="etcd",
        flags={"data-dir": "/srv/etcd", "client-cert-auth": "false", "peer-client-cert-auth": "false"},
    ),
    # https://github.com/kelseyhightower/kubernetes-the-hard-way, before its move to a single server
    "the-hard-way": Layout("/etc/etcd/ca*", "/etc/etcd/kubernetes*", ca_key="elsewhere", is_shared=True),
    # https://github.com/easzlab/kubeasz, roles/etcd
    "kubeasz": Layout(
        "/etc/kubernetes/ssl/ca*",
        "/etc/etcd/ssl/etcd*",
        clients=("/etc/kubernetes/ssl/kubelet*",),
        loopback="http",
        service="WorkingDirectory=/var/lib/etcd/",
    ),
    # https://github.com/vitabaks/autobase, automation/roles/etcd
    "autobase": Layout(
        "/etc/etcd/tls/ca*",
        "/etc/etcd/tls/server*",
        endings=CRT,
        is_shared=True,
        start="/etc/etcd/etcd.conf",
        user="etcd",
    ),
    # https://github.com/kubernetes-retired/etcdadm
    "etcdadm": Layout(
        "/etc/etcd/pki/ca*",
        "/etc/etcd/pki/server*",
        "/etc/etcd/pki/peer*",
        endings=CRT,
        clients=("/etc/etcd/pki/etcdctl-etcd-client*", "/etc/etcd/pki/apiserver-etcd-client*"),
        start="/etc/etcd/etcd.env",
        program="/opt/bin/etcd",
    ),
    # https://github.com/voxpupuli/puppet-k8s, manifests/server/etcd
    "puppet-k8s": Layout(
        "/var/lib/etcd/certs/client-ca*",
        "/var/lib/etcd/certs/etcd-client*",
        "/var/lib/etcd/certs/etcd-peer*",
        "/var/lib/etcd/certs/peer-ca*",
        endings=(".pem", ".key"),
        start="/etc/etcd/etcd.conf",
        user="etcd",
        flags={"data-dir": "{name}.etcd"},
        service="WorkingDirectory=/var/lib/etcd",
    ),
    # https://github.com/puppetlabs/puppetlabs-kubernetes, templates/etcd
    "puppetlabs": Layout(
        "/etc/kubernetes/pki/etcd/ca*",
        "/etc/kubernetes/pki/etcd/server*",
        "/etc/kubernetes/pki/etcd/peer*",
        endings=CRT,
        loopback="",
    ),
    # https://github.com/githubixx/ansible-role-etcd
    "githubixx": Layout(
        "/etc/etcd/ca-etcd*", "/etc/etcd/cert-etcd-server*", "/etc/etcd/cert-etcd-peer*", flags={"wal-dir": ""}
    ),
    # https://github.com/openshift/openshift-ansible, roles/etcd
    "openshift": Layout(
        "/etc/etcd/ca*",
        "/etc/etcd/server*",
        "/etc/etcd/peer*",
        endings=CRT,
        ca_key="first host:/etc/etcd/ca/ca*",
        server_usages="serverAuth",
        start="/etc/etcd/etcd.conf",
        user="etcd",
        loopback="",
        flags={"data-dir": "/var/lib/etcd/"},
    ),
    # https://github.com/dotbalo/k8s-ha-install, as the guides that use it
    "links": Layout(
        "/etc/etcd/ssl/etcd-ca*",
        "/etc/etcd/ssl/etcd*",
        is_shared=True,
        start="/etc/etcd/etcd.config.yml",
        is_yaml=True,
        loopback="http",
        flags={"wal-dir": "/var/lib/etcd/wal"},
        links=("/etc/kubernetes/pki/etcd", "/etc/etcd/ssl"),
    ),
    # https://github.com/opsnull/follow-me-install-kubernetes-cluster
    "opsnull": Layout(
        "/etc/kubernetes/cert/ca*",
        "/etc/etcd/cert/etcd*",
        is_shared=True,
        clients=("/etc/kubernetes/cert/kubernetes*",),
        program="/opt/k8s/bin/etcd",
        loopback="http",
        flags={"data-dir": "/srv/k8s/etcd/data", "wal-dir": "/srv/k8s/etcd/wal"},
    ),
    # The guides that install Kubernetes from binaries into /opt
    "opt": Layout(
        "/opt/etcd/ssl/ca*",
        "/opt/etcd/ssl/server*",
        is_shared=True,
        start="/opt/etcd/cfg/etcd.conf",
        program="/opt/etcd/bin/etcd",
        loopback="",
        flags={"data-dir": "/var/lib/etcd/default.etcd"},
    ),
}


def pair_of(layout: Layout, pattern: str) -> tuple[str, str]:
    certificate, key = (pattern.replace("*", ending) for ending in layout.endings)
    return certificate, key


def member_flags(layout: Layout, site: Site, node: Node) -> dict[str, str]:
    client, peer = (f"https://{node.address}:{port}" for port in (2379, 2380))
    flags = {
        "name": node.name,
        "data-dir": "/var/lib/etcd",
        "listen-client-urls": client + (layout.loopback and f",{layout.loopback}://127.0.0.1:2379"),
        "advertise-client-urls": client,
        "listen-peer-urls": peer,
        "initial-advertise-peer-urls": peer,
        "initial-cluster": site.initial_cluster(),
    }
    for prefix, leaf, ca in (("", layout.server, layout.ca), ("peer-", layout.peer, layout.peer_ca)):
        paths = (*pair_of(layout, leaf or layout.server), pair_of(layout, ca or layout.ca)[0])
        for flag, path in zip(("cert-file", "key-file", "trusted-ca-file"), paths, strict=True):
            flags[prefix + flag] = path.replace(layout.links[1], layout.links[0])
        flags[f"{prefix}client-cert-auth"] = "true"
    return flags | {flag: value.format(name=node.name) for flag, value in layout.flags.items()}


def build(lab: Lab, layout: Layout, folder: Path) -> CertificatePaths:
    """Build a cluster, and return its CA for clients, which is in `folder`."""
    site = Site(lab, DEFAULT_VERSION, folder)
    site.install_programs()
    cas = {}
    for name, pattern in (("ca", layout.ca), ("peer-ca", layout.peer_ca)):
        cas[pattern] = CertificatePaths(folder / f"{name}.pem", folder / f"{name}.key")
        cas[pattern].issue(name, 3650, ["basicConstraints=critical,CA:TRUE", f"{USAGE},keyCertSign"])
    cas[""] = cas[layout.ca]
    for node in site.nodes:
        _write_certificates(layout, site, node, cas)
        _write_service(layout, node, member_flags(layout, site, node))
    site.run_on_all("systemctl daemon-reload && systemctl enable --now etcd")
    site.run_on_all(f"for _ in $(seq 30); do {etcdctl(layout)} put key value && exit; sleep 1; done; exit 1")
    return cas[layout.ca]


def etcdctl(layout: Layout) -> str:
    """Return the command for the member on the same host."""
    certificate, key = pair_of(layout, layout.server if layout.peer_ca else layout.peer or layout.server)
    files = f"--cacert={pair_of(layout, layout.ca)[0]} --cert={certificate} --key={key}"
    return f"etcdctl --endpoints=https://$(hostname -I | cut -d' ' -f1):2379 {files}"


def _write_certificates(layout: Layout, site: Site, node: Node, cas: Mapping[str, CertificatePaths]) -> None:
    def place(pattern: str, files: CertificatePaths, *, with_key: bool = True) -> None:
        certificate, key = pair_of(layout, pattern)
        node.write(certificate, files.certificate.read_bytes())
        if with_key:
            node.write(key, files.key.read_bytes(), 0o600)

    for pattern in filter(None, (layout.ca, layout.peer_ca)):
        place(pattern, cas[pattern], with_key=layout.ca_key == "beside")
    if layout.ca_key.startswith("first host") and node.name == site.nodes[0].name:
        place(layout.ca_key.partition(":")[2], cas[layout.ca])
    addresses = ",".join(f"IP:{each.address}" for each in (site.nodes if layout.is_shared else [node]))
    names = f"subjectAltName={addresses}{',IP:127.0.0.1' if layout.loopback else ''}"
    leaves = [
        (layout.server, layout.ca, [f"extendedKeyUsage={layout.server_usages}", names]),
        (layout.peer, layout.peer_ca, ["extendedKeyUsage=serverAuth,clientAuth", names]),
        *((client, layout.ca, ["extendedKeyUsage=clientAuth"]) for client in layout.clients),
    ]
    for pattern, ca, extensions in (leaf for leaf in leaves if leaf[0]):
        name = posixpath.basename(pattern).rstrip("*")
        stem = site.directory / (name if layout.is_shared else f"{name}-{node.name}")
        files = CertificatePaths(stem.with_suffix(".leaf"), stem.with_suffix(".leaf-key"))
        if not files.key.exists():
            files.issue(name, 365, ["basicConstraints=critical,CA:FALSE", USAGE, *extensions], cas[ca])
        place(pattern, files)


def _write_service(layout: Layout, node: Node, flags: dict[str, str]) -> None:
    start = f"ExecStart={layout.program} {arguments(flags)}"
    if layout.is_yaml:
        node.write(layout.start, yaml.safe_dump(configuration(flags)))
        start = f"ExecStart={layout.program} --config-file={layout.start}"
    elif layout.start != "flags":
        node.write(layout.start, variables(flags))
        start = f"EnvironmentFile={layout.start}\nExecStart={layout.program}"
    service = f"[Service]\nUser={layout.user}\n{layout.service}\n{start}\nRestart=on-failure\n"
    node.write("/etc/systemd/system/etcd.service", f"{service}\n[Install]\nWantedBy=multi-user.target\n")
    data = flags["data-dir"] if flags["data-dir"].startswith("/") else "/var/lib/etcd"
    owned = f"{data} {posixpath.dirname(layout.server)}"
    node.run(f"useradd --system --user-group etcd; install -d -m 700 {data}; chown -R {layout.user}: {owned}")
    if layout.program != "/usr/local/bin/etcd":
        node.run(f"install -D /usr/local/bin/etcd {layout.program} && rm /usr/local/bin/etcd")
    if layout.links[0]:
        node.run(f"mkdir -p {layout.links[0]} && ln -s {layout.links[1]}/* {layout.links[0]}")
