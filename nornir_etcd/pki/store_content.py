"""The CAs, certificates and keys that were read from a cluster's certificate folder on the controller."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from datetime import datetime
from pathlib import Path
from typing import NamedTuple

from nornir_etcd.exceptions import PkiError
from nornir_etcd.pki.authority import Authority, load_authority
from nornir_etcd.pki.certificate import load_all, split_certificates
from nornir_etcd.pki.chain import may_sign_a_ca
from nornir_etcd.pki.trust import CLUSTER, Trust

CA_CERTIFICATES = ("ca.pem", "ca.crt")  # file names of cfssl and kubeadm; new files use cfssl's names
CA_KEYS = ("ca-key.pem", "ca.key")
TRUST = "trust.json"
RUN_CERTS = "run `nornir-etcd certs` first"


@dataclass(frozen=True)
class Pair:
    """A certificate and its private key in PEM; None if the file is missing.

    Attributes:
        replaces: the fingerprints of the certificates that the hosts had when this one was issued in their place.
        is_installed: whether this is a host's certificate, whose key is only there.
    """

    certificate: bytes | None = None
    key: bytes | None = field(default=None, repr=False)
    replaces: frozenset[str] = frozenset()
    is_installed: bool = False


class StoreContent(NamedTuple):
    """The CAs, certificates and keys in one cluster's certificate store on the controller."""

    directory: Path
    ca: Pair  # The CA that signs new certificates.
    leaves: dict[str, Pair]  # The members' certificates, by member name.
    client: Pair  # The controller's client certificate.
    apiservers: Mapping[str, Pair] = {}  # API servers' client certificates, by host name
    trust: Trust = Trust()
    other_authorities: Mapping[str, Pair] = {}  # The CAs that do not sign, by name, even if no longer trusted.
    has_trust_file: bool = False  # Whether `trust` was recorded, by a run or in a backup, and is not just the default.
    is_locked: bool = False  # Whether the signing CA's key needs a passphrase that this run does not have.
    is_borrowed: bool = False  # Whether the CAs are those that the hosts trust, because the folder lacks them.
    is_shared: bool = False  # Whether a colleague has put the cluster's CAs into the workspace's shared file.
    awaits_backup: bool = False  # Whether the rotation to the signing CA has yet to save its backup.
    outdated: str = ""  # What shows that the folder has older CAs than the hosts; empty if it does not.

    @property
    def can_sign(self) -> bool:
        """Whether the signing CA's key is available."""
        return self.ca.key is not None and not self.is_locked

    @property
    def lacks_newest_key(self) -> bool:
        """Whether the key of the newest trusted CA is missing, so that not even the end of a rotation brings one."""
        return bool(self.known) and self.authorities[self.trust.trusted[-1]].key is None

    @property
    def awaits_new_ca(self) -> bool:
        """Whether nothing can be issued until the new CA of a rotation signs, because the former key is lost."""
        return self.ca.key is None and self.trust.phase == "trust-both" and not self.lacks_newest_key

    @property
    def authorities(self) -> dict[str, Pair]:
        """All CAs by name, the signing CA first."""
        return {self.trust.signer: self.ca, **self.other_authorities}

    @property
    def trusted(self) -> bytes | None:
        """The CAs that members trust, in one PEM; None if there are none yet."""
        return b"".join(self.split_ca(name)[0] for name in self.trust.trusted) or None

    @property
    def trusted_with_issuers(self) -> bytes | None:
        """The CAs with which clients verify the members. OpenSSL needs the root above an intermediate CA."""
        return b"".join(self.authorities[name].certificate or b"" for name in self.trust.trusted) or None

    @property
    def cluster_ca(self) -> Pair:
        """The cluster's CA, whether etcd trusts it or not."""
        return self.authorities.get(CLUSTER, Pair())

    @property
    def no_intermediate_reason(self) -> str:
        """Why the cluster's CA cannot sign a CA for etcd; empty if it can."""
        if not self.cluster_ca.certificate:
            return f"{self.directory} has no readable {CA_CERTIFICATES[0]}"
        if self.cluster_ca.key is None:
            return f"{self.directory} lacks the key of the cluster's CA"
        ca, *bundled = load_all(self.cluster_ca.certificate)
        return "" if may_sign_a_ca(ca, bundled) else "the cluster's CA may not sign another CA"

    def split_ca(self, name: str) -> tuple[bytes, bytes]:
        """Return the part of a CA's file that members trust, and the rest: the issuers of etcd's intermediate CA.

        etcd accepts every certificate below any CA in its file. So it must not get these issuers, which also sign for
        kubelets.
        """
        pem = self.authorities[name].certificate or b""
        if name == CLUSTER or not pem:
            return pem, b""
        ca, *issuers = split_certificates(pem)
        return ca, b"".join(issuers)

    @property
    def known(self) -> list[bytes]:
        """The certificates of all CAs in the store, including those that are no longer trusted."""
        return [pair.certificate for pair in self.authorities.values() if pair.certificate is not None]

    def placeable(self, pairs: Mapping[str, Pair], host: str) -> tuple[bytes, bytes | None, bytes]:
        """Return the certificate, the key and the CA bundle to install on a host. The key is None if it stays there.

        Args:
            pairs: either `leaves` or `apiservers`.
            host: the name of the host.

        Raises:
            PkiError: the certificate, the key or the CA is missing.
        """
        pair = pairs.get(host, Pair())
        if pair.certificate and (pair.key or pair.is_installed) and self.trusted:
            return pair.certificate, pair.key, self.trusted
        cause = "the CA, or the host's certificate or key, is missing"
        raise PkiError(f"{self.directory}", host=host, found=cause, remedy=RUN_CERTS)

    def folder_of(self, name: str) -> Path:
        """Return the folder with the files of a CA."""
        return self.directory if name == CLUSTER else self.directory / "authorities" / name

    def authority(
        self, *, now: datetime, passphrase: bytes | None = None, name: str | None = None, needs_root: bool = True
    ) -> Authority:
        """Load a CA with its private key, which is only needed to issue certificates.

        Args:
            now: the time at which the CA must be valid, with a time zone.
            passphrase: the key's passphrase; None if it has none.
            name: the CA's name; None for the signing CA.
            needs_root: see `load_authority`.

        Raises:
            PkiError: the CA or its key is missing or unusable.
        """
        ca = self.authorities.get(name or self.trust.signer, Pair())
        if ca.certificate is None or ca.key is None:
            raise PkiError(
                f"{self.directory}: nothing can be issued",
                found="the CA's key is missing" if ca.certificate else "there is no CA",
                remedy=f"put the CA's files there as {CA_CERTIFICATES[0]} and {CA_KEYS[0]} (mode 0600)",
            )
        try:
            return load_authority(ca.certificate, ca.key, now=now, passphrase=passphrase, needs_root=needs_root)
        except PkiError as error:
            error.thing = f"{self.directory}: {error.thing}"
            raise
