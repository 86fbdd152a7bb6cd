"""A certificate authority: created here, or loaded from files of cfssl or kubeadm."""

import inspect
from dataclasses import dataclass, field
from datetime import datetime, timedelta

from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ed25519
from cryptography.hazmat.primitives.serialization import Encoding
from cryptography.x509.oid import NameOID

from nornir_etcd.exceptions import PkiError
from nornir_etcd.pki import certificate as certificates
from nornir_etcd.pki import chain, keys

CA_DAYS = 3650
"""The default lifetime of a CA, as in kubeadm (CACertificateValidityPeriod in cmd/kubeadm/app/constants)."""

BACKDATE = timedelta(minutes=5)
"""How long before its issue a certificate becomes valid, because clocks differ (kubeadm's CertificateBackdate)."""

_KEY_USAGES = tuple(inspect.signature(x509.KeyUsage).parameters)


@dataclass(frozen=True)
class Authority:
    """A CA together with its private key, so that it can sign certificates.

    Attributes:
        certificate: the CA's certificate.
        key: the CA's private key.
        pem: the CA file as it is distributed to hosts, which may be a bundle.
        issuers: the CAs above an intermediate CA, the root last.
    """

    certificate: x509.Certificate
    key: keys.PrivateKey = field(repr=False)
    pem: bytes
    issuers: tuple[x509.Certificate, ...] = ()

    @property
    def not_after(self) -> datetime:
        """The earliest expiry (UTC) of this CA and its issuers. No certificate that it signs is trusted longer."""
        return chain.earliest_expiry((self.certificate, *self.issuers))

    @property
    def served_pem(self) -> bytes:
        """The intermediate CAs that must follow a certificate in its PEM, without the root.

        Clients that only trust the root need them to build the chain (RFC 8446, 4.4.2). Empty if a root signs.
        """
        cas = (self.certificate, *self.issuers)
        return b"".join(ca.public_bytes(Encoding.PEM) for ca in cas if not chain.is_root(ca))


def load_authority(
    certificate_pem: bytes, key_pem: bytes, *, now: datetime, passphrase: bytes | None = None, needs_root: bool = True
) -> Authority:
    """Return a CA from its certificate and key.

    Args:
        certificate_pem: the CA certificate; in a bundle, the first certificate signs.
        key_pem: the CA's private key.
        now: the time at which the CA must be valid, with a time zone.
        passphrase: the key's passphrase, if it has one.
        needs_root: whether an intermediate CA needs its issuers in the same PEM, up to a self-signed root. Clients with
            OpenSSL require that (see pki.chain). Those of a cluster that already runs without it evidently do not.

    Raises:
        PkiError: the certificate is unreadable, is not a CA, must not sign certificates, does not match the key, is not
            valid, or is an intermediate CA without its issuers.
    """
    certificate, *bundled = certificates.load_all(certificate_pem)
    key = keys.load_key(key_pem, passphrase)
    info = certificates.describe(certificate_pem)
    name = f"CA certificate '{info.subject}'"
    if not chain.is_ca(certificate):
        raise PkiError(f"{name} is not a CA: it lacks basicConstraints CA:TRUE")
    if not chain.may_sign(certificate):
        raise PkiError(f"{name} may not sign certificates: it lacks the key usage keyCertSign")
    if certificate.public_key() != key.public_key():
        remedy = "put the certificate and the key of the same CA there"
        raise PkiError(f"{name} does not match the private key", remedy=remedy)
    _check_dates(certificate, now)
    usages = tuple(certificates.USAGES)
    issuers = () if chain.is_root(certificate) else chain.build_chain(certificate, (), bundled, usages)
    if needs_root and not (issuers or chain.is_root(certificate)):
        raise PkiError(
            f"{name} was issued by '{info.issuer}', and its file lacks the certificates up to a root",
            remedy="append the certificates of its issuers, the root last: OpenSSL trusts nothing without it",
        )
    for issuer in issuers:
        _check_dates(issuer, now)
    if problems := [
        *chain.unreadable_by_etcd([certificate, *bundled]),
        *chain.ca_faults((certificate, *issuers), usages),
    ]:
        raise PkiError(f"etcd would not accept the {name}: {'; '.join(problems)}")
    return Authority(certificate, key, certificate_pem, issuers)


