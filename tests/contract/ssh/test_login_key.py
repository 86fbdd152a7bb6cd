"""A login key is parsed once for all hosts, and again if its file changes."""

from __future__ import annotations

import getpass
import shutil
from concurrent.futures import ThreadPoolExecutor
from typing import TYPE_CHECKING

import pytest
from nornir.core.configuration import Config

from nornir_etcd.exceptions import AuthenticationFailed
from nornir_etcd.ssh import login_key
from nornir_etcd.ssh.session import connect

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

    from conftest import Server


@pytest.mark.parametrize("source", ["key_file", "IdentityFile", "home"])
def test_a_key_with_passphrase_and_certificate_is_parsed_once_for_all_hosts(
    start_sshd: Callable[..., Server],
    run: Callable[..., str],
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    source: str,
) -> None:
    monkeypatch.setenv("HOME", str(tmp_path))
    key = tmp_path / ".ssh/id_ecdsa"
    key.parent.mkdir()
    run("ssh-keygen", "-q", "-t", "ecdsa", "-a", "1", "-N", "open sesame", "-f", key)
    run("ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", tmp_path / "ca")
    run("ssh-keygen", "-q", "-s", tmp_path / "ca", "-I", "test", "-n", getpass.getuser(), f"{key}.pub")
    sshd = start_sshd(f"TrustedUserCAKeys {tmp_path / 'ca.pub'}")
    (sshd.folder / "authorized_keys").write_text("")
    (tmp_path / "config").write_text(f"IdentityFile {key}\n")
    sources: dict[str, dict[str, object]] = {
        "key_file": {"key_file": str(key)},
        "IdentityFile": {"key_file": None, "ssh_config_file": str(tmp_path / "config")},
        "home": {"use_keys": True},  # after the host has refused key_file
    }

    def parsings_for(count: int) -> int:
        login_key._parse.cache_clear()
        hosts = [sshd.host(passphrase="open sesame", **sources[source]) for _ in range(count)]  # noqa: S106 - a test's
        with ThreadPoolExecutor(count) as pool:
            assert all(pool.map(lambda host: connect(host, Config()).is_alive(), hosts))
        for host in hosts:
            host.close_connections()
        return login_key._parse.cache_info().misses

    assert parsings_for(4) == parsings_for(1) > 0


def test_a_changed_key_file_is_noticed(sshd: Server, config: Config) -> None:
    host = sshd.host()
    connect(host, config)
    host.close_connections()
    shutil.copy(sshd.folder / "host", sshd.folder / "user")
    with pytest.raises(AuthenticationFailed) as caught:
        connect(host, config)
    assert sshd.fingerprint("host") in str(caught.value)
