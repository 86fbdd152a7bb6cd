from __future__ import annotations

import traceback
from typing import TYPE_CHECKING, get_args

import pytest

from nornir_etcd.exceptions import PkiError
from nornir_etcd.pki import keys
from tests.mentions import Mentions

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

    OpenSsl = Callable[..., str]

PASSPHRASE = b"PASS-NOT-SHOWN"
PASSOUT = {"genrsa": ("-passout", "pass:PASS-NOT-SHOWN"), "genpkey": ("-pass", "pass:PASS-NOT-SHOWN")}


@pytest.mark.costly
@pytest.mark.parametrize("key_type", get_args(keys.KeyType))
def test_a_key_comes_back_from_its_pem_and_openssl_accepts_it(
    key_type: keys.KeyType, openssl: OpenSsl, tmp_path: Path
) -> None:
    key = keys.make_key(key_type)
    assert keys.type_of(key.public_key()) == key_type
    pem = keys.dump_key(key)
    assert keys.load_key(pem).public_key() == key.public_key()
    (tmp_path / "key.pem").write_bytes(pem)
    openssl("pkey", "-in", "key.pem", "-check", "-noout")


@pytest.mark.costly
@pytest.mark.parametrize(
    ("arguments", "key_type"),
    [
        (["genrsa", "-traditional", "-out", "key.pem", "2048"], "rsa-2048"),  # kubeadm: PKCS#1
        (["ecparam", "-name", "prime256v1", "-genkey", "-noout", "-out", "key.pem"], "ecdsa-p256"),  # cfssl: SEC1
        (["ecparam", "-name", "prime256v1", "-genkey", "-out", "key.pem"], "ecdsa-p256"),  # EC PARAMETERS first
        (["ecparam", "-name", "secp384r1", "-genkey", "-noout", "-out", "key.pem"], "ecdsa-secp384r1"),
        (["genpkey", "-algorithm", "RSA", "-out", "key.pem"], "rsa-2048"),  # PKCS#8
        (["genpkey", "-algorithm", "ED25519", "-out", "key.pem"], "ed25519"),
    ],
)
def test_keys_of_other_tools_are_read(arguments: list[str], key_type: str, openssl: OpenSsl, tmp_path: Path) -> None:
    openssl(*arguments)
    assert keys.type_of(keys.load_key((tmp_path / "key.pem").read_bytes()).public_key()) == key_type


ENCRYPTED = [
    ("genrsa", "-traditional", "-aes128", "2048"),  # Proc-Type: 4,ENCRYPTED
    ("genrsa", "-traditional", "-des3", "2048"),
    ("genrsa", "-aes256", "2048"),  # PKCS#8
    ("genpkey", "-algorithm", "ED25519", "-aes256"),
]


@pytest.fixture(params=ENCRYPTED, ids=" ".join)
def encrypted(request: pytest.FixtureRequest, openssl: OpenSsl, tmp_path: Path) -> bytes:
    """A key of openssl's with a passphrase."""
    command, *arguments = request.param
    bits = [arguments.pop()] if command == "genrsa" else []
    openssl(command, *arguments, "-out", "key.pem", *PASSOUT[command], *bits)
    return (tmp_path / "key.pem").read_bytes()


@pytest.mark.costly
def test_a_key_with_a_passphrase_is_read_with_it(encrypted: bytes) -> None:
    assert keys.type_of(keys.load_key(encrypted, PASSPHRASE).public_key()) in {"rsa-2048", "ed25519"}


@pytest.mark.costly
def test_a_missing_passphrase_is_reported_with_how_to_provide_it(encrypted: bytes) -> None:
    with pytest.raises(PkiError) as caught:
        keys.load_key(encrypted)
    assert str(caught.value) == (
        Mentions(
            "private key:",
            "none",
            "etcd_ca_passphrase_file",
            "etcd_ca_passphrase_env",
            "--ask-ca-passphrase",
            "openssl pkey -in KEY -out NEWKEY",
            lines=1,
        )
    )


@pytest.mark.costly
@pytest.mark.parametrize("wrong", [b"WRONG-NOT-SHOWN", b"", b"\xff\x00", PASSPHRASE + b"\n"])
def test_a_wrong_passphrase_is_reported_and_shown_nowhere(encrypted: bytes, wrong: bytes) -> None:
    with pytest.raises(PkiError) as caught:
        keys.load_key(encrypted, wrong)
    assert str(caught.value) == Mentions("private key:", "passphrase", "wrong")
    told = "".join(traceback.format_exception(caught.value)) + repr(caught.value.__dict__)
    assert "NOT-SHOWN" not in told
    assert caught.value.__suppress_context__


@pytest.mark.costly
@pytest.mark.parametrize("key_type", ["ecdsa-p256", "rsa-2048"])
def test_a_key_is_written_with_a_passphrase_and_openssl_reads_it(
    key_type: keys.KeyType, openssl: OpenSsl, tmp_path: Path
) -> None:
    key = keys.make_key(key_type)
    pem = keys.dump_key(key, PASSPHRASE)
    assert b"BEGIN ENCRYPTED PRIVATE KEY" in pem
    assert keys.load_key(pem, PASSPHRASE).public_key() == key.public_key()
    (tmp_path / "key.pem").write_bytes(pem)
    openssl("pkey", "-in", "key.pem", "-passin", f"pass:{PASSPHRASE.decode()}", "-check", "-noout")
    openssl("pkey", "-in", "key.pem", "-passin", "pass:wrong", "-noout", fails=True)


def test_a_key_without_a_passphrase_is_read_whatever_is_given() -> None:
    key = keys.make_key("ecdsa-p256")
    assert keys.load_key(keys.dump_key(key), PASSPHRASE).public_key() == key.public_key()


@pytest.mark.costly
@pytest.mark.parametrize("form", [("-traditional",), ()])
def test_an_encryption_that_is_not_read_is_reported(form: tuple[str, ...], openssl: OpenSsl, tmp_path: Path) -> None:
    openssl("genrsa", *form, "-camellia128", *PASSOUT["genrsa"], "-out", "key.pem", "2048")
    with pytest.raises(PkiError, match=r"PKCS#8.*AES"):
        keys.load_key((tmp_path / "key.pem").read_bytes(), PASSPHRASE)


@pytest.mark.parametrize("damage", [b"", b"no key", b"\xff\x00", b"-----BEGIN PRIVATE KEY-----\nAAAA\n"])
def test_an_unreadable_key_is_refused_in_one_line(damage: bytes) -> None:
    with pytest.raises(PkiError) as caught:
        keys.load_key(damage)
    assert str(caught.value) == Mentions("private key:", "PEM", "no readable", lines=1)
    assert caught.value.__suppress_context__


def test_a_key_that_cannot_sign_is_refused_by_name(openssl: OpenSsl, tmp_path: Path) -> None:
    openssl("genpkey", "-algorithm", "X25519", "-out", "key.pem")
    with pytest.raises(PkiError, match="found x25519"):
        keys.load_key((tmp_path / "key.pem").read_bytes())


def test_a_key_never_shows_in_its_repr() -> None:
    key = keys.make_key("ecdsa-p256")
    assert "PRIVATE" not in repr(key)
    assert f"{key.private_numbers().private_value:x}" not in repr(key)  # type: ignore[union-attr]


def test_the_public_key_of_a_private_one_is_loaded_once() -> None:
    key = keys.make_key("ecdsa-p256")
    public_key = keys.public_key_of(keys.dump_key(key))
    assert public_key == key.public_key()
    assert keys.public_key_of(keys.dump_key(key)) is public_key
