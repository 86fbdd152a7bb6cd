"""The private key for a login, as Windows saves it."""

from pathlib import Path

import pytest
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat

from nornir_etcd.exceptions import AuthenticationFailed
from nornir_etcd.ssh.login_key import load_login_key


def test_a_login_key_is_utf_8_or_its_encoding_is_named(tmp_path: Path) -> None:
    text = Ed25519PrivateKey.generate().private_bytes(Encoding.PEM, PrivateFormat.OpenSSH, NoEncryption()).decode()
    path = tmp_path / "key"
    path.write_text(text, encoding="utf-8-sig", newline="\r\n")
    assert load_login_key(str(path), None).get_name() == "ssh-ed25519"
    path.write_text(text, encoding="utf-16", newline="\r\n")
    with pytest.raises(AuthenticationFailed, match=r"encoding.*UTF-8"):
        load_login_key(str(path), None)
