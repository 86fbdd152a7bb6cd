"""An sshd that allows only a few algorithms."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from nornir_etcd.exceptions import HostUnreachable
from nornir_etcd.ssh.host_keys import fetch_keys
from nornir_etcd.ssh.session import connect

if TYPE_CHECKING:
    from collections.abc import Callable

    from conftest import Server
    from nornir.core.configuration import Config


def test_curve25519_is_known_by_its_standard_name(start_sshd: Callable[..., Server], config: Config) -> None:
    host = start_sshd("KexAlgorithms sntrup761x25519-sha512@openssh.com,curve25519-sha256").host()
    assert connect(host, config).is_alive()
    host.close_connections()


@pytest.mark.parametrize(
    ("keyword", "offered", "own"),
    [
        ("KexAlgorithms", "sntrup761x25519-sha512@openssh.com", "curve25519-sha256"),
        ("Ciphers", "chacha20-poly1305@openssh.com", "aes256-gcm@openssh.com"),
        ("MACs", "umac-128-etm@openssh.com", "hmac-sha2-256"),
    ],
)
def test_the_algorithms_of_both_sides_are_named(
    start_sshd: Callable[..., Server], config: Config, keyword: str, offered: str, own: str
) -> None:
    host = start_sshd(f"{keyword} {offered}").host()
    for attempt in (connect, fetch_keys):
        with pytest.raises(HostUnreachable, match=f"{offered};.*{own}.*{keyword}"):
            attempt(host, config)


def test_the_inventory_is_named_if_it_disables_algorithms(sshd: Server, config: Config) -> None:
    with pytest.raises(HostUnreachable, match=r"host key algorithm.*disabled_algorithms"):
        connect(sshd.host(disabled_algorithms={"keys": ["ssh-ed25519"]}), config)
