"""Logs in to hosts that are not in an inventory yet, as ssh would, and reads them."""

import getpass
import os
import re
from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any, NamedTuple

from nornir.core.configuration import Config
from nornir.core.inventory import Host

from nornir_etcd.adoption.host_facts import FactRows, parse_rows
from nornir_etcd.ansible import proxy_command
from nornir_etcd.ansible.connection import Connection
from nornir_etcd.ansible.members import GROUP, AnsibleMember, ConvertedInventory
from nornir_etcd.ansible.nornir_inventory import SSH_KEYS, default_keys, nornir_inventory
from nornir_etcd.exceptions import AuthenticationFailed, HostKeyUnknown, InventoryError, NornirEtcdError, argument
from nornir_etcd.ssh import known_hosts
from nornir_etcd.ssh.host_keys import fetch_keys
from nornir_etcd.ssh.known_hosts import USER_KNOWN_HOSTS, HostKey
from nornir_etcd.ssh.options import Destination, look_up_destination
from nornir_etcd.ssh.run import run_script
from nornir_etcd.ssh.session import connect
from nornir_etcd.ssh.timeout import add_timeout_remedy
from nornir_etcd.util.threads import ThreadPool

HOST_TIMEOUT_SECONDS = 30
"""The default time limit for a script. On a healthy host, a script takes well under a second."""
Trust = Callable[[Mapping[str, Sequence[HostKey]]], bool]
"""A function that gets the new host keys by host name, and returns whether to trust them."""


class SshLogin(NamedTuple):
    """How to log in to all hosts, as ssh's options with the same meaning.

    Attributes:
        port: `ssh -p`.
        key: `ssh -i`.
        jump: `ssh -J`.
        sudo_password: for users other than root, if sudo asks for one.
    """

    port: int | None = None
    key: Path | None = None
    jump: str = ""
    sudo_password: str = ""


def connection_of(target: str, login: SshLogin) -> Connection:
    """Return the settings with which `ssh TARGET` would connect, including those in the user's ssh config.

    Args:
        target: [USER@]HOST.
        login: further options.

    Raises:
        InventoryError: ssh rejects its configuration, or the jump host is invalid.
    """
    user, _, host = target.rpartition("@")
    if not re.fullmatch(r"[\w.:%-]+", host) or host.startswith("-") or user.startswith("-"):
        raise InventoryError(f"expected [USER@]HOST, found {target!r}")
    destination = look_up_destination(host, login.port, user, "~/.ssh/config")
    extras: dict[str, Any] = {"secret": login.sudo_password} if login.sudo_password else {}
    if key := login.key or next(iter(destination.identity_files), None):
        extras |= {"use_keys": True, "key_file": str(key)}
    try:
        proxy = proxy_command.from_proxy_jump(login.jump) if login.jump else general_proxy(destination)
    except ValueError as error:
        raise InventoryError(f"--jump: {error}") from error
    port = destination.port if destination.port != 22 else None  # noqa: PLR2004 - SSH's port
    return Connection(destination.hostname, port, destination.user or getpass.getuser(), extras=extras, proxy=proxy)


def general_proxy(destination: Destination) -> str:
    """Return a host's ProxyCommand with %h and %p for its address, and without a password; empty if it has none."""
    command, _ = proxy_command.without_password(destination.proxy_command.replace("%", "%%"))
    return re.sub(rf"{re.escape(destination.hostname)}(\]?[: ]+)\d+\b", r"%h\1%p", command)


