"""Builds the chain from a certificate to a root, as peers and clients do.

etcd uses Go, which trusts every certificate in a trust bundle, even an intermediate CA (crypto/x509,
Certificate.Verify). OpenSSL requires a self-signed one (without X509_V_FLAG_PARTIAL_CHAIN). A bundle with the whole
chain, including the root, works for both.
"""

import re
from collections.abc import Collection, Iterable, Iterator, Sequence
from datetime import datetime
from urllib.parse import urlsplit

from cryptography import x509
from cryptography.exceptions import UnsupportedAlgorithm
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import Encoding
from cryptography.x509.oid import PublicKeyAlgorithmOID

from nornir_etcd.pki.certificate import describe, extension, ip_address, is_issued_by, is_named_issuer, subject_of

Chain = tuple[x509.Certificate, ...]
"""The CAs above a certificate: its issuer first, the root last."""

_MAX_CHAIN_LENGTH = 8
"""The maximum number of CAs above a leaf. Real PKIs have two or three, but cross-signing allows many chains."""

_SUPPORTED_EXTENSIONS = (
    x509.BasicConstraints,
    x509.KeyUsage,
    x509.ExtendedKeyUsage,
    x509.SubjectAlternativeName,
    x509.NameConstraints,
    x509.CertificatePolicies,
    x509.CRLDistributionPoints,
    x509.AuthorityKeyIdentifier,
    x509.SubjectKeyIdentifier,
)
"""The extensions that Go's crypto/x509 supports (processExtensions in parser.go). It rejects any other critical one. It
supports policy constraints, policy mappings and inhibitAnyPolicy since 1.24, which newer etcd releases use."""

_CURVES = (ec.SECP224R1, ec.SECP256R1, ec.SECP384R1, ec.SECP521R1)
"""The curves in namedCurveFromOID in Go's x509.go. Go cannot read a certificate with another curve."""

_TextName = x509.DNSName | x509.RFC822Name | x509.UniformResourceIdentifier
_SupportedName = x509.IPAddress | _TextName
"""The types of names that Go supports (parseSANExtension and parseNameConstraintsExtension in parser.go)."""
_LABELS = r"[!-\-/-~]+(?:\.[!-\-/-~]+)*"
"""A pattern for the domains that Go accepts (domainToReverseLabels in verify.go)."""
_MAILBOX = rf"[!-?A-~]+@{_LABELS}"


def is_root(certificate: x509.Certificate) -> bool:
    """Return whether the certificate is its own issuer."""
    return is_named_issuer(certificate, certificate)


def is_ca(certificate: x509.Certificate) -> bool:
    """Return whether the certificate is a CA."""
    return _constraints(certificate).ca


def may_sign(certificate: x509.Certificate) -> bool:
    """Return whether a certificate is a CA whose keyUsage, if present, has keyCertSign (RFC 5280, 4.2.1.3)."""
    if not is_ca(certificate):
        return False
    usage = extension(certificate, x509.KeyUsage)
    return usage is None or usage.key_cert_sign


def build_chain(
    certificate: x509.Certificate,
    intermediates: Sequence[x509.Certificate],
    trusted: Sequence[x509.Certificate],
    usages: Collection[str] = (),
) -> Chain:
    """Return the CAs above a certificate, its issuer first, a trusted root last; empty if there is no such chain.

    If there are several chains, a chain that etcd accepts is preferred, and then the chain that is valid longest.

    Args:
        certificate: a leaf or an intermediate CA.
        intermediates: the intermediate CAs that are served with the certificate.
        trusted: the CAs that peers and clients trust.
        usages: the extended key usages that the chain should allow (serverAuth, clientAuth).
    """
    chains = [cas for cas in _chains(certificate, (*trusted, *intermediates), ()) if cas[-1] in trusted]
    return max(chains, key=lambda cas: (not ca_faults(cas, usages), earliest_expiry(cas)), default=())


def may_sign_a_ca(ca: x509.Certificate, bundled: Sequence[x509.Certificate]) -> bool:
    """Return whether a CA, and its issuers among `bundled`, allow one more CA below it."""
    issuers = () if is_root(ca) else build_chain(ca, (), bundled)
    return all(_allows_intermediates(issuer, below) for below, issuer in enumerate((ca, *issuers), 1))


def earliest_expiry(cas: Sequence[x509.Certificate]) -> datetime:
    """Return the earliest expiry date in a chain, after which the whole chain is invalid."""
    return min(certificate.not_valid_after_utc for certificate in cas)


def unreadable_by_etcd(trusted: Sequence[x509.Certificate]) -> list[str]:
    """Return a message for each CA in a trust bundle that etcd cannot parse. Such a CA keeps etcd from starting."""
    return [
        f"the CA '{subject_of(certificate)}' has {part}, which etcd cannot read"
        for certificate in trusted
        if (part := _unsupported_curve(certificate) or _unsupported_name(certificate))
    ]


def _unsupported_curve(certificate: x509.Certificate) -> str:
    """Return a phrase that names the curve of a certificate's key if Go does not support it; otherwise empty."""
    try:
        key = certificate.public_key()
    except UnsupportedAlgorithm, ValueError:
        return ""
    if not isinstance(key, ec.EllipticCurvePublicKey) or isinstance(key.curve, _CURVES):
        return ""
    return f"a key on the curve {key.curve.name}"


