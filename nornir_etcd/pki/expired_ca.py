"""Signs a CA again that has expired.

A certificate names its CA by subject, and is verified with the CA's public key. So a new CA certificate with the same
subject and key verifies all that the old one did. This module calls such certificates versions of one CA.
"""

from collections.abc import Iterable, Sequence
from contextlib import suppress
from datetime import datetime, timedelta

from cryptography import x509
from cryptography.exceptions import UnsupportedAlgorithm
from cryptography.hazmat.primitives.serialization import Encoding

from nornir_etcd.exceptions import PkiError
from nornir_etcd.pki import keys
from nornir_etcd.pki.authority import signature_hash
from nornir_etcd.pki.certificate import DAMAGED_NAME_ERRORS, is_issued_by, load_all, subject_of


def cas_in(pems: Iterable[bytes]) -> list[x509.Certificate]:
    """Return the certificates in some files. A file that cannot be read has none."""
    cas = []
    for pem in pems:
        with suppress(PkiError):
            cas += load_all(pem)
    return cas


def is_same_ca(first: x509.Certificate, second: x509.Certificate) -> bool:
    """Return whether two certificates are versions of one CA."""
    try:
        return first == second or (first.subject == second.subject and first.public_key() == second.public_key())
    except (*DAMAGED_NAME_ERRORS, UnsupportedAlgorithm):
        return False


def newest_version(ca: x509.Certificate, candidates: Iterable[x509.Certificate]) -> x509.Certificate:
    """Return the version of a CA that is valid longest: the CA itself, or one of the candidates."""
    versions = [ca, *(other for other in candidates if is_same_ca(ca, other))]
    return max(versions, key=lambda version: version.not_valid_after_utc)


def has_expired_ca(pem: bytes, now: datetime) -> bool:
    """Return whether a file has a CA that has expired, and no valid version of it."""
    cas = cas_in([pem])
    return any(newest_version(ca, cas).not_valid_after_utc <= now for ca in cas)


def with_newest_versions(pem: bytes, candidates: Sequence[x509.Certificate], now: datetime) -> bytes:
    """Return a CA file in which each expired CA is replaced by its newest version; the same text if none is."""
    present = cas_in([pem])
    newest = [newest_version(ca, candidates) if ca.not_valid_after_utc <= now else ca for ca in present]
    return pem if newest == present else b"".join(ca.public_bytes(Encoding.PEM) for ca in dict.fromkeys(newest))


def sign_again(ca: x509.Certificate, key: keys.PrivateKey, *, days: int, now: datetime) -> x509.Certificate:
    """Return a version of a self-signed CA that is valid for `days` from now.

    Everything else stays, even the serial number: OpenSSL's certificates may name their CA by it (RFC 5280, 4.2.1.1).

    Raises:
        PkiError: the key is not that of the CA.
    """
    if ca.public_key() != key.public_key():
        remedy = "put the certificate and the key of the same CA there"
        raise PkiError(f"CA certificate '{subject_of(ca)}' does not match the private key", remedy=remedy)
    # Before version 3, a root needed no extension to be a CA. The new certificate has version 3.
    constraints = x509.BasicConstraints(ca=True, path_length=None)
    extensions = list(ca.extensions) or [x509.Extension(constraints.oid, True, constraints)]
    builder = x509.CertificateBuilder(
        issuer_name=ca.subject,
        subject_name=ca.subject,
        public_key=key.public_key(),
        serial_number=ca.serial_number if ca.serial_number > 0 else x509.random_serial_number(),
        not_valid_before=ca.not_valid_before_utc,
        not_valid_after=now + timedelta(days=days),
        extensions=extensions,
    )
    return builder.sign(key, signature_hash(key))


def with_issuers(cas: Sequence[x509.Certificate], candidates: Sequence[x509.Certificate]) -> list[x509.Certificate]:
    """Return the CAs, and all candidates that are above them."""
    chain = list(dict.fromkeys(cas))
    for ca in chain:  # The loop also visits the issuers that it appends.
        chain += [issuer for issuer in dict.fromkeys(candidates) if issuer not in chain and is_issued_by(ca, issuer)]
    return chain
