"""A certificate or key means the same, whatever program has saved its file."""

from __future__ import annotations

from codecs import BOM_UTF8, BOM_UTF16_BE, BOM_UTF16_LE
from datetime import UTC, datetime
from typing import TYPE_CHECKING

import pytest
from hypothesis import assume, given
from hypothesis import strategies as st

from nornir_etcd.exceptions import PkiError
from nornir_etcd.pki import certificate, keys, pem
from nornir_etcd.pki.authority import make_authority
from nornir_etcd.pki.leaf import client_request, issue
from tests.mentions import Mentions
from tests.unit.pki.made import intermediate

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

    OpenSsl = Callable[..., str]

NOW = datetime.now(UTC)
AUTHORITY = intermediate(make_authority("root", now=NOW), "middle", now=NOW)
LEAF = issue(AUTHORITY, client_request("client"), now=NOW)
ENCODINGS: dict[str, tuple[bytes, str]] = {
    "utf-8": (b"", "utf-8"),
    "utf-8 with a mark": (BOM_UTF8, "utf-8"),
    "latin-1": (b"", "latin-1"),
    "utf-16-le": (BOM_UTF16_LE, "utf-16-le"),
    "utf-16-be": (BOM_UTF16_BE, "utf-16-be"),
    "utf-16 without a mark": (b"", "utf-16-le"),
}


def parts(content: bytes) -> tuple[bytes, bytes]:
    """Return the certificates and the key of a file."""
    text = pem.to_pem(content, "file.pem")
    return certificate.only_certificates(text), keys.first_key(text)


@given(
    st.sampled_from(sorted(ENCODINGS)),
    st.sampled_from(["\n", "\r\n", "\r", "\r\r\n", "  \n", "\t\r\n", "\n\n"]),
    st.sampled_from(["", "    ", "\t"]),
    st.permutations([LEAF.certificate_pem.decode(), LEAF.key_pem.decode()]),
    st.lists(
        st.sampled_from(["", "Bag Attributes\n    friendlyName: Müller\n", " 0 s:CN = x\n"]), min_size=3, max_size=3
    ),
    st.booleans(),
)
def test_a_file_means_the_same_however_it_was_saved(  # noqa: PLR0913, PLR0917 - ways to save a file
    encoding: str, line_end: str, indent: str, blocks: list[str], between: list[str], cut: bool
) -> None:
    mark, codec = ENCODINGS[encoding]
    text = "".join(a + b for a, b in zip(between, [*blocks, ""], strict=True))
    lines = [indent + line for line in text.splitlines()]
    content = mark + (line_end.join(lines) + ("" if cut else line_end)).encode(codec)
    assert parts(content) == (LEAF.certificate_pem, LEAF.key_pem)


@pytest.mark.parametrize(
    "command",
    [
        ("genrsa", "-traditional", "2048"),
        ("genrsa", "-traditional", "-aes128", "-passout", "pass:secret", "2048"),
        ("genpkey", "-algorithm", "ED25519"),
        ("genpkey", "-algorithm", "ED25519", "-aes256", "-pass", "pass:secret"),
        ("ecparam", "-name", "prime256v1", "-genkey", "-noout"),
    ],
)
def test_a_clean_key_stays_the_same_file(command: tuple[str, ...], openssl: OpenSsl, tmp_path: Path) -> None:
    openssl(command[0], "-out", "key.pem", *command[1:])
    content = (tmp_path / "key.pem").read_bytes()
    assert keys.first_key(pem.to_pem(content, "key.pem")) == content
    saved_by_notepad = BOM_UTF8 + content.replace(b"\n", b"\r\n")
    assert keys.first_key(pem.to_pem(saved_by_notepad, "key.pem")) == content


@pytest.fixture
def files(tmp_path: Path) -> Path:
    """A certificate with its CAs, and its key."""
    (tmp_path / "cert.pem").write_bytes(LEAF.certificate_pem + AUTHORITY.issuers[0].public_bytes(pem.Encoding.PEM))
    (tmp_path / "key.pem").write_bytes(LEAF.key_pem)
    return tmp_path


def test_der_is_read(openssl: OpenSsl, files: Path) -> None:
    openssl("x509", "-in", "cert.pem", "-outform", "DER", "-out", "cert.der")
    openssl("pkey", "-in", "key.pem", "-outform", "DER", "-out", "key.der")
    first = certificate.split_certificates(LEAF.certificate_pem)[0]
    assert certificate.only_certificates(pem.to_pem((files / "cert.der").read_bytes(), "cert.der")) == first
    key = keys.first_key(pem.to_pem((files / "key.der").read_bytes(), "key.der"))
    assert keys.load_key(key).public_key() == keys.load_key(LEAF.key_pem).public_key()


def test_a_key_in_der_keeps_its_passphrase(openssl: OpenSsl, files: Path) -> None:
    openssl("pkcs8", "-topk8", "-in", "key.pem", "-outform", "DER", "-out", "key.der", "-passout", "pass:secret")
    key = keys.first_key(pem.to_pem((files / "key.der").read_bytes(), "key.der"))
    assert keys.load_key(key, b"secret").public_key() == keys.load_key(LEAF.key_pem).public_key()


@pytest.mark.parametrize("form", ["PEM", "DER"])
def test_pkcs7_is_read_and_the_leaf_comes_first(form: str, openssl: OpenSsl, files: Path) -> None:
    given = certificate.split_certificates((files / "cert.pem").read_bytes())
    (files / "reversed.pem").write_bytes(b"".join(reversed(given)))
    openssl("crl2pkcs7", "-nocrl", "-certfile", "reversed.pem", "-outform", form, "-out", "chain.p7b")
    text = pem.to_pem((files / "chain.p7b").read_bytes(), "chain.p7b")
    assert certificate.split_certificates(text) == given
    assert len(given) == 3


def test_pkcs12_is_refused_with_the_command_that_converts_it(openssl: OpenSsl, files: Path) -> None:
    openssl("pkcs12", "-export", "-in", "cert.pem", "-inkey", "key.pem", "-passout", "pass:x", "-out", "my client.pfx")
    with pytest.raises(PkiError) as caught:
        pem.to_pem((files / "my client.pfx").read_bytes(), "my client.pfx")
    assert str(caught.value) == Mentions(
        "my client.pfx:", "PKCS#12", "openssl pkcs12 -nodes -in 'my client.pfx' -out NEWFILE", lines=1
    )
    openssl("pkcs12", "-nodes", "-in", "my client.pfx", "-passin", "pass:x", "-out", "new.pem")
    served, key = parts((files / "new.pem").read_bytes())
    assert served == (files / "cert.pem").read_bytes()
    assert keys.load_key(key).public_key() == keys.load_key(LEAF.key_pem).public_key()


@given(st.binary(max_size=60))
def test_anything_else_is_empty(content: bytes) -> None:
    assume(b"-----BEGIN " not in content.replace(b"\0", b""))
    assert pem.to_pem(content, "file") == b""
