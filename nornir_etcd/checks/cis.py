"""Maps the etcd recommendations of the CIS Kubernetes Benchmark to the checks that cover them."""

from typing import NamedTuple

VERSION = "2.0.1"
"""The version of the benchmark.

It has the same recommendations as 1.12 (aquasecurity/kube-bench#2126), which kube-bench has in cfg/cis-1.12.
"""


class Recommendation(NamedTuple):
    """A recommendation of the benchmark, and the codes of the checks that cover it."""

    subject: str
    codes: tuple[str, ...]


_CLIENTS = ("tls.open.client", "tls.missing")
_PEERS = ("tls.open.peer", "tls.missing")
RECOMMENDATIONS = {
    "1.1.7": Recommendation("The manifest has mode 600 or less.", ("file.manifest",)),
    "1.1.8": Recommendation("The manifest belongs to root:root.", ("file.manifest",)),
    "1.1.11": Recommendation("The data directory has mode 700 or less.", ("file.data",)),
    "1.1.12": Recommendation("The data directory belongs to etcd:etcd.", ("file.data",)),
    "1.1.19": Recommendation("Certificates, keys and their folder belong to root:root.", ("file.pki",)),
    "1.1.20": Recommendation("Certificates have mode 644 or less.", ("file.pki",)),
    "1.1.21": Recommendation("Keys have mode 600.", ("file.pki", "file.mode", "cert.exposed")),
    "1.2.23": Recommendation("The API server has a client certificate for etcd.", ("apiserver.tls",)),
    "1.2.26": Recommendation("The API server verifies etcd with a CA.", ("apiserver.tls",)),
    "1.2.27": Recommendation("The API server has an EncryptionConfiguration.", ("encryption.plain",)),
    "1.2.28": Recommendation("Its providers encrypt the Secrets.", ("encryption.plain",)),
    "2.1": Recommendation("Clients connect with TLS.", _CLIENTS),
    "2.2": Recommendation("Clients need a certificate.", _CLIENTS),
    "2.3": Recommendation("The certificate for clients is not self-signed (`--auto-tls`).", _CLIENTS),
    "2.4": Recommendation("Peers connect with TLS.", _PEERS),
    "2.5": Recommendation("Peers need a certificate.", _PEERS),
    "2.6": Recommendation("The certificate for peers is not self-signed (`--peer-auto-tls`).", _PEERS),
    "2.7": Recommendation("etcd has its own CA.", ("ca.shared",)),
}


def numbers_of(code: str) -> list[str]:
    """Return the numbers of the CIS recommendations that a check covers."""
    return [number for number, recommendation in RECOMMENDATIONS.items() if code in recommendation.codes]


def codes_for(pattern: str) -> list[str]:
    """Return the codes that `cis`, a section such as `cis.2`, or a number such as `cis.2.1` stands for."""
    selected = [entry for number, entry in RECOMMENDATIONS.items() if f"cis.{number}.".startswith(f"{pattern}.")]
    return list(dict.fromkeys(code for entry in selected for code in entry.codes))
