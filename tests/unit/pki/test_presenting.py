"""The controller presents a member's certificate to its peers, with keys as openssl writes them."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest
from OpenSSL import SSL

from nornir_etcd.etcd_client.tls import context_with_certificate
from nornir_etcd.exceptions import PkiError
from nornir_etcd.pki import keys

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

    OpenSsl = Callable[..., str]

ECDSA = ("ec", "-pkeyopt", "ec_paramgen_curve:P-256")


def pair(openssl: OpenSsl, folder: Path, kind: tuple[str, ...]) -> tuple[bytes, bytes]:
    openssl("req", "-x509", "-newkey", *kind, "-nodes", "-subj", "/CN=a", "-keyout", "key.pem", "-out", "a.pem")
    return (folder / "a.pem").read_bytes(), (folder / "key.pem").read_bytes()


@pytest.mark.costly
@pytest.mark.parametrize("kind", [ECDSA, ("rsa:2048",), ("ed25519",)], ids=["ecdsa", "rsa", "ed25519"])
def test_each_type_of_key_is_presented_with_its_certificate(
    kind: tuple[str, ...], openssl: OpenSsl, tmp_path: Path
) -> None:
    certificate, key = pair(openssl, tmp_path, kind)
    presented = SSL.Connection(context_with_certificate(certificate, key)).get_certificate(as_cryptography=True)
    assert presented.public_key() == keys.public_key_of(key)


@pytest.mark.parametrize("other", ["ecdsa-p256", "rsa-2048"])
def test_the_key_of_another_certificate_is_refused(other: keys.KeyType, openssl: OpenSsl, tmp_path: Path) -> None:
    certificate, _ = pair(openssl, tmp_path, ECDSA)
    with pytest.raises(SSL.Error):
        context_with_certificate(certificate, keys.dump_key(keys.make_key(other)))


def test_a_key_with_a_passphrase_is_refused_without_a_prompt(openssl: OpenSsl, tmp_path: Path) -> None:
    certificate, key = pair(openssl, tmp_path, ECDSA)
    with pytest.raises(PkiError, match="its passphrase"):
        context_with_certificate(certificate, keys.dump_key(keys.load_key(key), b"secret"))
