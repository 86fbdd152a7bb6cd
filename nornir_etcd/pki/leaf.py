"""Leaf certificates: describes them in requests, and issues them with a CA."""

import ipaddress
import re
from collections.abc import Iterable
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from typing import Literal, NamedTuple

from cryptography import x509
from cryptography.hazmat.primitives.asymmetric import rsa
from cryptography.hazmat.primitives.serialization import Encoding

from nornir_etcd.exceptions import PkiError
from nornir_etcd.pki import keys
from nornir_etcd.pki.authority import (
    BACKDATE,
    Authority,
    authority_key_identifier,
    distinguished_name,
    key_usage,
    signature_hash,
)
from nornir_etcd.pki.certificate import USAGES, CertificateInfo, ip_address

Usage = Literal["member", "client"]

REQUIRED_USAGES: dict[Usage, tuple[str, ...]] = {"member": ("serverAuth", "clientAuth"), "client": ("clientAuth",)}
"""The extended key usages of each kind of certificate.

A member uses one certificate both as a server and as a client of its peers, which check for clientAuth
(https://etcd.io/docs/v3.5/op-guide/security/).
"""

LEAF_DAYS = 365
"""The default lifetime of a certificate, as in kubeadm (CertificateValidityPeriod in cmd/kubeadm/app/constants)."""

# Host names that Go's crypto/x509 accepts (validHostname): underscores and one leading wildcard label are allowed.
_DNS_NAME = r"(?a)(?=.{1,253}\Z)(\*\.)?\w[\w-]{0,62}(\.\w[\w-]{0,62})*"
_INVALID_IPV4 = r"[0-9]+(\.[0-9]+)+"  # This is a mistyped address, because no top-level domain is a number.


class LeafRequest(NamedTuple):
    """The expected content of a leaf certificate."""

    common_name: str
    usage: Usage
    dns_names: tuple[str, ...] = ()
    ip_addresses: tuple[str, ...] = ()  # as `ipaddress` prints them: IPv6 compressed
    days: int = LEAF_DAYS
    key_type: keys.KeyType = "ecdsa-p256"

    def with_names(self, names: Iterable[str]) -> LeafRequest:
        """Return a copy with these subject alternative names.

        Raises:
            PkiError: a name is neither an IP address nor a DNS name.
        """
        dns_names, ip_addresses = split_alternative_names(names)
        return self._replace(dns_names=dns_names, ip_addresses=ip_addresses)


@dataclass(frozen=True)
class Leaf:
    """An issued leaf certificate and its private key."""

    certificate_pem: bytes
    key_pem: bytes = field(repr=False)


def member_request(
    name: str,
    address: str,
    extra_sans: Iterable[str] = (),
    days: int = LEAF_DAYS,
    key_type: keys.KeyType = "ecdsa-p256",
) -> LeafRequest:
    """Return the request for a member's certificate.

    Args:
        name: the member's name.
        address: the address that its peers and clients connect to: an IPv4 or IPv6 address or a DNS name.
        extra_sans: additional names and addresses.
        days: the lifetime of the certificate.
        key_type: the type of the certificate's key.

    Returns:
        A request with these SANs, each once and in this order: name, localhost, address, 127.0.0.1, ::1 and the extra
        ones. kubeadm's etcd certificates have the same (cmd/kubeadm/app/util/pkiutil, GetEtcdAltNames).

    Raises:
        PkiError: a name is neither an IP address nor a DNS name.
    """
    names = split_alternative_names((name, "localhost", address, "127.0.0.1", "::1", *extra_sans))
    return LeafRequest(name, "member", *names, days=days, key_type=key_type)


def split_alternative_names(sans: Iterable[str]) -> tuple[tuple[str, ...], tuple[str, ...]]:
    """Split subject alternative names into DNS names and IP addresses, in order and without duplicates.

    Raises:
        PkiError: a name is neither an IP address nor a DNS name.
    """
    dns_names: dict[str, str] = {}  # The key is the name in lower case. A dict keeps the order.
    ip_addresses: dict[str, None] = {}
    for san in sans:
        if ip := ip_address(san):
            if "%" in san:
                raise PkiError(f"address '{san}' has a zone (after the %), which a certificate cannot contain")
            ip_addresses[ip] = None
        else:
            dns_name = _validate_dns_name(san)
            dns_names.setdefault(dns_name.lower(), dns_name)
    return tuple(dns_names.values()), tuple(ip_addresses)


def client_request(common_name: str, days: int = LEAF_DAYS, key_type: keys.KeyType = "ecdsa-p256") -> LeafRequest:
    """Return the request for a client certificate for etcd.

    It has no organization, because under a Kubernetes CA that would be a group in the API server.

    Args:
        common_name: the etcd user, if etcd's authentication is enabled.
        days: the lifetime of the certificate.
        key_type: the type of the certificate's key.
    """
    return LeafRequest(common_name, "client", days=days, key_type=key_type)


def apiserver_request(days: int = LEAF_DAYS, key_type: keys.KeyType = "ecdsa-p256") -> LeafRequest:
    """Return the request for an API server's client certificate for etcd, with the same name as in kubeadm.

    It has no organization. kubeadm set O=system:masters until 1.28, and sets none since (kubernetes#120521,
    kubeadm#2926). etcd ignores it and uses only the common name as the user (AuthInfoFromTLS,
    https://github.com/etcd-io/etcd/blob/v3.5.16/server/auth/store.go). But under a Kubernetes CA, it would make the
    key's owner a cluster administrator.

    Args:
        days: the lifetime of the certificate.
        key_type: the type of the certificate's key.
    """
    return client_request("kube-apiserver-etcd-client", days=days, key_type=key_type)


