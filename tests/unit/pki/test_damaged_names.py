"""cryptography loads a certificate with a damaged name, and only fails when the name is used."""

from __future__ import annotations

import ssl
from typing import TYPE_CHECKING

import pytest
from cryptography.hazmat.primitives.serialization import Encoding, pkcs7

from nornir_etcd.exceptions import PkiError
from nornir_etcd.pki import certificate as certificates
from nornir_etcd.pki import pem
from nornir_etcd.pki.acceptance import certificate_faults
from nornir_etcd.pki.leaf import client_request, issue
from tests.mentions import Mentions

if TYPE_CHECKING:
    from datetime import datetime

    from nornir_etcd.pki.authority import Authority

REQUEST = client_request("c")
COMMON_NAME = b"\x06\x03\x55\x04\x03"
UTF8_STRING = b"\x0c"
TAGS = {"none": b"\x00", "bit string": b"\x03", "private": b"\xfc"}


@pytest.fixture(params=TAGS.values(), ids=TAGS.keys())
def damaged(authority: Authority, request: pytest.FixtureRequest) -> bytes:
    der = ssl.PEM_cert_to_DER_cert(authority.pem.decode())
    return ssl.DER_cert_to_PEM_cert(der.replace(COMMON_NAME + UTF8_STRING, COMMON_NAME + request.param)).encode()


def test_it_is_not_described(damaged: bytes) -> None:
    with pytest.raises(PkiError, match="expected a well-formed"):
        certificates.describe(damaged)


def test_it_is_nobodys_ca(authority: Authority, now: datetime, damaged: bytes) -> None:
    leaf = issue(authority, REQUEST, now=now)
    assert certificates.trust_anchors(leaf.certificate_pem, damaged + authority.pem) == [authority.pem]
    (fault,) = certificate_faults(leaf.certificate_pem, leaf.key_pem, trusted_pem=damaged, request=REQUEST, now=now)
    assert fault == Mentions("not signed", "CA '(unreadable name)'")


def test_a_root_with_a_damaged_issuer_ends_no_chain(authority: Authority, now: datetime) -> None:
    der = ssl.PEM_cert_to_DER_cert(authority.pem.decode())
    root = ssl.DER_cert_to_PEM_cert(der.replace(COMMON_NAME + UTF8_STRING, COMMON_NAME + b"\x03", 1)).encode()
    leaf = issue(authority, REQUEST, now=now)
    (fault,) = certificate_faults(leaf.certificate_pem, leaf.key_pem, trusted_pem=root, request=REQUEST, now=now)
    assert "does not chain to a root" in fault


def test_a_pkcs7_file_with_it_has_no_certificate(damaged: bytes) -> None:
    assert pem.to_pem(pkcs7.serialize_certificates(certificates.load_all(damaged), Encoding.DER), "ca.p7b") == b""
