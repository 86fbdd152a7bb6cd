"""Where the passphrase of the CA's key comes from, and that nothing of it is printed."""

from __future__ import annotations

import os
import sys
from typing import TYPE_CHECKING, Any

import pytest

from nornir_etcd.cli.handlers.inventory import ask_ca_passphrase
from nornir_etcd.exceptions import PkiError
from nornir_etcd.pki import keys
from nornir_etcd.signers import passphrase
from nornir_etcd.signers.passphrase import ca_passphrase
from tests.mentions import Mentions
from tests.unit.builders import make_cluster

if TYPE_CHECKING:
    from pathlib import Path

    from nornir_etcd.settings import Settings

SECRET = b"PASS-NOT-SHOWN"
VARIABLE = "TEST_CA_PASSPHRASE"

needs_root = pytest.mark.skipif(os.geteuid() != 0, reason="only root can give a file to another user")


def settings(**data: Any) -> Settings:
    return make_cluster(1, **data).members[0].settings


def test_none_is_named_and_none_was_asked_for() -> None:
    assert ca_passphrase(settings()) is None


def test_it_is_in_the_variable_that_the_settings_name(monkeypatch: pytest.MonkeyPatch) -> None:
    named = settings(etcd_ca_passphrase_env=VARIABLE)
    monkeypatch.setenv(VARIABLE, os.fsdecode(SECRET + b" \xff"))
    assert ca_passphrase(named) == SECRET + b" \xff", "as it stands there, whatever its encoding"
    monkeypatch.setenv(VARIABLE, "")
    with pytest.raises(PkiError) as caught:
        ca_passphrase(named)
    assert str(caught.value) == Mentions(VARIABLE, "etcd_ca_passphrase_env", "1 to 1023", "empty", lines=1)
    monkeypatch.delenv(VARIABLE)
    with pytest.raises(PkiError, match=r"not set.*--ask-ca"):
        ca_passphrase(named)


def private_file(path: Path, content: bytes) -> Path:
    path.touch(mode=0o600)
    path.write_bytes(content)
    return path


def read(folder: Path, content: bytes) -> bytes | None:
    """Return the passphrase of a file with this content, for the certificate store in the folder."""
    path = private_file(folder / "passphrase", content)
    return ca_passphrase(settings(etcd_ca_passphrase_file=str(path), generate_certs_dir=str(folder)))


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig"])
@pytest.mark.parametrize("rest", ["", "\n", "\n\n", "\r\n", "\r\n\r\n", "\r", "\n \n", "\n# of the east\n"])
def test_it_is_the_first_line_of_the_file(tmp_path: Path, rest: str, encoding: str) -> None:
    assert read(tmp_path, f" gehäim {rest}".encode(encoding)) == " gehäim ".encode()


@pytest.mark.parametrize("encoding", ["utf-16", "utf-16-le", "latin-1", "gbk"])
def test_no_new_key_gets_a_passphrase_that_nobody_can_type(tmp_path: Path, encoding: str) -> None:
    with pytest.raises(PkiError) as caught:
        read(tmp_path, "grün\r\n".encode(encoding))
    assert str(caught.value) == Mentions("etcd_ca_passphrase_file", "encoding", "UTF-8", lines=1)