def issue(authority: Authority, request: LeafRequest, *, now: datetime) -> Leaf:
    """Return a new key and its certificate, signed by the CA.

    The certificate is valid from 5 minutes before `now`, and never outside the validity of its CA. Its PEM includes the
    intermediate CAs above it, if there are any.

    Args:
        authority: the CA that signs.
        request: the expected content.
        now: the current time, with a time zone.

    Raises:
        PkiError: the CA has expired, or a name is not allowed in a certificate.
    """
    key = keys.make_key(request.key_type)
    builder = (
        x509.CertificateBuilder()
        .subject_name(distinguished_name(request.common_name))
        .add_extension(x509.BasicConstraints(ca=False, path_length=None), critical=True)
        .add_extension(key_usage(*key_usages(key)), critical=True)
        .add_extension(
            x509.ExtendedKeyUsage([USAGES[usage] for usage in REQUIRED_USAGES[request.usage]]), critical=False
        )
        .add_extension(x509.SubjectKeyIdentifier.from_public_key(key.public_key()), critical=False)
        .add_extension(authority_key_identifier(authority), critical=False)
    )
    if names := alternative_names(request):
        builder = builder.add_extension(names, critical=False)
    return sign_leaf(authority, builder, key, request, now)


def sign_leaf(
    authority: Authority, builder: x509.CertificateBuilder, key: keys.PrivateKey, request: LeafRequest, now: datetime
) -> Leaf:
    """Sign a certificate with the CA, and return it with its intermediate CAs and its key.

    Args:
        authority: the CA that signs.
        builder: a builder that has the certificate's subject and extensions.
        key: the certificate's private key.
        request: the request that sets the certificate's lifetime.
        now: the current time, with a time zone.

    Raises:
        PkiError: the CA has expired.
    """
    not_before, not_after = validity(authority, request, now=now)
    certificate = (
        builder.issuer_name(authority.certificate.subject)
        .public_key(key.public_key())
        .serial_number(x509.random_serial_number())
        .not_valid_before(not_before)
        .not_valid_after(not_after)
        .sign(authority.key, signature_hash(authority.key))
    )
    return Leaf(certificate.public_bytes(Encoding.PEM) + authority.served_pem, keys.dump_key(key))


def validity(authority: Authority, request: LeafRequest, *, now: datetime) -> tuple[datetime, datetime]:
    """Return the start and end of the validity of a certificate that is issued now.

    Args:
        authority: the CA that signs.
        request: the expected content.
        now: the current time, with a time zone.

    Raises:
        PkiError: the CA has expired.
    """
    if now >= authority.not_after:
        expired = f"its CA expired on {authority.not_after:%Y-%m-%d %H:%M} UTC"
        raise PkiError(f"cannot issue a certificate for '{request.common_name}': {expired}")
    not_before = max(now - BACKDATE, authority.certificate.not_valid_before_utc)
    return not_before, expiry(authority.not_after, request, now=now)


def key_usages(key: keys.PrivateKey) -> list[str]:
    """Return the usages of a certificate's key in TLS. RSA keys are also used to encrypt."""
    return ["digital_signature", *(["key_encipherment"] if isinstance(key, rsa.RSAPrivateKey) else [])]


def signing_request(request: LeafRequest, key: keys.PrivateKey) -> bytes:
    """Return a PKCS#10 request (RFC 2986) as PEM. A signer gets this instead of the private key.

    It has the subject, the names and the public key. The signer's profile sets usages and dates.

    Args:
        request: the expected certificate.
        key: its private key, which signs the request but is not included.

    Raises:
        PkiError: a name is not allowed in a certificate.
    """
    builder = x509.CertificateSigningRequestBuilder().subject_name(distinguished_name(request.common_name))
    if names := alternative_names(request):
        builder = builder.add_extension(names, critical=False)
    return builder.sign(key, signature_hash(key)).public_bytes(Encoding.PEM)


def alternative_names(request: LeafRequest) -> x509.SubjectAlternativeName | None:
    """Return the subjectAltName extension for a request; None if the request has no names or addresses.

    Raises:
        PkiError: a name is not allowed in a certificate.
    """
    try:
        addresses = [x509.IPAddress(ipaddress.ip_address(address)) for address in request.ip_addresses]
        names = [*(x509.DNSName(name) for name in request.dns_names), *addresses]
    except ValueError as error:
        invalid = f"a name is not a DNS name or an IP address: {error}"
        raise PkiError(f"cannot issue a certificate for '{request.common_name}': {invalid}") from error
    return x509.SubjectAlternativeName(names) if names else None


def expiry(ca_not_after: datetime, request: LeafRequest, *, now: datetime) -> datetime:
    """Return when a certificate issued now expires: after the requested days, or with its CA if that is earlier."""
    return min(now + timedelta(days=request.days), ca_not_after)


def short_lifetime_warning(ca: CertificateInfo, request: LeafRequest, *, now: datetime) -> str | None:
    """Return a warning if the CA's expiry would shorten a certificate that is issued now; otherwise None."""
    if expiry(ca.not_after, request, now=now) < ca.not_after:
        return None
    days = (ca.not_after - now) // timedelta(days=1)
    cause = f"its CA '{ca.subject}' expires on {ca.not_after:%Y-%m-%d}"
    return f"the new certificate is valid for {days} instead of {request.days} days: {cause}"


def _validate_dns_name(text: str) -> str:
    """Validate a DNS name, and remove its final dot, which a SAN must not have (Go: validHostnamePattern)."""
    name = text.removesuffix(".")
    if not re.fullmatch(_DNS_NAME, name) or re.fullmatch(_INVALID_IPV4, name):
        raise PkiError("certificate name", expected="an IP address or a DNS name in ASCII", found=f"'{text}'")
    return name
