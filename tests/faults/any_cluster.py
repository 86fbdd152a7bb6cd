"""A healthy cluster of any kind, with what a test needs to break each kind in the same way."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta
from typing import TYPE_CHECKING

import pytest
import yaml
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

from nornir_etcd.engine.inventory import clusters_in
from nornir_etcd.lab.clusters import DEFAULT_VERSION
from nornir_etcd.lab.clusters.site import Site
from nornir_etcd.model.paths import layout
from tests.contract.releases import programs
from tests.faults.faults import NODES, wait_for
from tests.lab.in_place import adopted
from tests.lab.workspace import Workspace

if TYPE_CHECKING:
    from pathlib import Path

    from nornir_etcd.lab import Lab

KINDS = ("ours", "kubeadm", "kubespray", "systemd")
"""`systemd` is the hand-made one."""
STEADY = {
    "etcd_wal_fsync_warning_ms": 60000,
    "etcd_backend_commit_warning_ms": 60000,
    "etcd_read_warning_ms": 60000,
    "etcd_leader_changes_warning": 1000,
    "etcd_restarts_warning": 1000,
    "etcd_fragmentation_warning_bytes": 1024 * 1024,
    "etcd_restart_pause_ms": 100,
    "etcd_timeout": 3,
}
PEM = serialization.Encoding.PEM
DAY = timedelta(days=1)


def signed(model: x509.Certificate, public_key, signer, *, days=(-1, 300), without=(), **fields) -> bytes:
    """Return a certificate like another one, valid between two days from now. `without` are types of extensions."""
    now = datetime.now(tz=UTC)
    extensions = [one for one in model.extensions if not isinstance(one.value, tuple(without))]
    extensions += [x509.Extension(value.oid, False, value) for value in fields.get("extra", ())]
    begin, end = (now + day * DAY for day in days)
    issuer = fields.get("issuer", model.issuer)
    builder = x509.CertificateBuilder(issuer, model.subject, public_key, model.serial_number, begin, end, extensions)
    return builder.sign(signer, hashes.SHA256()).public_bytes(PEM)


def new_key() -> ec.EllipticCurvePrivateKey:
    return ec.generate_private_key(ec.SECP256R1())


def key_pem(key) -> bytes:
    return key.private_bytes(PEM, serialization.PrivateFormat.TraditionalOpenSSL, serialization.NoEncryption())


class AnyCluster:
    """A cluster of three on hosts with systemd, and its workspace."""

    def __init__(self, lab: Lab, kind: str, folder: Path) -> None:
        self.lab = lab
        self.kind = kind
        if kind == "ours":
            self.workspace = Workspace(lab, folder)
            self.workspace.inventory(data=STEADY | {"etcd_ca": "dedicated"})
            self.workspace.deploy()
        else:
            self.workspace = adopted(lab, kind, folder)
            self.vary(**STEADY)
        if not self.is_pod:
            self.vary(etcd_programs=str(programs(DEFAULT_VERSION, folder / "programs")))
        with pytest.MonkeyPatch.context() as patch:
            patch.chdir(self.workspace.directory)
            (cluster,), _ = clusters_in(self.workspace.nornir().inventory)
        self.paths = {member.name: layout(member.settings) for member in cluster.members}
        self.store = self.workspace.directory / "certs" / cluster.name

    @property
    def is_pod(self) -> bool:
        return self.kind in {"ours", "kubeadm"}

    def vary(self, **data: object) -> None:
        (path,) = self.workspace.directory.rglob("groups.yaml")
        groups = yaml.safe_load(path.read_text())
        groups["etcd"]["data"] |= data
        path.write_text(yaml.safe_dump(groups))

    def run(self, node: str, command: str) -> str:
        return self.lab.run(node, command, timeout=90).stdout

    def read(self, node: str, path: str) -> bytes:
        return self.run(node, f"cat {path}").encode()

    def write(self, node: str, path: str, content: bytes) -> None:
        """Write into a file, as an editor does: links, owner and mode stay."""
        self.run(node, f"cat >{path} <<'END'\n{content.decode().rstrip()}\nEND")

    @property
    def ca_folder(self) -> Path:
        """The controller's folder of the CA that signs."""
        return max(self.store.glob("authorities/*"), default=self.store)  # The names end with the time.

    @property
    def ca_key(self):
        return serialization.load_pem_private_key((self.ca_folder / "ca-key.pem").read_bytes(), None)

    def reissue(self, node: str, path: str, signer=None, **changes) -> None:
        """Replace a certificate by a changed one for the same key."""
        present = x509.load_pem_x509_certificate(self.read(node, path))
        self.write(node, path, signed(present, present.public_key(), signer or self.ca_key, **changes))

    def set_ca_days(self, days: tuple[int, int]) -> None:
        """Give the CA other dates everywhere, as if time had passed."""
        path = self.ca_folder / "ca.pem"
        ca = x509.load_pem_x509_certificate(path.read_bytes())
        path.write_bytes(signed(ca, ca.public_key(), self.ca_key, days=days))
        for node in NODES:
            self.write(node, self.paths[node].trusted_ca, path.read_bytes())

    def etcdctl(self, node: str) -> str:
        paths = self.paths[node]
        tls = f"--cacert={paths.trusted_ca} --cert={paths.peer_certificate} --key={paths.peer_key}"
        return f"etcdctl --endpoints=https://{self.lab.node(node).address}:2379 {tls}"

    def until(self, node: str, arguments: str) -> None:
        """Run etcdctl until it succeeds."""
        command = f"{self.etcdctl(node)} --command-timeout=2s {arguments}"
        wait_for(lambda: not self.lab.run(node, command, check=False).returncode, f"{node}: {arguments}", 60)

    def stop(self, node: str) -> None:
        """Stop a member as an operator does."""
        if self.is_pod:
            self.run(node, f"mv {self.paths[node].definition} /root/etcd.yaml")
            self.workspace.await_stop(node)
        else:
            self.run(node, "systemctl stop etcd")

    def start(self, node: str) -> None:
        """Start a member, and wait until it runs or has failed once."""
        if self.is_pod:
            self.run(node, f"mv /root/etcd.yaml {self.paths[node].definition}")
            started = "crictl ps -a -q --name '^etcd$'"
            wait_for(lambda: self.run(node, started), f"{node} starts")
        else:
            self.run(node, "systemctl daemon-reload; systemctl start --no-block etcd")
        self.run(node, "sleep 2")

    def edit(self, node: str, script: str) -> None:
        """Restart a member with its flags changed by a script of sed."""
        self.stop(node)
        files = {"kubespray": "/etc/etcd.env", "systemd": self.paths[node].definition}
        self.run(node, f"sed -Ei '{script}' {files.get(self.kind, '/root/etcd.yaml')}")
        self.start(node)

    def install(self, node: str, release: str) -> None:
        """Restart a member with another release."""
        if not self.is_pod:
            self.stop(node)
            Site(self.lab, release, self.store, (node,)).install_programs()
            self.start(node)
        else:
            self.edit(node, f"s/etcd:{DEFAULT_VERSION}/etcd:{release}/")
        self.until(node, "get x")
