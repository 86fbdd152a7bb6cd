"""Fetches the SSH host keys that a server offers."""

import paramiko
from nornir.core.configuration import Config
from nornir.core.inventory import ConnectionOptions, Host
from paramiko.ssh_exception import IncompatiblePeer

from nornir_etcd.exceptions import HostUnreachable
from nornir_etcd.ssh.known_hosts import HostKey, HostKeyCheck
from nornir_etcd.ssh.options import merged_options
from nornir_etcd.ssh.session import open_session

KINDS = (
    ("ssh-ed25519",),
    ("ecdsa-sha2-nistp256", "ecdsa-sha2-nistp384", "ecdsa-sha2-nistp521"),
    ("rsa-sha2-512", "rsa-sha2-256"),
)
"""Algorithms by type of key. A handshake shows only one key, so each type needs its own handshake."""


class _KeySeen(Exception):
    """Ends a session as soon as its key is known, before the login."""


class _Interrupt(HostKeyCheck):
    """Accepts no host key, and ends the session as soon as it sees one."""

    def missing_host_key(self, client: paramiko.SSHClient, hostname: str, key: paramiko.PKey) -> None:  # noqa: ARG002 - paramiko's interface
        raise _KeySeen(HostKey(hostname, key.get_name(), key.get_base64()))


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
    keys = [key for kind in KINDS if (key := _fetch_key(host.name, options, config, kind)) is not None]
    if not keys:
        raise HostUnreachable("the host offers no host key of type Ed25519, ECDSA or RSA", host=host.name)
    return keys


def _fetch_key(host: str, options: ConnectionOptions, config: Config, kind: tuple[str, ...]) -> HostKey | None:
    """Return the host's key of one type, or None if it has none."""
    extras = dict(options.extras or {})
    disabled = extras.get("disabled_algorithms") or {}
    other_algorithms = [name for algorithms in KINDS if algorithms != kind for name in algorithms]
    extras["disabled_algorithms"] = {**disabled, "keys": [*disabled.get("keys", ()), *other_algorithms]}
    # The user's private key and the known_hosts file may not exist yet.
    extras |= {"key_file": None, "use_keys": False, "alt_key_file": None, "alt_host_keys": False}
    try:
        open_session(host, ConnectionOptions(**(options.dict() | {"extras": extras})), config, _Interrupt(None))
    except _KeySeen as offered:
        key: HostKey = offered.args[0]
        return key
    except HostUnreachable as error:
        if isinstance(error.__cause__, IncompatiblePeer):
            return None
        raise
    raise AssertionError("a session without a key")  # paramiko calls its policy for every unknown key
