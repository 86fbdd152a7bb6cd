"""Decides which passwords a host may be sent.

Nornir gives a host only the `extras` of the nearest level that has any: the host, its groups, or the defaults. Sessions
merge those of all levels, but not their passwords. In an inventory with network devices, the defaults' `secret` is the
devices' enable password, and root on a host can read whatever sudo is sent.
"""

import os
from typing import Any

from nornir.core.configuration import Config
from nornir.core.inventory import Defaults, Group, Host
from nornir_netmiko.connections import CONNECTION_NAME as NETMIKO

from nornir_etcd.ssh.sudo import SUDO_ENV_SETTING

LOGIN_PASSWORD = "password"  # noqa: S105 - the name of an option
SUDO_PASSWORD = "secret"  # noqa: S105 - as above
SENT_PASSWORDS = (LOGIN_PASSWORD, SUDO_PASSWORD)
"""The extras that a host receives. A key's `passphrase` never leaves the controller."""
INVENTORY_FILES = {"host_file": "hosts.yaml", "group_file": "groups.yaml", "defaults_file": "defaults.yaml"}
"""SimpleInventory's options, with the default path of each file."""

prompted_sudo_password: list[str] = []
"""The answer to `--ask-sudo-password`, if any. It is not in the inventory, where other devices would inherit it."""


def passwords_of(host: Host) -> dict[str, Any]:
    """Return the passwords that a host may be sent, as netmiko's extras.

    sudo gets the password that was typed, or else the one in `etcd_sudo_password_env`, or else the host's `secret`. If
    that environment variable is not set, sudo gets none, because `secret` may be meant for other devices.
    """
    own = next((extras for _, extras in _levels_with_extras(host)), {})
    passwords = {name: own[name] for name in SENT_PASSWORDS if name in own}
    if prompted_sudo_password:
        passwords[SUDO_PASSWORD] = prompted_sudo_password[0]
    elif variable := host.get(SUDO_ENV_SETTING):
        passwords.pop(SUDO_PASSWORD, None)
        if password := os.environ.get(str(variable).strip()):
            passwords[SUDO_PASSWORD] = password
    return passwords


def withheld_remedy(host: Host, config: Config, name: str) -> str:
    """Return which line to move if only a farther level has one of `SENT_PASSWORDS`; otherwise an empty string."""
    levels = _levels_with_extras(host)
    holder, extras = next(((level, extras) for level, extras in levels if name in extras), (host, {}))
    if not extras.get(name) or holder is levels[0][0]:
        return ""
    nearest = _place(levels[0][0], config)
    return (
        f"connection_options.{NETMIKO}.extras.{name} of {_place(holder, config)} is not used, because Nornir takes "
        f"only the extras of {nearest}: if it is the right password, move or copy that line there"
    )


def _levels_with_extras(host: Host) -> list[tuple[Host | Defaults, dict[str, Any]]]:
    """Return the host, its groups and the defaults with their extras, nearest first, if they have any."""
    defaults = _extras(host.defaults)
    levels: list[tuple[Host | Defaults, dict[str, Any]]] = []
    for level in (host, *host.extended_groups()):
        extras = _extras(level)
        # When Nornir looks up a host's options, it stores the defaults' extras in the levels that have none.
        if extras is not None and extras is not defaults:
            levels.append((level, extras))
    return levels if defaults is None else [*levels, (host.defaults, defaults)]


def _extras(level: Host | Defaults) -> dict[str, Any] | None:
    options = level.connection_options.get(NETMIKO)
    return options.extras if options else None


def _place(level: Host | Defaults, config: Config) -> str:
    """Return a level's name, and its file if that is known. Hosts with the same error share one message."""
    if isinstance(level, Defaults):
        name, option = "the defaults", "defaults_file"
    elif isinstance(level, Group):
        name, option = f"the group {level.name}", "group_file"
    else:
        name, option = "the host", "host_file"
    if config.inventory.plugin != "SimpleInventory":
        return name
    return f"{name} in {config.inventory.options.get(option, INVENTORY_FILES[option])}"
