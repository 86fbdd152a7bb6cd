"""Converts the members of an Ansible inventory to a Nornir inventory: as files without passwords, or as objects."""

import atexit
import os
import re
import shutil
import tempfile
from collections import Counter
from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import Any

from nornir.core.inventory import ConnectionOptions, Defaults, Group, Groups, Host, Hosts, Inventory, ParentGroups

from nornir_etcd.ansible.members import GROUP, AnsibleMember, ConvertedInventory
from nornir_etcd.ssh.options import OPTIONS_NAME
from nornir_etcd.util import yaml_writer

SSH_CONFIG = "ssh_config"
SSH_KEYS = ("id_ed25519", "id_ecdsa", "id_rsa")
"""ssh's default keys that sessions can use (ssh_config(5), IdentityFile)."""
_STRICT_HOST_KEYS = {"ssh_strict": True, "alt_host_keys": True, "alt_key_file": "known_hosts"}
_SECRET_NOTES = {
    "password": "the SSH password is not written: use a key, in connection_options.netmiko.extras.key_file",
    "secret": "the password for sudo is not written: set etcd_sudo_password_env, or pass -K",
    "passphrase": "the passphrase of the SSH key is not written: give the key to ssh-agent (allow_agent)",
}
_RELATIVE_PATH = r"(^(?:exec )?(?=[^\s=]*/)|\s-[iF]\s*)(?!none\b)([^\s/~%'\"]\S*)"
"""A relative path to a program, key or configuration in a ProxyCommand. ssh resolves it from its working directory."""


def inventory_files(inventory: ConvertedInventory) -> dict[str, str]:
    """Return the files of a workspace by relative path: the inventory, and an ssh config if one is needed."""
    members = inventory.members.values()
    logins = {member.name: _login(member) for member in members}
    extras = {member.name: _extras(member) for member in members}
    shared_login = common_items(logins.values())
    shared_extras = common_items(extras.values())
    hosts = {}
    for name, member in inventory.members.items():
        netmiko = _drop_empty({"extras": _drop_keys(extras[name], shared_extras), "hostname": member.ssh_name})
        options = {
            "connection_options": _drop_empty({OPTIONS_NAME: netmiko}),
            "groups": member.groups,
            "data": member.data,
        }
        login = _drop_keys(logins[name], shared_login)
        hosts[name] = _drop_empty({"hostname": member.connection.hostname, **login, **options})
    netmiko = {"extras": shared_extras, "platform": "linux"}
    groups: dict[str, Any] = {GROUP: {**shared_login, "connection_options": {OPTIONS_NAME: netmiko}}}
    for name in inventory.group_names:
        groups[name] = groups.get(name, {}) | _drop_empty({"data": inventory.groups.get(name)})
    files = {
        "inventory/hosts.yaml": f"---\n# The members of your etcd clusters.\n{yaml_writer.document(hosts)}",
        "inventory/groups.yaml": "---\n# Variables by group. Every host of the group etcd is a member.\n"
        + yaml_writer.document(groups),
        "inventory/defaults.yaml": f"---\n# Variables of all hosts.\n{yaml_writer.document({'data': {}})}",
        SSH_CONFIG: ssh_config(members),
    }
    return _drop_empty(files)


def _login(member: AnsibleMember) -> dict[str, Any]:
    return _drop_empty({"port": member.connection.port, "username": member.connection.username})


def _extras(member: AnsibleMember) -> dict[str, Any]:
    """Return netmiko's arguments for an inventory file: no secrets, and the workspace's known_hosts and ssh config."""
    extras = {**_drop_keys(member.connection.extras, _SECRET_NOTES), **_STRICT_HOST_KEYS}
    if path := str(extras.get("key_file", "")):
        extras["key_file"] = path if path.startswith("~") else str(Path(path).absolute())
    return extras | ({"ssh_config_file": SSH_CONFIG} if member.connection.proxy else {})


def _drop_empty(values: Mapping[str, Any]) -> dict[str, Any]:
    """Return the values that are not empty."""
    return {name: value for name, value in values.items() if value}


def _drop_keys(values: Mapping[str, Any], names: Iterable[str]) -> dict[str, Any]:
    return {name: value for name, value in values.items() if name not in names}


