"""Reads certificates: subject, names, dates and usages, and whether a CA signed them."""

import ipaddress
from collections.abc import Collection, Sequence
from datetime import datetime, timedelta
from functools import lru_cache
from typing import NamedTuple

from cryptography import x509
from cryptography.exceptions import InvalidSignature, UnsupportedAlgorithm
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.serialization import Encoding
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID

from nornir_etcd.exceptions import PkiError
from nornir_etcd.pki import keys

USAGES = {"serverAuth": ExtendedKeyUsageOID.SERVER_AUTH, "clientAuth": ExtendedKeyUsageOID.CLIENT_AUTH}
"""The extended key usages that etcd needs, by their names in RFC 5280, 4.2.1.12."""

_MAX_CERTIFICATES = 8
"""The maximum number of certificates to check in one chain, and of trusted CAs with the same name.

Verifying a signature takes up to a millisecond, and a file on a host may have hundreds of certificates.
"""

_MAX_CACHED_BYTES = 16 * 1024
"""The size up to which a parsed PEM text without a key is cached. Every check reads the same certificates."""

DAMAGED_NAME_ERRORS = (ValueError, TypeError, KeyError)
"""The errors that cryptography raises on access to a damaged name. Version 45 has KeyError for an unknown tag."""

ANY_USAGE = "2.5.29.37.0"
"""The OID of anyExtendedKeyUsage (RFC 5280, 4.2.1.12)."""


class CertificateInfo(NamedTuple):
    """The parsed fields of one X.509 certificate."""

    subject: str  # common name; empty if there is none
    issuer: str
    serial: str  # lower-case hex
    not_before: datetime  # UTC, with time zone
    not_after: datetime  # UTC, with time zone
    dns_names: tuple[str, ...]
    ip_addresses: tuple[str, ...]  # as `ipaddress` prints them: IPv6 compressed
    usages: tuple[str, ...]  # serverAuth, clientAuth, or the dotted OID
    is_ca: bool
    fingerprint: str  # SHA-256 of the DER form, lower-case hex
    key_type: str  # as in keys.KeyType; other types have similar names

    def allows(self, usage: str) -> bool:
        """Whether the certificate allows a usage. Without extended key usages, or with `any`, it allows all.

        This is the same rule as in Go's crypto/x509, which etcd uses (checkChainForKeyUsage in verify.go).
        """
        return not self.usages or usage in self.usages or ANY_USAGE in self.usages

    def is_valid_for(self, name: str) -> bool:
        """Return whether the certificate is valid for a DNS name or an IP address."""
        return covers(self.dns_names, self.ip_addresses, name)


def covers(dns_names: Collection[str], ip_addresses: Collection[str], name: str) -> bool:
    """Whether a certificate with these names is valid for a DNS name or an IP address.

    A wildcard matches exactly one label, the first one (RFC 6125, 6.4.3; matchHostnames in Go's crypto/x509).

    Args:
        dns_names: the certificate's DNS names.
        ip_addresses: the certificate's IP addresses, as `ipaddress` prints them.
        name: the name or address that the client connects to.
    """
    if address := ip_address(name):
        return address in ip_addresses
    expected = name.lower().removesuffix(".")
    label, _, domain = expected.partition(".")
    matching_names = {expected, f"*.{domain}"} if label and domain else {expected}
    return any(dns_name.lower() in matching_names for dns_name in dns_names)


def ip_address(text: str) -> str | None:
    """Return an IP address as `ipaddress` prints it, or None if the text is not an IP address."""
    try:
        return str(ipaddress.ip_address(text))
    except ValueError:
        return None


def load_all(pem: bytes) -> list[x509.Certificate]:
    """Return the certificates in a PEM text, at least one.

    Raises:
        PkiError: the text has no certificate, or an unreadable certificate.
    """
    is_cacheable = len(pem) <= _MAX_CACHED_BYTES and b"PRIVATE" not in pem
    try:
        return list(_load_cached(pem)) if is_cacheable else x509.load_pem_x509_certificates(pem)
    except (ValueError, x509.InvalidVersion) as error:
        reason = str(error).partition(" See http")[0]
        raise PkiError("certificate", expected="a certificate in PEM", found=reason) from error


_load_cached = lru_cache(maxsize=256)(x509.load_pem_x509_certificates)


def load_certificate(pem: bytes) -> x509.Certificate:
    """Return the first certificate in a PEM text: the leaf of a chain, or the signing CA of a bundle.

    Raises:
        PkiError: the text has no certificate, or an unreadable certificate.
    """
    return load_all(pem)[0]


def describe(pem: bytes) -> CertificateInfo:
    """Return the parsed fields of the first certificate in a PEM text.

    Raises:
        PkiError: the text has no certificate, or an invalid certificate.
    """
    return _certificate_info(load_certificate(pem))