def make_authority(
    common_name: str, *, days: int = CA_DAYS, now: datetime, key_type: keys.KeyType = "ecdsa-p256"
) -> Authority:
    """Return a new self-signed CA.

    Args:
        common_name: subject and issuer; at most 64 characters.
        days: the lifetime of the CA.
        now: the current time, with a time zone; the CA is valid from 5 minutes before it.
        key_type: the type of the CA's key.

    Raises:
        PkiError: the common name is not allowed in a certificate.
    """
    key = keys.make_key(key_type)
    certificate = (
        _ca_builder(common_name, key, now)
        .issuer_name(distinguished_name(common_name))
        .not_valid_after(now + timedelta(days=days))
        .add_extension(x509.BasicConstraints(ca=True, path_length=None), critical=True)
        .sign(key, signature_hash(key))
    )
    return Authority(certificate, key, certificate.public_bytes(Encoding.PEM))


def make_intermediate(
    issuer: Authority, common_name: str, *, days: int = CA_DAYS, now: datetime, key_type: keys.KeyType = "ecdsa-p256"
) -> Authority:
    """Return a new CA that `issuer` has signed. It cannot sign another CA, and expires with `issuer` at the latest.

    Its PEM continues with its issuers, up to the root. `make_authority` explains the other arguments.

    Raises:
        PkiError: the common name is not allowed in a certificate, or `issuer` may not sign a CA.
    """
    key = keys.make_key(key_type)
    certificate = (
        _ca_builder(common_name, key, now)
        .issuer_name(issuer.certificate.subject)
        .not_valid_after(min(now + timedelta(days=days), issuer.not_after))
        .add_extension(x509.BasicConstraints(ca=True, path_length=0), critical=True)
        .add_extension(authority_key_identifier(issuer), critical=False)
        .sign(issuer.key, signature_hash(issuer.key))
    )
    pem = b"".join(ca.public_bytes(Encoding.PEM) for ca in (certificate, issuer.certificate, *issuer.issuers))
    return load_authority(pem, keys.dump_key(key), now=now)


def _ca_builder(common_name: str, key: keys.PrivateKey, now: datetime) -> x509.CertificateBuilder:
    return (
        x509.CertificateBuilder()
        .subject_name(distinguished_name(common_name))
        .public_key(key.public_key())
        .serial_number(x509.random_serial_number())
        .not_valid_before(now - BACKDATE)
        .add_extension(key_usage("digital_signature", "key_cert_sign", "crl_sign"), critical=True)
        .add_extension(x509.SubjectKeyIdentifier.from_public_key(key.public_key()), critical=False)
    )


def authority_key_identifier(authority: Authority) -> x509.AuthorityKeyIdentifier:
    """Return the CA's own key identifier, or compute one from its key if it has none (RFC 5280, 4.2.1.1)."""
    if identifier := certificates.extension(authority.certificate, x509.SubjectKeyIdentifier):
        return x509.AuthorityKeyIdentifier.from_issuer_subject_key_identifier(identifier)
    return x509.AuthorityKeyIdentifier.from_issuer_public_key(authority.key.public_key())


def distinguished_name(common_name: str) -> x509.Name:
    """Return a distinguished name.

    It has no organization, because under a Kubernetes CA that would be a group in the API server.

    Raises:
        PkiError: the common name is empty or longer than 64 characters (RFC 5280, appendix A.1).
    """
    try:
        return x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, common_name)])
    except ValueError as error:
        raise PkiError("certificate subject", expected="1 to 64 characters", found=f"'{common_name}'") from error


def key_usage(*bits: str) -> x509.KeyUsage:
    """Return a keyUsage extension with the given bits set, named like the arguments of x509.KeyUsage."""
    return x509.KeyUsage(**{name: name in bits for name in _KEY_USAGES})


def signature_hash(key: keys.PrivateKey) -> hashes.SHA256 | None:
    """Return the hash with which a key signs: SHA-256, or None for Ed25519, whose hash is built in (RFC 8410)."""
    return None if isinstance(key, ed25519.Ed25519PrivateKey) else hashes.SHA256()


def _check_dates(certificate: x509.Certificate, now: datetime) -> None:
    name = f"CA certificate '{certificates.subject_of(certificate)}'"
    start = certificate.not_valid_before_utc
    end = certificate.not_valid_after_utc
    if now >= end:
        raise PkiError(f"{name} expired on {end:%Y-%m-%d %H:%M} UTC", remedy="run `nornir-etcd certs`")
    if now < start:
        raise PkiError(f"{name} is not valid before {start:%Y-%m-%d %H:%M} UTC", remedy="check this machine's clock")
