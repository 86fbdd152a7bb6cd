"""These helpers prepare tests of certificates: they start an API server that has its own, or let kubeadm's expire."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import TYPE_CHECKING

from nornir_etcd.pki.authority import load_authority
from nornir_etcd.pki.leaf import apiserver_request, issue
from tests.faults.faults import wait_for
from tests.lab import apiserver
from tests.lab.workspace import Workspace
from tests.unit.plan.others import certificate

if TYPE_CHECKING:
    from nornir_etcd.lab import Lab

PKI = apiserver.PKI
OWN = {name: f"{PKI}/own/{file}" for name, file in (("cafile", "ca.crt"), ("certfile", "c.crt"), ("keyfile", "c.key"))}
KUBEADM = "/etc/kubernetes/pki"


def folder(workspace: Workspace) -> Path:
    return workspace.directory / "certs/example"


def start_apiserver(workspace: Workspace, node: str, pki: str = PKI) -> str:
    """Let an API server run with files of its own, and write; return its manifest."""
    lab = workspace.lab
    ca = [(folder(workspace) / name).read_bytes() for name in ("ca.pem", "ca-key.pem")]
    now = datetime.now(tz=UTC)
    leaf = issue(load_authority(ca[0], ca[1], now=now), apiserver_request(), now=now)
    place = lab.root(node) / pki[1:] / "own"
    place.mkdir(parents=True)
    for path, content in zip(OWN.values(), (ca[0], leaf.certificate_pem, leaf.key_pem), strict=True):
        (place / Path(path).name).write_bytes(content)
    apiserver.place(lab, node, **OWN, pki=pki)
    wait_for(lambda: apiserver.counter(lab, node) >= 5, "5 writes")
    return manifest(workspace, node)


def manifest(workspace: Workspace, node: str) -> str:
    return (workspace.lab.root(node) / apiserver.MANIFEST[1:]).read_text()


def expire_certificates(lab: Lab) -> None:
    """Replace all leaves of kubeadm's etcd by ones that ended yesterday."""
    now = datetime.now(tz=UTC)
    for node in lab.nodes:
        pki = lab.root(node.name) / KUBEADM[1:]
        ca = load_authority((pki / "etcd/ca.crt").read_bytes(), (pki / "etcd/ca.key").read_bytes(), now=now)
        sans = (node.name, "localhost", node.address, "127.0.0.1")
        begins = now - timedelta(366)
        ends = now - timedelta(1)
        for name in ("etcd/server", "etcd/peer", "etcd/healthcheck-client", "apiserver-etcd-client"):
            leaf = certificate(ca, node.name, begins=begins, ends=ends, sans=sans)
            (pki / f"{name}.key").write_bytes(leaf.key_pem)
            (pki / f"{name}.crt").write_bytes(leaf.certificate_pem)
