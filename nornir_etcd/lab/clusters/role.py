"""Builds etcd as the Ansible role `etcd` does: static Pods with one certificate for all members, signed with cfssl.

The role itself is not part of this project. The manifest follows the role's contract: names and paths of files, ports,
image and data directory. The other details are typical of such roles: files mounted one by one, a liveness probe, and
no corruption check. Files have the modes that Ansible's `copy` and `file` give them.
"""

import json
from pathlib import Path
from typing import Any

from nornir_etcd.lab.clusters.kubeadm import DATA
from nornir_etcd.lab.clusters.site import ClientFiles, Site
from nornir_etcd.lab.debian import ready_build
from nornir_etcd.lab.machine import read_template, replace_file, run_program
from nornir_etcd.lab.node import Node
from nornir_etcd.util import yaml_writer

PKI = "/etc/kubernetes/pki"
# The certificate that members and clients share.
CLIENT = ClientFiles(f"{PKI}/ca.pem", f"{PKI}/etcd.pem", f"{PKI}/etcd-key.pem")
# The certificates are valid for a hundred years, as is usual with cfssl.
CERTIFICATE_LIFETIME = "876000h"
PROFILE = {"usages": ["signing", "key encipherment", "server auth", "client auth"], "expiry": CERTIFICATE_LIFETIME}
CA_CONFIG = {"signing": {"default": {"expiry": CERTIFICATE_LIFETIME}, "profiles": {"kubernetes": PROFILE}}}
SUBJECT = {
    "names": [{"C": "CN", "ST": "BeiJing", "L": "BeiJing", "O": "k8s", "OU": "System"}],
    "key": {"algo": "rsa", "size": 2048},
}


def apply_role(site: Site) -> None:
    """Create certificates in `site.directory` (generate_certs_dir), and write them and a manifest to each host."""
    _create_certificates(site.directory, [node.address for node in site.nodes])
    for node in site.nodes:
        for path in CLIENT:
            node.write(path, (site.directory / Path(path).name).read_bytes())
        (node.root() / DATA[1:]).mkdir(mode=0o755)
        (node.root() / "etc/kubernetes/manifests").chmod(0o755)
        node.write("/etc/kubernetes/manifests/etcd.yaml", role_manifest(node, site.image, site.initial_cluster()))


def role_manifest(node: Node, image: str, initial_cluster: str) -> str:
    """Return the role's manifest of etcd's static Pod for a host."""
    template = read_template("role-etcd.yaml")
    return template.format(name=node.name, address=node.address, image=yaml_writer.scalar(image), peers=initial_cluster)


def _create_certificates(directory: Path, addresses: list[str]) -> None:
    """Fill generate_certs_dir as the role does: with `cfssl gencert ... | cfssljson -bare`."""
    directory.mkdir(parents=True, mode=0o755)
    requests: dict[str, dict[str, Any]] = {
        "ca-config": CA_CONFIG,
        "ca-csr": {"CN": "kubernetes", "ca": {"expiry": CERTIFICATE_LIFETIME}} | SUBJECT,
        "etcd-csr": {"CN": "etcd", "hosts": ["127.0.0.1", *addresses]} | SUBJECT,
    }
    for name, request in requests.items():
        (directory / f"{name}.json").write_text(json.dumps(request, indent=2), encoding="utf-8")
    _run_cfssl(directory, "ca", "-initca")
    signer = [f"-ca={directory}/ca.pem", f"-ca-key={directory}/ca-key.pem", f"-config={directory}/ca-config.json"]
    _run_cfssl(directory, "etcd", *signer, "-profile=kubernetes")


def _run_cfssl(directory: Path, name: str, *options: str) -> None:
    """Let cfssl create a key and a certificate, and write them with the names and modes of `cfssljson -bare`."""
    cfssl = str(ready_build().cfssl)
    request = f"{directory}/{name}-csr.json"
    texts = json.loads(run_program(cfssl, "gencert", "-loglevel=3", *options, request).stdout)
    replace_file(directory / f"{name}.pem", texts["cert"])
    replace_file(directory / f"{name}-key.pem", texts["key"], 0o600)
    replace_file(directory / f"{name}.csr", texts["csr"])
