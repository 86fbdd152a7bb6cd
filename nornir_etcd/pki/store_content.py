"""The CAs, certificates and keys that were read from a cluster's certificate folder on the controller."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from datetime import datetime
from pathlib import Path
from typing import NamedTuple

from nornir_etcd.exceptions import PkiError
from nornir_etcd.pki.authority import Authority, load_authority
from nornir_etcd.pki.trust import Trust

CA_CERTIFICATES = ("ca.pem", "ca.crt")  # file names of cfssl and kubeadm; new files use cfssl's names
CA_KEYS = ("ca-key.pem", "ca.key")
RUN_CERTS = "run `nornir-etcd certs` first"


@dataclass(frozen=True)
class Pair:
    """A certificate and its private key in PEM; None if the file is missing."""

    certificate: bytes | None = None
    key: bytes | None = field(default=None, repr=False)


class StoreContent(NamedTuple):
    """The CAs, certificates and keys in one cluster's certificate store on the controller."""

    directory: Path
    ca: Pair  # The CA that signs new certificates.
    leaves: dict[str, Pair]  # The members' certificates, by member name.
    client: Pair  # The controller's client certificate.
    apiservers: Mapping[str, Pair] = {}  # API servers' client certificates, by host name
    trust: Trust = Trust()
    other_authorities: Mapping[str, Pair] = {}  # The CAs that do not sign, by name, even if no longer trusted.

    @property
    def authorities(self) -> dict[str, Pair]:
        """All CAs by name, the signing CA first."""
        return {self.trust.signer: self.ca, **self.other_authorities}

    @property
    def trusted(self) -> bytes | None:
        """The trusted CAs in one PEM; None if there are none yet."""
        return b"".join(self.authorities[name].certificate or b"" for name in self.trust.trusted) or None

    @property
    def known(self) -> list[bytes]:
        """The certificates of all CAs in the store, including those that are no longer trusted."""
        return [pair.certificate for pair in self.authorities.values() if pair.certificate is not None]

    def placeable(self, pairs: Mapping[str, Pair], host: str) -> tuple[bytes, bytes, bytes]:
        """Return the certificate, the key and the CA bundle to install on a host.

        Args:
            pairs: either `leaves` or `apiservers`.
            host: the name of the host.

        Raises:
            PkiError: the certificate, the key or the CA is missing.
        """
        pair = pairs.get(host, Pair())
        if pair.certificate and pair.key and self.trusted:
            return pair.certificate, pair.key, self.trusted
        cause = "the CA, or the host's certificate or key, is missing"
        raise PkiError(f"{self.directory}", host=host, found=cause, remedy=RUN_CERTS)

    def authority(self, *, now: datetime, passphrase: bytes | None = None) -> Authority:
        """Load the signing CA with its private key, which is only needed to issue certificates.

        Args:
            now: the time at which the CA must be valid, with a time zone.
            passphrase: the key's passphrase; None if it has none.

        Raises:
            PkiError: the CA or its key is missing or unusable.
        """
        if self.ca.certificate is None or self.ca.key is None:
            raise PkiError(
                f"{self.directory}: nothing can be issued",
                found="the CA's key is missing" if self.ca.certificate else "there is no CA",
                remedy=f"put the CA's files there as {CA_CERTIFICATES[0]} and {CA_KEYS[0]} (mode 0600)",
            )
        try:
            return load_authority(self.ca.certificate, self.ca.key, now=now, passphrase=passphrase)
        except PkiError as error:
            error.thing = f"{self.directory}: {error.thing}"
            raise