class Sessions:
    """The SSH sessions of an adoption, by host name.

    Args:
        folder: a private folder for the known_hosts file with the trusted host keys.
        trust: the function that decides whether to trust new host keys.
        timeout: the time limit for a script, in seconds.
    """

    def __init__(self, folder: Path, trust: Trust, timeout: float = HOST_TIMEOUT_SECONDS) -> None:
        self._timeout = timeout
        self.config = Config()
        self.known_hosts = folder / "known_hosts"
        self.known_hosts.touch(0o600)
        self._trust = trust
        self._hosts: dict[str, Host] = {}

    def __getitem__(self, name: str) -> Host:
        """Return a host by its name."""
        return self._hosts[name]

    def open(self, connections: Mapping[str, Connection]) -> dict[str, NornirEtcdError]:
        """Log in to hosts in parallel. `trust` is called once, for all new host keys together.

        Args:
            connections: the SSH settings, by host name. Each is updated with the login key that its host has accepted.

        Returns:
            The error of each host that cannot be reached, by name.
        """
        for name, connection in connections.items():
            connection.extras |= {"alt_host_keys": True, "alt_key_file": str(self.known_hosts)}
            self._set_host(name, connection)
        entries = known_hosts.read_known_hosts(USER_KNOWN_HOSTS.expanduser())

        def fetch_key_statuses(name: str) -> dict[HostKey, known_hosts.KeyStatus]:
            return known_hosts.compare_host_keys(name, fetch_keys(self[name], self.config), entries, USER_KNOWN_HOSTS)

        keys, failures = run_in_parallel(fetch_key_statuses, connections)
        new = {name: [key for key in keys[name] if keys[name][key] == "new"] for name in keys}
        new = {name: host_keys for name, host_keys in new.items() if host_keys}
        if new and not self._trust(new):
            remedy = "compare its fingerprint with the host's own, then confirm it on a terminal, or pass --yes"
            failures |= {name: HostKeyUnknown("its host key is unknown", host=name, remedy=remedy) for name in new}
        trusted = keys.keys() - failures.keys()
        known_hosts.add_host_keys(self.known_hosts, [key for name in keys if name in trusted for key in keys[name]])
        _, refusals = run_in_parallel(lambda name: self._log_in(name, connections[name]), trusted)
        return failures | refusals

    def _set_host(self, name: str, connection: Connection) -> None:
        inventory = ConvertedInventory({name: AnsibleMember(name, connection, [GROUP])})
        self._hosts[name] = nornir_inventory(inventory).hosts[name]

    def _log_in(self, name: str, connection: Connection) -> None:
        """Open a session with the first key that the host accepts."""
        logins = [{}] if "key_file" in connection.extras else _default_logins()
        if not logins:
            cause = f"ssh-agent has none, and there is no ~/.ssh/{' or '.join(SSH_KEYS)}"
            raise AuthenticationFailed("no SSH key", host=name, found=cause, remedy="pass --key")
        for extras in logins:
            self._set_host(name, replace(connection, extras=connection.extras | extras))
            try:
                connect(self[name], self.config)
            except AuthenticationFailed as error:
                if extras == logins[-1]:
                    error.remedy = "pass --key, or another user as USER@HOST"
                    raise
            else:
                connection.extras |= extras
                return

    def run(self, name: str, script: str, purpose: str) -> FactRows:
        """Run a script on a host, and return its rows.

        Raises:
            RemoteError: see `run_script`.
        """
        with add_timeout_remedy(argument("host_timeout")):
            done = run_script(self[name], self.config, script, deadline=self._timeout, purpose=purpose)
        return parse_rows(done.stdout)

    def close(self) -> None:
        """Close all sessions."""
        for host in self._hosts.values():
            host.close_connections()


def run_in_parallel[T](
    work: Callable[[str], T], names: Collection[str]
) -> tuple[dict[str, T], dict[str, NornirEtcdError]]:
    """Call a function for all names in parallel. Return its results and its `NornirEtcdError`s, both by name."""
    with ThreadPool(max(1, len(names))) as pool:
        futures = {name: pool.submit(work, name) for name in names}
    errors = {name: error for name in names if isinstance(error := futures[name].exception(), NornirEtcdError)}
    return {name: futures[name].result() for name in names if name not in errors}, errors


def _default_logins() -> list[dict[str, Any]]:
    """Return the login options in the order that ssh tries them: the agent, then the user's default key files."""
    agent = [{"allow_agent": True}] if os.environ.get("SSH_AUTH_SOCK") else []
    return [*agent, *({"use_keys": True, "key_file": str(path)} for path in default_keys())]
