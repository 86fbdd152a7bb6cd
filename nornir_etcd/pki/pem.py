"""Converts users' certificate and key files to PEM, however Windows, a browser or another program saved them."""

import re
import shlex
from collections.abc import Sequence
from contextlib import suppress
from ssl import DER_cert_to_PEM_cert

from cryptography import x509
from cryptography.exceptions import UnsupportedAlgorithm
from cryptography.hazmat.primitives.serialization import Encoding, load_der_private_key, pkcs7

from nornir_etcd.exceptions import PkiError
from nornir_etcd.pki import keys
from nornir_etcd.pki.certificate import DAMAGED_NAME_ERRORS

_PARSE_ERRORS = (*DAMAGED_NAME_ERRORS, UnsupportedAlgorithm, x509.InvalidVersion)
"""The errors that cryptography raises for a file that has another format or is damaged."""

_BEGIN_IN_BASE64 = b"LS0tLS1CRUdJTi"
_PKCS12 = rb"(?s)0.{1,5}\x02\x01\x03"
"""The start of a PKCS#12 file: a sequence with version 3 (RFC 7292, 4). Other formats have 0, 1 or no version."""


def to_pem(content: bytes, source: object) -> bytes:
    """Return a file's content as normalised PEM, ready for `certificate.only_certificates` and `keys.first_key`.

    Args:
        content: PEM in any encoding, with any text around it; or DER or PKCS#7.
        source: the file's path, for errors.

    Returns:
        The PEM; empty if the file is in none of these formats.

    Raises:
        PkiError: it is a PKCS#12 file, which may need a password.
    """
    ascii_text = content.replace(b"\0", b"")  # This handles UTF-16, which `>` in Windows PowerShell writes.
    if b"-----BEGIN PKCS7-----" in ascii_text:
        with suppress(*_PARSE_ERRORS):
            return _chain_to_pem(pkcs7.load_pem_pkcs7_certificates(ascii_text))
    if b"-----BEGIN " in ascii_text:
        lines = [line.strip() for line in ascii_text.splitlines()]
        has_headers = b"Proc-Type: 4,ENCRYPTED" in lines  # The empty line after such headers must stay (RFC 1421, 4.4).
        return b"".join(line + b"\n" for line in lines if line or has_headers)
    if re.match(_PKCS12, content):
        remedy = f"convert it: openssl pkcs12 -nodes -in {shlex.quote(str(source))} -out NEWFILE"
        raise PkiError(f"{source}", expected="a PEM file", found="PKCS#12 (.pfx, .p12)", remedy=remedy)
    with suppress(*_PARSE_ERRORS):
        return x509.load_der_x509_certificate(content).public_bytes(Encoding.PEM)
    with suppress(*_PARSE_ERRORS):
        return _chain_to_pem(pkcs7.load_der_pkcs7_certificates(content))
    with suppress(*_PARSE_ERRORS):
        return _der_key_to_pem(content)
    return b""


def describe_unloadable(content: bytes) -> str:
    """Return a description of a file that could not be loaded, such as "an empty file"; empty if none fits."""
    ascii_text = content.replace(b"\0", b"")
    if not ascii_text.strip():
        return "an empty file"
    if ascii_text.count(b"-----BEGIN ") > len(re.findall(rb"-----END [^-]+-----", ascii_text)):
        return "a truncated one, without its line -----END"
    if b"certificate-authority-data" in ascii_text or b"client-certificate-data" in ascii_text:
        return "a kubeconfig, which is for the API server"
    if ascii_text.lstrip(b"\xef\xbb\xbf\xff\xfe").startswith(_BEGIN_IN_BASE64):
        return "PEM in base64, as in a Secret (decode it with `base64 -d`)"
    return ""


def _der_key_to_pem(der: bytes) -> bytes:
    """Convert a private key from DER to PEM. An encrypted key stays encrypted."""
    try:
        return keys.dump_key(load_der_private_key(der, None))  # type: ignore[arg-type]  # any type can be written
    except TypeError:  # cryptography raises this if a passphrase is missing. In DER, only PKCS#8 can be encrypted.
        return DER_cert_to_PEM_cert(der).replace("CERTIFICATE", "ENCRYPTED PRIVATE KEY").encode()


def _chain_to_pem(certificates: Sequence[x509.Certificate]) -> bytes:
    """Return certificates as PEM, each before its issuer. PKCS#7 has them in no order (RFC 2315, 9.1)."""
    issuers = [certificate.issuer for certificate in certificates]
    chain = sorted(certificates, key=lambda certificate: issuers.count(certificate.subject))
    return b"".join(certificate.public_bytes(Encoding.PEM) for certificate in chain)