@lru_cache(maxsize=256)
def _certificate_info(certificate: x509.Certificate) -> CertificateInfo:
    usage_names = {oid: name for name, oid in USAGES.items()}
    try:
        constraints = extension(certificate, x509.BasicConstraints)
        names = extension(certificate, x509.SubjectAlternativeName)
        usages = extension(certificate, x509.ExtendedKeyUsage) or ()
        return CertificateInfo(
            subject=common_name(certificate.subject),
            issuer=common_name(certificate.issuer),
            serial=f"{certificate.serial_number:x}",
            not_before=certificate.not_valid_before_utc,
            not_after=certificate.not_valid_after_utc,
            dns_names=tuple(names.get_values_for_type(x509.DNSName)) if names else (),
            ip_addresses=tuple(map(str, names.get_values_for_type(x509.IPAddress))) if names else (),
            usages=tuple(usage_names.get(oid, oid.dotted_string) for oid in usages),
            is_ca=constraints is not None and constraints.ca,
            fingerprint=certificate.fingerprint(hashes.SHA256()).hex(),
            key_type=keys.type_of(certificate.public_key()),
        )
    except (
        *DAMAGED_NAME_ERRORS,
        x509.DuplicateExtension,
        x509.UnsupportedGeneralNameType,
        UnsupportedAlgorithm,
    ) as error:
        raise PkiError("certificate", expected="a well-formed X.509 certificate", found=str(error)) from error


def days_left(info: CertificateInfo, now: datetime) -> int:
    """Return the full days until a certificate expires: 0 on its last day, negative afterwards."""
    return (info.not_after - now) // timedelta(days=1)


def expires_within(info: CertificateInfo, days: int, now: datetime) -> bool:
    """Whether a certificate has fewer full days left than `days`. Plans renew it then, and checks warn."""
    return days_left(info, now) < days


def trust_anchors(leaf_pem: bytes, ca_pem: bytes, between: Sequence[bytes] = ()) -> list[bytes]:
    """Return the certificates in `ca_pem` that a certificate chains to, as PEM; empty if there is none.

    Args:
        leaf_pem: the certificate, which intermediate certificates may follow.
        ca_pem: the CA, or a bundle of several.
        between: PEMs that may have additional intermediate certificates.

    Raises:
        PkiError: a certificate is unreadable.
    """
    leaf, *served = load_all(leaf_pem)
    trusted = load_all(ca_pem)
    chains = (served, *map(load_all, between))
    intermediates = [ca for chain in chains for ca in chain[:_MAX_CERTIFICATES] if ca not in trusted]
    pending = [leaf]
    visited = [leaf]
    anchors: list[x509.Certificate] = []
    while pending:
        issued = pending.pop()
        candidates = [ca for ca in trusted if is_named_issuer(ca, issued)][:_MAX_CERTIFICATES]
        anchors += [ca for ca in candidates if ca not in anchors and is_issued_by(issued, ca)]
        issuers = [ca for ca in intermediates if ca not in visited and is_issued_by(issued, ca)]
        pending += issuers
        visited += issuers
    return [ca.public_bytes(Encoding.PEM) for ca in anchors]


@lru_cache(maxsize=256)
def is_named_issuer(issuer: x509.Certificate, issued: x509.Certificate) -> bool:
    """Return whether `issued` names `issuer` as its issuer, without checking the signature.

    The result is cached, because cryptography parses a name again on each access.
    """
    try:
        return issuer.subject == issued.issuer
    except DAMAGED_NAME_ERRORS:
        return False


def split_certificates(pem: bytes) -> list[bytes]:
    """Return the certificates in a PEM text, each as a separate PEM.

    Raises:
        PkiError: the text has no certificate, or an unreadable certificate.
    """
    return [certificate.public_bytes(Encoding.PEM) for certificate in load_all(pem)]


def only_certificates(pem: bytes) -> bytes:
    """Return only the certificates in a PEM text, without keys, CRLs, parameters and comments.

    Raises:
        PkiError: the text has no certificate, or an unreadable certificate.
    """
    return b"".join(split_certificates(pem))


def fingerprints(pem: bytes) -> frozenset[str]:
    """Return the SHA-256 of each certificate in a PEM text, in lower-case hex.

    Raises:
        PkiError: the text has no certificate, or an unreadable certificate.
    """
    return frozenset(certificate.fingerprint(hashes.SHA256()).hex() for certificate in load_all(pem))


@lru_cache(maxsize=256)
def is_issued_by(certificate: x509.Certificate, issuer: x509.Certificate) -> bool:
    """Return whether `issuer` issued a certificate, by checking the issuer's name and the signature."""
    try:
        certificate.verify_directly_issued_by(issuer)
    except ValueError, TypeError, InvalidSignature, UnsupportedAlgorithm:
        return False
    return True


def extension[Extension: x509.ExtensionType](certificate: x509.Certificate, kind: type[Extension]) -> Extension | None:
    """Return the value of an extension; None if the certificate does not have it.

    Raises:
        ValueError: the extensions are invalid; includes x509.DuplicateExtension and x509.UnsupportedGeneralNameType.
    """
    try:
        return certificate.extensions.get_extension_for_class(kind).value
    except x509.ExtensionNotFound:
        return None


def common_name(name: x509.Name) -> str:
    """Return the first common name of a distinguished name; empty if it has none."""
    values = name.get_attributes_for_oid(NameOID.COMMON_NAME)
    return str(values[0].value) if values else ""


def subject_of(certificate: x509.Certificate) -> str:
    """Return a certificate's common name for a message, or a placeholder if the name is damaged."""
    try:
        return common_name(certificate.subject)
    except DAMAGED_NAME_ERRORS:
        return "(unreadable name)"
