"""Checks a certificate that this program has issued: it has no flaw, and is exactly what was requested."""

from collections.abc import Iterator, Sequence
from datetime import datetime

from cryptography import x509
from OpenSSL import crypto

from nornir_etcd.exceptions import PkiError
from nornir_etcd.pki import certificate as certificates
from nornir_etcd.pki import chain, keys
from nornir_etcd.pki.flaws import Needs, find_flaws, is_weakly_signed
from nornir_etcd.pki.leaf import REQUIRED_USAGES, LeafRequest

_NO_CHECK_TIME = 0x200000
"""X509_V_FLAG_NO_CHECK_TIME (openssl/x509_vfy.h): this module checks dates itself, to suggest a remedy."""


def certificate_faults(  # noqa: PLR0913 - the decision depends on all of them
    certificate_pem: bytes,
    key_pem: bytes | None,
    *,
    trusted_pem: bytes,
    request: LeafRequest,
    now: datetime,
    issuers_pem: bytes = b"",
    needs_root: bool = True,
) -> list[str]:
    """Return why peers or clients would reject a certificate, and how it differs from the request.

    Additional names are accepted: they do no harm, and other tools add their own.

    Args:
        certificate_pem: the certificate, followed by the intermediate CAs that are served with it.
        key_pem: its private key; None if it is on a host, and is checked there.
        trusted_pem: the CA or bundle that peers and clients trust.
        request: the expected certificate; its names include the member's address for its peers.
        now: the current time, with a time zone.
        issuers_pem: the CAs above those in `trusted_pem`. They complete the chain, but are not trusted themselves.
        needs_root: see `load_authority`.

    Returns:
        A short description of each problem ("lacks the name 10.0.0.2"); none if the certificate can be used.

    Raises:
        PkiError: the trusted CAs are unreadable.
    """
    trusted = certificates.load_all(trusted_pem)
    try:
        info = certificates.describe(certificate_pem)
        leaf, *intermediates = certificates.load_all(certificate_pem)
        public_key = None if key_pem is None else keys.public_key_of(key_pem)
    except PkiError as error:
        return [f"unreadable ({error})"]
    usages = REQUIRED_USAGES[request.usage]
    cas = chain.build_chain(leaf, intermediates, certificates.load_all(trusted_pem + issuers_pem), usages)
    if not any(ca in trusted for ca in cas):
        cas = () if needs_root else tuple(ca for ca in trusted if certificates.is_issued_by(leaf, ca))[:1]
    needs = Needs((*request.dns_names, *request.ip_addresses), usages)
    flaws = find_flaws(certificate_pem, needs, now, public_key=public_key)
    return [
        *(flaw.text for flaw in flaws if flaw.kind in {"files", "chain"}),
        *chain.unreadable_by_etcd(trusted),
        *(() if is_weakly_signed(leaf) else _chain_faults(leaf, cas, trusted, usages)),
        *(["is a CA itself"] if info.is_ca else []),
        *(flaw.text for flaw in flaws if flaw.kind not in {"files", "chain"}),
        *([] if info.key_type == request.key_type else [f"its key is {info.key_type}, expected {request.key_type}"]),
        *_date_faults(info, cas, now),
    ]


def _chain_faults(
    leaf: x509.Certificate, cas: chain.Chain, trusted: list[x509.Certificate], usages: Sequence[str]
) -> Iterator[str]:
    """Yield the reasons why peers and clients cannot verify a certificate against the trusted CAs."""
    if cas:
        yield from chain.ca_faults(cas, usages) or _openssl_faults(leaf, cas)
    else:
        names = ", ".join(f"'{certificates.subject_of(ca)}'" for ca in trusted)
        issuer = certificates.common_name(leaf.issuer)
        if any(certificates.is_issued_by(leaf, ca) for ca in trusted):
            yield f"signed by '{issuer}', which does not chain to a root among the CAs {names}"
        else:
            yield f"not signed by the CA {names} but by '{issuer}'"


def _openssl_faults(leaf: x509.Certificate, cas: chain.Chain) -> list[str]:
    """Return why OpenSSL rejects a chain, apart from its dates. It checks name constraints, like etcd."""
    store = crypto.X509Store()
    store.set_flags(_NO_CHECK_TIME | crypto.X509StoreFlags.PARTIAL_CHAIN)
    store.add_cert(crypto.X509.from_cryptography(cas[-1]))
    intermediates = [crypto.X509.from_cryptography(ca) for ca in cas[:-1]]
    try:
        crypto.X509StoreContext(store, crypto.X509.from_cryptography(leaf), intermediates).verify_certificate()
    except crypto.X509StoreContextError as error:
        return [f"refused below the CA '{certificates.subject_of(cas[0])}' ({error})"]
    return []


def _date_faults(info: certificates.CertificateInfo, cas: chain.Chain, now: datetime) -> Iterator[str]:
    if now >= info.not_after:
        yield f"expired on {info.not_after:%Y-%m-%d %H:%M} UTC"
    for ca in cas:
        name = certificates.subject_of(ca)
        if now < ca.not_valid_before_utc:
            yield f"its CA '{name}' is not valid before {ca.not_valid_before_utc:%Y-%m-%d %H:%M} UTC"
        if info.not_after > ca.not_valid_after_utc:
            # Mentioning only the certificate's own date would be misleading.
            yield f"outlives its CA '{name}', which expires on {ca.not_valid_after_utc:%Y-%m-%d %H:%M} UTC"
