"""Finds the flaws of a certificate: the reasons why etcd, its peers or its clients would not accept it.

Checks report these flaws, and planners renew a certificate that has one. So neither can see a fault that the other
does not.
"""

from collections.abc import Iterator, Mapping, Sequence
from datetime import datetime
from typing import Literal, NamedTuple

from cryptography import x509
from cryptography.exceptions import UnsupportedAlgorithm
from cryptography.hazmat.primitives import hashes

from nornir_etcd.pki import certificate as certificates

FlawKind = Literal["files", "chain", "usages", "names", "dates"]

_WEAK_HASHES = (hashes.MD5, hashes.SHA1)
"""The signature hashes that Go 1.18+ (InsecureAlgorithmError in crypto/x509) and OpenSSL 3 reject by default."""


class Flaw(NamedTuple):
    """One fault of a certificate or of its key.

    Attributes:
        kind: the part that is wrong.
        text: the fault in words that follow the certificate's name, such as "lacks the name 10.0.0.2".
        items: the names or usages that are missing.
    """

    kind: FlawKind
    text: str
    items: tuple[str, ...] = ()


class Needs(NamedTuple):
    """What a certificate needs for its purpose. More names or usages do no harm.

    Attributes:
        names: the DNS names and IP addresses for which it must be valid.
        usages: the extended key usages that it must allow.
        cas: the CA files that must each verify it, by their names in messages.
    """

    names: tuple[str, ...] = ()
    usages: tuple[str, ...] = ()
    cas: Mapping[str, bytes] = {}


def find_flaws(
    pem: bytes, needs: Needs, now: datetime, *, public_key: object = None, between: Sequence[bytes] = ()
) -> list[Flaw]:
    """Return the flaws of a certificate. How soon it expires is no flaw: `pki.renewal` decides about that.

    Args:
        pem: the certificate, followed by the intermediate CAs that are served with it.
        needs: what it must be good for.
        now: the current time, with a time zone.
        public_key: the public half of the private key that is used with it; None if that is not known.
        between: PEMs that may have more of its intermediate CAs.

    Raises:
        PkiError: the certificate or a CA is unreadable.
    """
    info = certificates.describe(pem)
    leaf = certificates.load_certificate(pem)
    flaws = []
    if public_key is not None and leaf.public_key() != public_key:
        flaws.append(Flaw("files", "does not match its key"))
    if is_weakly_signed(leaf):
        flaws.append(Flaw("chain", "is signed with MD5 or SHA-1, which etcd refuses"))
    elif others := [name for name, ca in needs.cas.items() if not certificates.trust_anchors(pem, ca, between)]:
        flaws.append(Flaw("chain", f"was signed by '{info.issuer}', not by {' and '.join(others)}"))
    flaws += _lacking("names", "name", [name for name in dict.fromkeys(needs.names) if not info.is_valid_for(name)])
    flaws += _lacking("usages", "usage", list(_missing_usages(leaf, info, needs.usages)))
    if now < info.not_before:
        flaws.append(Flaw("dates", f"is not valid before {info.not_before:%Y-%m-%d %H:%M} UTC"))
    return flaws


def _lacking(kind: FlawKind, noun: str, items: Sequence[str]) -> list[Flaw]:
    text = f"lacks the {noun}{'s' if items[1:] else ''} {', '.join(items)}"
    return [Flaw(kind, text, tuple(items))] if items else []


def _missing_usages(leaf: x509.Certificate, info: certificates.CertificateInfo, usages: Sequence[str]) -> Iterator[str]:
    yield from (usage for usage in usages if not info.allows(usage))
    key_usage = certificates.extension(leaf, x509.KeyUsage)
    if usages and key_usage is not None and not key_usage.digital_signature:  # TLS 1.3 needs it (RFC 8446, 4.4.2.2).
        yield "digitalSignature"


def is_weakly_signed(leaf: x509.Certificate) -> bool:
    """Return whether a certificate's signature has a hash that etcd refuses."""
    try:
        return isinstance(leaf.signature_hash_algorithm, _WEAK_HASHES)
    except UnsupportedAlgorithm:
        return False
