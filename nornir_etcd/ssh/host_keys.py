"""Fetches the SSH host keys that a server offers."""

from collections.abc import Sequence
from typing import TYPE_CHECKING, Any, cast

import paramiko
from nornir.core.configuration import Config
from nornir.core.inventory import ConnectionOptions, Host

from nornir_etcd.ssh.known_hosts import HostKey, HostKeyCheck
from nornir_etcd.ssh.options import merged_options
from nornir_etcd.ssh.session import open_session

if TYPE_CHECKING:
    from nornir_etcd.ssh.transport import Transport

ALGORITHM_GROUPS = (
    ("ssh-ed25519",),
    ("ecdsa-sha2-nistp256", "ecdsa-sha2-nistp384", "ecdsa-sha2-nistp521"),
    ("rsa-sha2-512", "rsa-sha2-256"),
)
"""The host key algorithms, grouped by key type. A handshake shows only one key, so each type needs its own."""


class _KeySeen(Exception):
    """Aborts an SSH connection before the login, and carries the host key that the server has shown."""

    def __init__(self, key: HostKey, other_algorithms: set[str]) -> None:
        super().__init__(key, other_algorithms)
        self.key = key
        self.other_algorithms = other_algorithms


class _CaptureHostKey(HostKeyCheck):
    """A host key policy that accepts no key, and raises `_KeySeen` with the key that the server shows."""

    is_probe = True

    def missing_host_key(self, client: paramiko.SSHClient, hostname: str, key: paramiko.PKey) -> None:
        transport = cast("Transport", client.get_transport())
        offered = transport.offered.host_keys if transport.offered else ()
        used_algorithms = next((kind for kind in ALGORITHM_GROUPS if transport.host_key_type in kind), ())
        other_algorithms = set(offered).intersection(transport.own_algorithms.host_keys).difference(used_algorithms)
        raise _KeySeen(HostKey(hostname, key.get_name(), key.get_base64()), other_algorithms)


def fetch_keys(host: Host, config: Config) -> list[HostKey]:
    """Return every key that a host offers, with the name that its sessions look up in known_hosts.

    Connects like normal sessions, with address, port and jump host from the inventory and the ssh config.

    Args:
        host: a host of the inventory.
        config: Nornir's configuration.

    Raises:
        InventoryError: an option is invalid.
        RemoteError: the host is unreachable.
    """
    options = merged_options(host)
    first = _handshake(host.name, options, config, ())
    keys = [first.key]
    for kind in ALGORITHM_GROUPS:
        # Only offered key types are tried, because sshd also penalises a failed handshake (see `penalties`).
        if first.other_algorithms.intersection(kind):
            excluded = [name for algorithms in ALGORITHM_GROUPS if algorithms != kind for name in algorithms]
            keys.append(_handshake(host.name, options, config, excluded).key)
    return keys


def _handshake(host: str, options: ConnectionOptions, config: Config, excluded: Sequence[str]) -> _KeySeen:
    """Do one handshake without the `excluded` algorithms; return the host key and the other keys' algorithms."""
    extras = dict(options.extras or {})
    disabled = extras.get("disabled_algorithms") or {}
    extras["disabled_algorithms"] = {**disabled, "keys": [*disabled.get("keys", ()), *excluded]}
    # The user's private key and the known_hosts file may not exist yet.
    extras |= {"key_file": None, "use_keys": False, "alt_key_file": None, "alt_host_keys": False}
    fields: dict[str, Any] = options.dict() | {"extras": extras}
    try:
        open_session(host, ConnectionOptions(**fields), config, _CaptureHostKey(None))
    except _KeySeen as offered:
        return offered
    raise AssertionError("a session without a key")  # paramiko calls its policy for every unknown key
