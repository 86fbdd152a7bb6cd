"""Builds stacked etcd as kubeadm does: static Pods, and a certificate for each purpose.

Sources in kubernetes/kubernetes: cmd/kubeadm/app/phases/etcd/local.go, phases/certs/certlist.go, util/pkiutil.
"""

from pathlib import Path
from typing import Any, cast

import yaml

from nornir_etcd.lab.certificates import CertificatePaths
from nornir_etcd.lab.clusters.site import ClientFiles, Site
from nornir_etcd.lab.machine import LabError, attempts, read_template
from nornir_etcd.lab.node import Node
from nornir_etcd.util import yaml_writer

PKI = "/etc/kubernetes/pki"
DATA = "/var/lib/etcd"
CA_DAYS = 3650
DAYS = 365
USAGE = "keyUsage=critical,digitalSignature,keyEncipherment"
RESTART_SECONDS = 120
# The TLS files that the API server uses as a client of etcd.
CLIENT = ClientFiles(f"{PKI}/etcd/ca.crt", f"{PKI}/apiserver-etcd-client.crt", f"{PKI}/apiserver-etcd-client.key")
# Flags that depend on etcd's release series. Later series get the flags of 3.6.
RELEASE_FLAGS = {
    "3.4": {},
    "3.5": {"experimental-initial-corrupt-check": "true", "experimental-watch-progress-notify-interval": "5s"},
    "3.6": {"feature-gates": "InitialCorruptCheck=true", "watch-progress-notify-interval": "5s"},
}


def build_stacked_etcd(site: Site) -> None:
    """Write kubeadm's certificates and etcd manifests on every host, and wait until the members run.

    `kubeadm join` adds members one by one, and etcd accepts only one new member in 5 s. To save that time, all members
    start together here. Afterwards their manifests get the flags that joined members have.
    """
    write_certificates(site, PKI, f"{PKI}/etcd")
    for node in site.nodes:
        (node.root() / DATA[1:]).mkdir(mode=0o700)
        write_kubeadm_manifest(site, node, {"initial-cluster": site.initial_cluster()})
    site.await_health(CLIENT.etcdctl)
    if len(site.nodes) == 1:  # A single member has not joined, so its manifest is final.
        return
    first_containers = _running_containers(site)
    for count, node in enumerate(site.nodes):
        members = site._replace(hosts=tuple(member.name for member in reversed(site.nodes[: count + 1])))
        state = {"initial-cluster-state": "existing"} if count else {}
        write_kubeadm_manifest(site, node, {"initial-cluster": members.initial_cluster()} | state)
    for _ in attempts(RESTART_SECONDS):
        containers = _running_containers(site)
        if all(container and container != first_containers[host] for host, container in containers.items()):
            return
    raise LabError(f"lab {site.lab.name}: kubeadm: no new etcd containers started within {RESTART_SECONDS} s")


def _running_containers(site: Site) -> dict[str, str]:
    """Return the ID of etcd's running container by host; empty if there is none."""
    return {node.name: node.run("crictl ps -q --name '^etcd$' --state Running").stdout for node in site.nodes}


def write_certificates(site: Site, pki: str, etcd_pki: str) -> None:
    """Write the certificates and keys of all hosts.

    Args:
        site: the hosts.
        pki: the folder for the API server's client certificate.
        etcd_pki: the folder for all other certificates.
    """
    ca = certificate_paths(site.nodes[0], f"{etcd_pki}/ca")
    extensions = ["basicConstraints=critical,CA:TRUE", f"{USAGE},keyCertSign", "subjectAltName=DNS:etcd-ca"]
    ca.issue("etcd-ca", CA_DAYS, extensions)
    for node in site.nodes:
        write_member_certificates(node, ca, pki, etcd_pki)


