"""Clusters that others built, in memory: their certificates on their hosts, as kubeadm and kubespray make them."""

from __future__ import annotations

import hashlib
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from ipaddress import ip_address
from pathlib import Path
from typing import TYPE_CHECKING, Any

from cryptography import x509
from cryptography.hazmat.primitives.serialization import Encoding
from cryptography.x509.oid import NameOID

from nornir_etcd.apply.certificates.existing import renewed_leaf
from nornir_etcd.model.cluster import load_clusters
from nornir_etcd.model.kubespray import host_of
from nornir_etcd.model.observation import (
    ApiServerState,
    ClusterObservation,
    EndpointObservation,
    FileState,
    HostObservation,
)
from nornir_etcd.model.paths import key_beside
from nornir_etcd.model.state import ClusterState, cluster_state
from nornir_etcd.pki import authority as authorities
from nornir_etcd.pki import keys
from nornir_etcd.pki.authority import Authority, make_authority
from nornir_etcd.pki.certificate import USAGES, describe
from nornir_etcd.pki.leaf import Leaf
from nornir_etcd.pki.store_content import Pair, StoreContent
from nornir_etcd.plan.certificates.copies import existing_certificates, host_not_in_inventory
from nornir_etcd.plan.certificates.existing import CertificatePlan, plan_existing, renewal_reasons
from nornir_etcd.plan.desired import AS_DUE, Renewal
from nornir_etcd.settings import HostVariables
from tests.unit.builders import NOW
from tests.unit.commands import CERTS, desired_by

if TYPE_CHECKING:
    from collections.abc import Collection, Sequence

    from nornir_etcd.pki.certificate import CertificateInfo

HOSTS = ("node1", "node2", "node3")
PKI = "/etc/kubernetes/pki"
SSL = "/etc/ssl/etcd/ssl"
BOTH = ("serverAuth", "clientAuth")


def certificate(  # noqa: PLR0913 - each is a part of the certificate
    ca: Authority,
    common_name: str,
    *,
    begins: datetime,
    ends: datetime,
    sans: Sequence[str] = (),
    organization: str = "",
    usages: Sequence[str] = BOTH,
    key_usage: bool = True,
) -> Leaf:
    """Make a certificate as Go's or OpenSSL's programs do: any subject, names and usages."""
    key = keys.make_key("ecdsa-p256")
    subject = [x509.NameAttribute(NameOID.ORGANIZATION_NAME, organization)] if organization else []
    builder = (
        x509.CertificateBuilder()
        .subject_name(x509.Name([*subject, x509.NameAttribute(NameOID.COMMON_NAME, common_name)]))
        .issuer_name(ca.certificate.subject)
        .public_key(key.public_key())
        .serial_number(x509.random_serial_number())
        .not_valid_before(begins)
        .not_valid_after(ends)
        .add_extension(x509.ExtendedKeyUsage([USAGES[usage] for usage in usages]), critical=False)
        .add_extension(x509.BasicConstraints(ca=False, path_length=None), critical=key_usage)
    )
    if key_usage:
        builder = builder.add_extension(authorities.key_usage("digital_signature", "key_encipherment"), critical=True)
    if sans:
        names = [
            x509.IPAddress(ip_address(one)) if one[0].isdigit() or ":" in one else x509.DNSName(one) for one in sans
        ]
        builder = builder.add_extension(x509.SubjectAlternativeName(names), critical=False)
    made = builder.sign(ca.key, authorities.signature_hash(ca.key))
    return Leaf(made.public_bytes(Encoding.PEM), keys.dump_key(key))


