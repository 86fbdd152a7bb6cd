"""Connections without a login, with an sshd that may count them. One before OpenSSH 9.8 passes in any case."""

from __future__ import annotations

import shutil
from typing import TYPE_CHECKING

import pytest

from nornir_etcd.exceptions import AuthenticationFailed
from nornir_etcd.ssh.host_keys import fetch_keys
from nornir_etcd.ssh.session import connect

if TYPE_CHECKING:
    from conftest import Server
    from nornir.core.configuration import Config


def test_only_the_keys_that_a_host_has_are_fetched(sshd: Server, config: Config) -> None:
    assert len(fetch_keys(sshd.host(), config)) == 1
    assert "Unable to negotiate" not in sshd.final_log()


def test_fetching_keys_again_and_again_locks_nobody_out(start_sshd, config: Config) -> None:
    # sshd also drops connections while ten others have not ended. That is no penalty, and depends on timing.
    sshd = start_sshd("MaxStartups 100")
    for _ in range(25):
        fetch_keys(sshd.host(), config)
    assert "drop connection" not in sshd.final_log()


def test_a_host_that_refuses_logins_while_it_boots_locks_nobody_out(sshd: Server, config: Config) -> None:
    host = sshd.host()
    (sshd.folder / "authorized_keys").unlink()
    for _ in range(6):
        with pytest.raises(AuthenticationFailed):
            connect(host, config)
    shutil.copy(sshd.folder / "user.pub", sshd.folder / "authorized_keys")
    connect(host, config)
    host.close_connections()
    assert "drop connection" not in sshd.final_log()