def _unsupported_name(certificate: x509.Certificate) -> str:
    """Return a name or policy in a certificate that Go cannot parse; empty if there is none."""
    try:
        extensions = certificate.extensions
    except x509.DuplicateExtension:
        return "an extension twice"
    except ValueError, x509.UnsupportedGeneralNameType:
        return ""  # Go parses fewer extensions than cryptography, and accepts empty ones
    for value in [part.value for part in extensions]:
        names: Iterable[x509.GeneralName] = ()
        is_valid = _is_valid_name
        if isinstance(value, x509.SubjectAlternativeName):
            names = value
        elif isinstance(value, x509.NameConstraints):
            names = _subtrees(value)
            is_valid = _is_valid_constraint
        for name in names:
            if isinstance(name, _TextName) and not is_valid(name):
                return f"the name {name.value!r}"
        if isinstance(value, x509.CertificatePolicies):
            policies = [policy.policy_identifier for policy in value]
            if len(set(policies)) < len(policies):
                return "a policy twice"
    return ""


def _subtrees(constraints: x509.NameConstraints) -> list[x509.GeneralName]:
    return [*(constraints.permitted_subtrees or ()), *(constraints.excluded_subtrees or ())]


def _is_valid_name(name: _TextName) -> bool:
    """Return whether Go accepts a name in a certificate (parseSANExtension)."""
    if not isinstance(name, x509.UniformResourceIdentifier):
        return name.value.isascii()
    try:
        host = urlsplit(name.value).netloc.rpartition("@")[2]
    except ValueError:
        return False
    return name.value.isascii() and (not host or re.fullmatch(_LABELS, host) is not None)


def _is_valid_constraint(name: _TextName) -> bool:
    """Return whether Go accepts a name in name constraints (parseNameConstraintsExtension)."""
    text = name.value
    if isinstance(name, x509.RFC822Name) and "@" in text:
        return re.fullmatch(_MAILBOX, text) is not None
    if isinstance(name, x509.UniformResourceIdentifier) and ip_address(text):
        return False
    return not text or re.fullmatch(_LABELS, text.removeprefix(".")) is not None


def ca_faults(cas: Sequence[x509.Certificate], usages: Collection[str]) -> list[str]:
    """Return the reasons why etcd would reject every certificate below these CAs; empty if there are none.

    Args:
        cas: the chain, starting with the signing CA.
        usages: the leaf's extended key usages (serverAuth, clientAuth). Every CA must allow them, or have no extended
            key usages (checkChainForKeyUsage in verify.go of Go's crypto/x509).
    """
    return [f"its CA '{subject_of(ca)}' {fault}" for ca in cas for fault in _single_ca_faults(ca, usages)]


def _single_ca_faults(ca: x509.Certificate, usages: Collection[str]) -> Iterator[str]:
    if ca.public_key_algorithm_oid == PublicKeyAlgorithmOID.RSASSA_PSS:
        yield "has an RSA-PSS key, which etcd cannot read"  # getPublicKeyAlgorithmFromOID in x509.go
    critical = (extension.value for extension in ca.extensions if extension.critical)
    if unknown := [value.oid.dotted_string for value in critical if not _is_supported(value)]:
        yield f"has critical extensions that etcd may not know: {', '.join(unknown)}"
    info = describe(ca.public_bytes(Encoding.PEM))
    if lacking := [usage for usage in usages if not info.allows(usage)]:
        yield f"may not sign for {' and '.join(lacking)}"


def _is_supported(value: x509.ExtensionType) -> bool:
    """Return whether Go's crypto/x509 fully supports an extension."""
    if isinstance(value, x509.NameConstraints):
        return all(isinstance(name, _SupportedName) for name in _subtrees(value))
    if isinstance(value, x509.SubjectAlternativeName):
        return any(isinstance(name, _SupportedName) for name in value)
    return isinstance(value, _SUPPORTED_EXTENSIONS)


def _chains(certificate: x509.Certificate, pool: Sequence[x509.Certificate], partial_chain: Chain) -> Iterator[Chain]:
    for issuer in pool:
        is_possible = (
            issuer not in partial_chain
            and len(partial_chain) < _MAX_CHAIN_LENGTH
            and _allows_intermediates(issuer, len(partial_chain))
        )
        if is_possible and is_issued_by(certificate, issuer):
            if is_root(issuer):
                yield (*partial_chain, issuer)
            else:
                yield from _chains(issuer, pool, (*partial_chain, issuer))


def _allows_intermediates(issuer: x509.Certificate, intermediates: int) -> bool:
    """Return whether a CA allows this many intermediate CAs below it (pathLenConstraint, RFC 5280, 4.2.1.9)."""
    limit = _constraints(issuer).path_length
    return may_sign(issuer) and (limit is None or intermediates <= limit)


def _constraints(certificate: x509.Certificate) -> x509.BasicConstraints:
    try:
        constraints = extension(certificate, x509.BasicConstraints)
    except x509.DuplicateExtension, x509.UnsupportedGeneralNameType, ValueError:
        return x509.BasicConstraints(ca=False, path_length=None)
    # Before X.509 version 3, there were no extensions. Go and OpenSSL accept a version 1 certificate as a CA only if it
    # is a root.
    old_root = certificate.version is x509.Version.v1 and is_root(certificate)
    return constraints or x509.BasicConstraints(ca=old_root, path_length=None)