@dataclass
class Others:
    """A cluster that others built: files by host and path, and the controller's folder."""

    hosts: dict[str, dict[str, Any]]  # the inventory's variables
    ca: Authority
    files: dict[str, dict[str, bytes]] = field(default_factory=dict)
    owner: str = "0:0"
    store: StoreContent = field(init=False)

    def __post_init__(self) -> None:
        pair = Pair(self.ca.pem, keys.dump_key(self.ca.key))
        client = certificate(self.ca, "nornir-etcd", begins=NOW, ends=NOW + timedelta(days=365))
        self.store = StoreContent(Path("certs/example"), pair, {}, Pair(client.certificate_pem, client.key_pem))

    def put(self, host: str, path: str, leaf: Leaf) -> None:
        """Put a certificate and its key on a host."""
        self.files.setdefault(host, {}).update({path: leaf.certificate_pem, key_beside(path): leaf.key_pem})

    def info(self, host: str, path: str) -> CertificateInfo:
        """Return what a certificate on a host says."""
        return describe(self.files[host][path])

    def state(self) -> ClusterState:
        """Return what an observation shows."""
        variables = [
            HostVariables(name, f"192.0.2.{number}", ((f"host {name}", data),))
            for number, (name, data) in enumerate(self.hosts.items(), 11)
        ]
        (cluster,), _ = load_clusters(variables)
        observed = {member.name: self._host(member.name) for member in cluster.members}
        endpoints = {member.name: EndpointObservation() for member in cluster.members}
        return cluster_state(cluster, ClusterObservation(NOW.timestamp(), observed, endpoints))

    def _host(self, name: str) -> HostObservation:
        there = self.files.get(name, {})
        files = {path: self._file(path, content) for path, content in there.items()}
        texts = {path: content.decode() for path, content in there.items() if "key" not in Path(path).name}
        served = (f"{PKI}/etcd/server.crt", f"{SSL}/member-{name}.pem")
        known = {path: FileState("absent") for path in (*served, f"{SSL}/ca-key.pem", f"{PKI}/etcd/ca.key")}
        manifest = {f"{PKI[:-4]}/manifests/etcd.yaml": FileState("file" if there else "absent")}
        observed = ApiServerState(None, ()) if f"{PKI}/apiserver-etcd-client.crt" in there else None
        beside = tuple(path for path in texts if host_of(path, served[1]))
        files = known | manifest | files
        return HostObservation(name, hostname=name, files=files, texts=texts, apiserver=observed, certificates=beside)

    def _file(self, path: str, content: bytes) -> FileState:
        mode = 0o600 if "key" in Path(path).name else 0o644
        return FileState("file", mode, self.owner, len(content), hashlib.sha256(content).hexdigest())

    def plan(
        self, renewal: Renewal = AS_DUE, *, now: datetime = NOW, scope: Collection[str] | None = None
    ) -> CertificatePlan:
        """Plan the certificates."""
        state = self.state()
        chosen = frozenset(self.hosts if scope is None else scope)
        desired = desired_by(CERTS, state.cluster, {}, chosen, now).with_inputs(renewal)
        return plan_existing(desired, state, self.store, required=True)

    def issue(self, renewal: Renewal = AS_DUE, *, now: datetime = NOW) -> None:
        """Issue what is due, as the steps do."""
        state = self.state()
        certificates = existing_certificates(state, self.store)
        reasons = renewal_reasons(certificates, now, renewal)
        for one in certificates:
            if one.name in reasons and not host_not_in_inventory(one, state):
                leaf = renewed_leaf(one, self.ca, now)
                leaves = self.store.leaves | {one.name: Pair(leaf.certificate_pem, leaf.key_pem, one.fingerprints)}
                self.store = self.store._replace(leaves=leaves)

    def place(self, *hosts: str) -> None:
        """Replace the files that differ, as the steps do; on all hosts if none is named."""
        state = self.state()
        for one in existing_certificates(state, self.store):
            for copy in one.copies:
                if copy.member.name in (hosts or self.hosts) and one.stale_reason(copy) and one.pair:
                    leaf = Leaf(one.pair.certificate or b"", one.pair.key or b"")
                    self.put(copy.member.name, copy.path, leaf)


def kubeadms(
    *, age: int = 0, hosts: Sequence[str] = HOSTS, begins_with_ca: bool = False, ca: Authority | None = None
) -> Others:
    """Return a cluster of kubeadm's (cmd/kubeadm/app/phases/certs/certlist.go).

    Args:
        age: days since the certificates were made; the CA is a thousand days older.
        hosts: the names of the hosts.
        begins_with_ca: the certificates begin when their CA does, as many releases let them.
        ca: the CA; a new one by default.
    """
    made = NOW - timedelta(days=age)
    ca = ca or make_authority("etcd-ca", now=made - timedelta(days=1000))
    begins = ca.certificate.not_valid_before_utc if begins_with_ca else made
    dates = {"begins": begins, "ends": made + timedelta(days=365)}
    others = Others({name: {"etcd_preset": "kubeadm"} for name in hosts}, ca)
    for number, name in enumerate(hosts, 11):
        sans = (name, "localhost", f"192.0.2.{number}", "127.0.0.1", "::1")
        others.files[name] = {f"{PKI}/etcd/ca.crt": ca.pem, f"{PKI}/etcd/ca.key": keys.dump_key(ca.key)}
        for file in ("server", "peer"):
            others.put(name, f"{PKI}/etcd/{file}.crt", certificate(ca, name, sans=sans, **dates))
        for path, subject in (
            ("etcd/healthcheck-client", "kube-etcd-healthcheck-client"),
            ("apiserver-etcd-client", "kube-apiserver-etcd-client"),
        ):
            client = certificate(ca, subject, organization="system:masters", usages=("clientAuth",), **dates)
            others.put(name, f"{PKI}/{path}.crt", client)
    return others


def kubesprays(*, workers: Sequence[str] = ("worker1",)) -> Others:
    """Return a cluster of kubespray's, whose etcd hosts have the certificates of all hosts.

    See roles/etcd/templates/make-ssl-etcd.sh.j2, roles/etcd/tasks/gen_certs_script.yml.
    """
    hundred = timedelta(days=36500)
    ca = make_authority("etcd-ca", now=NOW, days=36500)
    sans = ("localhost", *HOSTS, *(f"192.0.2.{number}" for number in range(11, 14)), "127.0.0.1")
    files = {f"{SSL}/ca.pem": ca.pem, f"{SSL}/ca-key.pem": keys.dump_key(ca.key)}
    for host in (*HOSTS, *workers):
        for kind in ("admin", "member", "node") if host in HOSTS else ("node",):
            subject = f"etcd-{kind}-{host}"
            leaf = certificate(ca, subject, sans=sans, key_usage=False, begins=NOW, ends=NOW + hundred)
            path = f"{SSL}/{kind}-{host}.pem"
            files |= {path: leaf.certificate_pem, key_beside(path): leaf.key_pem}
    more = [path for path in files if "key" not in path and path != f"{SSL}/ca.pem"]
    settings = {
        "etcd_preset": "found",
        "etcd_pki_dir": SSL,
        "etcd_server_certificate": f"{SSL}/member-{{{{ inventory_hostname }}}}.pem",
        "etcd_server_key": f"{SSL}/member-{{{{ inventory_hostname }}}}-key.pem",
        "etcd_peer_certificate": "{{ etcd_server_certificate }}",
        "etcd_peer_key": "{{ etcd_server_key }}",
        "etcd_client_certificates": more,
    }
    return Others(dict.fromkeys(HOSTS, settings), ca, {host: dict(files) for host in HOSTS}, owner="998:0")
