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


@pytest.mark.parametrize(
    ("content", "found"),
    [(SECRET, SECRET), (SECRET + b"\n", SECRET), (SECRET + b"\n\n", SECRET + b"\n"), (b" x \n", b" x ")],
)
def test_it_is_in_the_file_that_the_settings_name_less_one_newline(
    tmp_path: Path, content: bytes, found: bytes
) -> None:
    path = tmp_path / "passphrase"
    path.touch(mode=0o600)
    path.write_bytes(content)
    assert ca_passphrase(settings(etcd_ca_passphrase_file=str(path))) == found


def windows_file(path: Path, content: bytes) -> Path:
    path.touch(mode=0o600)
    path.write_bytes(content)
    return path


@pytest.mark.parametrize(
    "content",
    [
        "gehäim\r\n".encode(),
        "gehäim\r\n".encode("utf-8-sig"),
        "gehäim\r\n".encode("utf-16"),
    ],
)
def test_a_file_saved_by_windows_has_the_passphrase_that_its_user_typed(tmp_path: Path, content: bytes) -> None:
    path = windows_file(tmp_path / "passphrase", content)
    assert ca_passphrase(settings(etcd_ca_passphrase_file=str(path))) == "gehäim".encode()


def test_a_passphrase_in_another_encoding_is_its_bytes(tmp_path: Path) -> None:
    path = windows_file(tmp_path / "passphrase", b"geh\xe4im\r\n")
    assert ca_passphrase(settings(etcd_ca_passphrase_file=str(path))) == b"geh\xe4im"


@pytest.mark.parametrize(
    ("of_key", "expected"), [(b"geheim", b"geheim"), (b"geheim\r", b"geheim\r"), (None, b"geheim")]
)
def test_a_key_of_an_earlier_release_with_the_line_end_in_its_passphrase_still_opens(
    tmp_path: Path, of_key: bytes | None, expected: bytes
) -> None:
    path = windows_file(tmp_path / "passphrase", b"geheim\r\n")
    windows_file(tmp_path / "ca-key.pem", keys.dump_key(keys.make_key("ecdsa-p256"), of_key))
    assert ca_passphrase(settings(etcd_ca_passphrase_file=str(path), generate_certs_dir=str(tmp_path))) == expected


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