def common_items(mappings: Iterable[Mapping[str, Any]]) -> dict[str, Any]:
    """Return the items that all mappings have."""
    first, *others = mappings
    return {key: value for key, value in first.items() if all(key in other and other[key] == value for other in others)}


def omission_notes(inventory: ConvertedInventory) -> list[str]:
    """Return a note for each part of the Ansible inventory that the workspace's files omit, such as a password."""
    extras = {
        member.name: member.connection.extras | {"password": member.connection.password}
        for member in inventory.members.values()
    }
    agent = {"allow_agent": "no SSH key is named, so the keys of ssh-agent are used; name one in key_file"}
    holders = {
        note: [name for name in extras if extras[name].get(key)] for key, note in (_SECRET_NOTES | agent).items()
    }
    return [*inventory.notes, *(f"{', '.join(names)}: {note}" for note, names in holders.items() if names)]


def ssh_config(members: Iterable[AnsibleMember]) -> str:
    """Return the ssh config of the members that use a proxy command; empty if there are none.

    Its blocks use the members' names. Addresses may not be unique: ports of one gateway, or hosts in several private
    networks. Sessions look a block up by `ssh_name`.
    """
    connections = {member.name: member.connection for member in members}
    endpoints = Counter((connection.hostname, connection.port or 22) for connection in connections.values())
    blocks = []
    for name, connection in connections.items():
        if connection.proxy:
            hostname = connection.hostname
            port = connection.port or 22
            lines = [f"Host {name}", f"HostName {hostname.replace('%', '%%')}", f"Port {port}"]
            lines += [f"HostKeyAlias {name}"] if endpoints[hostname, port] > 1 else []
            # %n and %k are the host that ssh is called with: the address in Ansible, but the name with this file.
            proxy = re.sub("%(.)", lambda token: "%h" if token[1] in "nk" else token[0], connection.proxy)
            proxy = re.sub(_RELATIVE_PATH, lambda path: f"{path[1]}{os.path.normpath(Path(path[2]).absolute())}", proxy)
            blocks.append("\n  ".join([*lines, f"ProxyCommand {proxy}\n"]))
    return "\n".join(blocks)


def nornir_inventory(inventory: ConvertedInventory) -> Inventory:
    """Return a Nornir inventory whose hosts are the converted members."""
    defaults = Defaults()
    data = inventory.groups
    groups = Groups({name: Group(name, data=data.get(name, {}), defaults=defaults) for name in inventory.group_names})
    config = _write_ssh_config(inventory)
    hosts = {name: _host(member, groups, defaults, config) for name, member in inventory.members.items()}
    return Inventory(hosts=Hosts(hosts), groups=groups, defaults=defaults)


def _host(member: AnsibleMember, groups: Groups, defaults: Defaults, config: str) -> Host:
    connection = member.connection
    extras = connection.extras | ({"ssh_config_file": config} if connection.proxy else {})
    if extras.get("allow_agent") and not os.environ.get("SSH_AUTH_SOCK") and (paths := default_keys()):
        extras |= {"use_keys": True, "key_file": str(paths[0].expanduser())}
    return Host(
        name=member.name,
        hostname=connection.hostname,
        port=connection.port,
        username=connection.username or None,
        password=connection.password,
        platform="linux",
        groups=ParentGroups(groups[name] for name in member.groups),
        data=member.data,
        connection_options={OPTIONS_NAME: ConnectionOptions(hostname=member.ssh_name, extras=extras)},
        defaults=defaults,
    )


def default_keys() -> list[Path]:
    """Return the paths of ssh's default keys (`SSH_KEYS`) that exist in this user's ~/.ssh."""
    paths = [Path("~/.ssh", name) for name in SSH_KEYS]
    return [path for path in paths if path.expanduser().is_file()]


def _write_ssh_config(inventory: ConvertedInventory) -> str:
    """Write a temporary ssh config for the members behind a proxy, and return its path; empty if none is needed.

    Sessions can use a jump host only through this file. It has no secrets, only its owner can read it, and it is
    deleted when the program ends.
    """
    text = ssh_config(inventory.members.values())
    if not text:
        return ""
    folder = tempfile.mkdtemp(prefix="nornir-etcd-")
    atexit.register(shutil.rmtree, folder, ignore_errors=True)
    path = Path(folder, SSH_CONFIG)
    path.write_text(text, encoding="utf-8")
    return str(path)
