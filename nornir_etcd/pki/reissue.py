"""Issues a certificate again, with a new key and new dates. It keeps what it has, and gets what it lacks."""

from collections.abc import Callable, Sequence
from datetime import datetime, timedelta
from ipaddress import ip_address

from cryptography import x509

from nornir_etcd.pki import keys
from nornir_etcd.pki.authority import Authority, authority_key_identifier, key_usage
from nornir_etcd.pki.certificate import USAGES, CertificateInfo, describe, extension, load_certificate
from nornir_etcd.pki.leaf import (
    LEAF_DAYS,
    Leaf,
    LeafRequest,
    alternative_names,
    key_usages,
    sign_leaf,
    split_alternative_names,
)

_DAY = timedelta(days=1)


def valid_days(info: CertificateInfo, ca: CertificateInfo, *, by_kubeadm: bool) -> int:
    """Return a certificate's lifetime in days, counted from its issue (see `issued_at`)."""
    return max(1, round((info.not_after - issued_at(info, ca, by_kubeadm=by_kubeadm)) / _DAY))


def issued_at(info: CertificateInfo, ca: CertificateInfo, *, by_kubeadm: bool) -> datetime:
    """Return when a certificate was issued.

    This is usually its notBefore. But many releases of kubeadm copy notBefore from the CA, and set notAfter to a year
    after the issue (NewSignedCert in cmd/kubeadm/app/util/pkiutil/pki_helpers.go).
    """
    if by_kubeadm and info.not_before == ca.not_before:
        return max(info.not_before, info.not_after - LEAF_DAYS * _DAY)
    return info.not_before


def _keep_name(name: str) -> str:
    return name


def reissue(  # noqa: PLR0913 - all but four are optional
    authority: Authority,
    pem: bytes,
    request: LeafRequest,
    *,
    now: datetime,
    exchange: Callable[[str], str] = _keep_name,
    usages: Sequence[str] = (),
    key: keys.PrivateKey | None = None,
) -> Leaf:
    """Return a new key and a certificate with the subject and extensions of an existing certificate.

    Args:
        authority: the CA that signs.
        pem: the existing certificate.
        request: the lifetime of the new certificate, and names to add to it.
        now: the current time, with a time zone.
        exchange: a function that maps each name or address in the existing certificate to its replacement.
        usages: the extended key usages that the new certificate must allow.
        key: the new key, if the certificate shares one with another; by default, one of the same type is made.

    Raises:
        PkiError: the certificate is unreadable, the CA has expired, or a name is not allowed in a certificate.
    """
    certificate = load_certificate(pem)
    info = describe(pem)  # This raises PkiError if the extensions are unreadable.
    key = key or keys.make_key_like(certificate.public_key())
    builder = x509.CertificateBuilder().subject_name(_new_subject(certificate.subject, exchange))
    for present in certificate.extensions:
        value: x509.ExtensionType = present.value
        if isinstance(value, x509.SubjectKeyIdentifier):
            value = x509.SubjectKeyIdentifier.from_public_key(key.public_key())
        elif isinstance(value, x509.AuthorityKeyIdentifier):
            value = authority_key_identifier(authority)
        elif isinstance(value, x509.SubjectAlternativeName):
            value = _new_alternative_names(value, request, exchange)
        elif isinstance(value, x509.ExtendedKeyUsage):
            value = x509.ExtendedKeyUsage([*value, *(USAGES[usage] for usage in usages if not info.allows(usage))])
        elif isinstance(value, x509.KeyUsage) and usages and not value.digital_signature:
            value = key_usage(*key_usages(key))
        elif isinstance(value, x509.BasicConstraints) and usages:  # `openssl req -x509` makes every certificate a CA.
            value = x509.BasicConstraints(ca=False, path_length=None)
        builder = builder.add_extension(value, critical=present.critical)
    if extension(certificate, x509.SubjectAlternativeName) is None and (names := alternative_names(request)):
        builder = builder.add_extension(names, critical=False)
    return sign_leaf(authority, builder, key, request, now)


def _new_subject(name: x509.Name, exchange: Callable[[str], str]) -> x509.Name:
    """Return a subject with `exchange` applied to its common name, the only part that may name a host."""

    def new_attribute(attribute: x509.NameAttribute[str | bytes]) -> x509.NameAttribute[str | bytes]:
        is_common_name = attribute.oid == x509.NameOID.COMMON_NAME
        value = exchange(str(attribute.value)) if is_common_name else attribute.value
        return attribute if value == attribute.value else x509.NameAttribute(attribute.oid, value)

    return x509.Name(x509.RelativeDistinguishedName(map(new_attribute, part)) for part in name.rdns)


def _new_alternative_names(
    existing: x509.SubjectAlternativeName, request: LeafRequest, exchange: Callable[[str], str]
) -> x509.SubjectAlternativeName:
    """Return the existing alternative names with `exchange` applied, followed by the request's additional names."""
    names: dict[x509.GeneralName, None] = {}  # a dict keeps the order
    for name in existing:
        text = str(name.value) if isinstance(name, (x509.DNSName, x509.IPAddress)) else ""
        replacement = exchange(text)
        names |= dict.fromkeys(
            [name] if replacement == text else _general_names(*split_alternative_names((replacement,)))
        )
    return x509.SubjectAlternativeName(names | dict.fromkeys(_general_names(request.dns_names, request.ip_addresses)))


def _general_names(dns_names: tuple[str, ...], ip_addresses: tuple[str, ...]) -> list[x509.GeneralName]:
    return [*map(x509.DNSName, dns_names), *(x509.IPAddress(ip_address(address)) for address in ip_addresses)]