def write_member_certificates(node: Node, ca: CertificatePaths, pki: str, etcd_pki: str) -> None:
    """Write the CA and the certificates of one host: see `write_certificates`."""
    node.write(f"{etcd_pki}/ca.crt", ca.certificate.read_bytes())
    node.write(f"{etcd_pki}/ca.key", ca.key.read_bytes(), 0o600)
    leaf = ["basicConstraints=critical,CA:FALSE", USAGE]
    client = [*leaf, "extendedKeyUsage=clientAuth"]
    names = f"subjectAltName=DNS:localhost,DNS:{node.name},IP:{node.address},IP:127.0.0.1,IP:::1"
    server = [*leaf, "extendedKeyUsage=serverAuth,clientAuth", names]
    for path, name, extensions in (
        (f"{etcd_pki}/server", node.name, server),
        (f"{etcd_pki}/peer", node.name, server),
        (f"{etcd_pki}/healthcheck-client", "kube-etcd-healthcheck-client", client),
        (f"{pki}/apiserver-etcd-client", "kube-apiserver-etcd-client", client),
    ):
        certificate_paths(node, path).issue(name, DAYS, extensions, ca)


def certificate_paths(node: Node, path: str) -> CertificatePaths:
    """Return this machine's paths to a certificate and its key on a host. `path` lacks the .crt or .key."""
    return CertificatePaths(Path(f"{node.root()}{path}.crt"), Path(f"{node.root()}{path}.key"), pkcs1=True)


def member_flags(node: Node, pki: str) -> dict[str, str]:
    """Return the flags of a member, except the `initial-cluster*` flags for its first start.

    Args:
        node: the member's host.
        pki: the folder of the certificates.
    """
    client_url = f"https://{node.address}:2379"
    peer_url = f"https://{node.address}:2380"
    return {
        "name": node.name,
        "listen-client-urls": f"https://127.0.0.1:2379,{client_url}",
        "advertise-client-urls": client_url,
        "listen-peer-urls": peer_url,
        "initial-advertise-peer-urls": peer_url,
        "data-dir": DATA,
        "cert-file": f"{pki}/server.crt",
        "key-file": f"{pki}/server.key",
        "trusted-ca-file": f"{pki}/ca.crt",
        "client-cert-auth": "true",
        "peer-cert-file": f"{pki}/peer.crt",
        "peer-key-file": f"{pki}/peer.key",
        "peer-trusted-ca-file": f"{pki}/ca.crt",
        "peer-client-cert-auth": "true",
        "snapshot-count": "10000",
        "listen-metrics-urls": "http://127.0.0.1:2381",
    }


def write_kubeadm_manifest(site: Site, node: Node, start: dict[str, str]) -> None:
    """Write the manifest of etcd's static Pod to a host.

    Args:
        site: the hosts.
        node: the host.
        start: the flags for a member's first start.
    """
    release = site.version.rpartition(".")[0]
    flags = RELEASE_FLAGS.get(release, RELEASE_FLAGS["3.6"]) | start
    pod = kubeadm_manifest(node, site.image, flags, has_livez=release != "3.4")
    node.write("/etc/kubernetes/manifests/etcd.yaml", yaml_writer.document(pod), 0o600)


def kubeadm_manifest(node: Node, image: str, flags: dict[str, str], *, has_livez: bool = True) -> dict[str, Any]:
    """Return kubeadm's manifest of etcd's static Pod for a host.

    Args:
        node: the host.
        image: the image of etcd.
        flags: the flags that not every member has.
        has_livez: whether etcd serves `/livez` and `/readyz`.
    """
    all_flags = sorted((member_flags(node, f"{PKI}/etcd") | flags).items())
    command = yaml_writer.inline(["etcd", *(f"--{name}={value}" for name, value in all_flags)])
    live, ready = ("/livez", "/readyz") if has_livez else ("/health", "/health")
    text = read_template("kubeadm-etcd.yaml").format(
        address=node.address, command=command, image=yaml_writer.scalar(image), live=live, ready=ready
    )
    return cast("dict[str, Any]", yaml.safe_load(text))