@pytest.mark.parametrize(
    ("content", "of_key"),
    [
        (b"geheim\n\n", b"geheim"),
        (b"geheim\n\n", b"geheim\n"),
        (b"\ngeheim\n", b"\ngeheim"),
        (b"geheim\r\n", b"geheim\r"),
        (b"geheim\r\n\r\n", b"geheim\r"),
        (b"geheim\r\n\r\n", b"geheim\r\n\r"),
        (b"one\r\ntwo\r\n", b"one\ntwo"),
        (b"geh\xe4im\r\n\r\n", b"geh\xe4im\n"),
        ("gehäim\r\n\r\n".encode("utf-8-sig"), "gehäim\n".encode()),
        ("gehäim\r\n".encode("utf-16"), "gehäim".encode()),
        ("gehäim\r\n".encode("utf-32"), "gehäim".encode()),
    ],
)
@pytest.mark.parametrize("name", ["ca.key", "authorities/first/ca-key.pem"])
def test_a_key_that_was_encrypted_with_another_reading_of_the_file_opens(
    tmp_path: Path, name: str, content: bytes, of_key: bytes
) -> None:
    (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
    private_file(tmp_path / name, keys.dump_key(keys.make_key("ecdsa-p256"), of_key))
    assert read(tmp_path, content) == of_key


def test_a_key_without_a_passphrase_does_not_change_the_reading(tmp_path: Path) -> None:
    private_file(tmp_path / "ca-key.pem", keys.dump_key(keys.make_key("ecdsa-p256")))
    assert read(tmp_path, b"geheim\r\n\r\n") == b"geheim"


@pytest.mark.parametrize("mode", [0o644, 0o640, 0o604, 0o620])
def test_a_file_that_others_can_open_is_refused(tmp_path: Path, mode: int) -> None:
    path = tmp_path / "passphrase"
    path.write_bytes(SECRET)
    path.chmod(mode)
    with pytest.raises(PkiError) as caught:
        ca_passphrase(settings(etcd_ca_passphrase_file=str(path)))
    line = Mentions("0600", f"{mode:04o}", f"chmod 600 {path}")
    assert str(caught.value) == line


@pytest.mark.parametrize(
    ("content", "told"),
    [
        (None, Mentions("no such file")),
        (b"", Mentions("1 to 1023", "empty")),
        (b"\n", Mentions("1 to 1023", "empty")),
        (b"x" * 1024, Mentions("1 to 1023", "1024 bytes", without=["x" * 1024])),
    ],
)
def test_a_file_that_holds_none_is_reported(tmp_path: Path, content: bytes | None, told: Mentions) -> None:
    path = tmp_path / "passphrase"
    if content is not None:
        path.touch(mode=0o600)
        path.write_bytes(content)
    with pytest.raises(PkiError) as caught:
        ca_passphrase(settings(etcd_ca_passphrase_file=str(path)))
    assert str(caught.value) == Mentions(path, "etcd_ca_passphrase_file")
    assert str(caught.value) == told


def test_a_link_and_a_folder_are_refused(tmp_path: Path) -> None:
    (tmp_path / "file").touch(mode=0o600)
    (tmp_path / "link").symlink_to("file")
    for name, told in (("link", "expected a file, found a link"), (".", "expected a file, found a folder")):
        with pytest.raises(PkiError, match=told):
            ca_passphrase(settings(etcd_ca_passphrase_file=str(tmp_path / name)))


@needs_root
def test_a_file_of_another_user_is_refused(tmp_path: Path) -> None:
    path = tmp_path / "passphrase"
    path.touch(mode=0o600)
    os.chown(path, 65534, -1)
    with pytest.raises(PkiError, match="expected owner 0, found owner 65534"):
        ca_passphrase(settings(etcd_ca_passphrase_file=str(path)))


def test_the_answer_goes_before_what_the_settings_name(monkeypatch: pytest.MonkeyPatch) -> None:
    """The terminal is a fake: that it is asked for real is held in test_passwords."""
    monkeypatch.delenv("CI", raising=False)
    monkeypatch.setattr(sys.stdin, "isatty", lambda: True, raising=False)
    monkeypatch.setattr(sys.stderr, "isatty", lambda: True, raising=False)
    monkeypatch.setattr(passphrase, "prompted_passphrase", [])
    prompts: list[str] = []
    monkeypatch.setattr("getpass.getpass", lambda prompt: prompts.append(prompt) or "ä")
    ask_ca_passphrase()
    assert ca_passphrase(settings(etcd_ca_passphrase_env=VARIABLE)) == "ä".encode()
    assert prompts == ["Passphrase of the CA's key: ", Mentions("passphrase", "again")]
