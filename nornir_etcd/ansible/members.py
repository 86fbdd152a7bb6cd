"""Converts an Ansible inventory to etcd members in Nornir's form: addresses, logins, variables by group."""

import json
import tempfile
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from nornir_etcd.ansible import playbook, proxy_command
from nornir_etcd.ansible.ask import Ansible
from nornir_etcd.ansible.connection import (
    ARGS,
    CONNECTION_VARIABLES,
    SECRETS,
    SENSITIVE,
    Connection,
    read_connection,
    sudo_variable,
)
from nornir_etcd.ansible.own_variables import own_variables, plain_words
from nornir_etcd.exceptions import InventoryError, argument
from nornir_etcd.settings.defaults import Settings
from nornir_etcd.settings.load import ROLE_DEFAULTS
from nornir_etcd.settings.problems import shown_name

GROUP = "etcd"
"""The default group for etcd members."""
SETTING_NAMES = frozenset(Settings.model_fields)
"""The variables that are settings of this program."""
_CONFIG_OPTIONS = ("remote_user", "private_key_file", "ssh_args")
"""Defaults for every login in ansible.cfg, by their names in Ansible's ssh connection plugin."""
_SENSITIVE_PREFIX = "secret: "
"""Prefix for the names of expressions whose values are secret and must not appear in a ProxyCommand."""
_NOT_READ = "not-read"
_MAX_LISTED_GROUPS = 30

Variables = Mapping[str, Any]


@dataclass
class AnsibleMember:
    """An etcd member as an Ansible inventory describes it.

    Attributes:
        groups: the groups it is in, `etcd` last.
        data: the variables that only this member has.
    """

    name: str
    connection: Connection
    groups: list[str]
    data: dict[str, Any] = field(default_factory=dict, repr=False)

    @property
    def ssh_name(self) -> str | None:
        """The name that sessions pass to ssh (`connection_options.netmiko.hostname`); None to use the address."""
        return self.name if self.connection.proxy else None


@dataclass
class ConvertedInventory:
    """The etcd members of an Ansible inventory, with their rendered variables.

    Attributes:
        groups: variables by group.
        notes: one message for each part of the inventory that was not converted.
    """

    members: dict[str, AnsibleMember] = field(default_factory=dict)
    groups: dict[str, dict[str, Any]] = field(default_factory=dict)
    notes: tuple[str, ...] = ()

    @property
    def group_names(self) -> list[str]:
        """The groups of the members, `etcd` first."""
        return list(dict.fromkeys([GROUP, *(group for member in self.members.values() for group in member.groups)]))


def load_members(
    inventories: Sequence[Path], book: Path | None = None, group: str = GROUP, *, secrets: bool = True
) -> ConvertedInventory:
    """Read Ansible inventories, and return their etcd members with logins, settings and own variables.

    Args:
        inventories: as for `ansible -i`.
        book: a playbook whose variables also apply; its plays then determine the group.
        group: the group that contains the members.
        secrets: whether passwords are needed; if not, they may be unreadable, and no variable that may be secret
            is returned.

    Raises:
        InventoryError: with every problem in the files.
    """
    with tempfile.TemporaryDirectory(prefix="nornir-etcd-") as folder:  # only its owner can read it
        play = playbook.read_playbook(book, Path(folder)) if book else playbook.Play()
        group = play.group or group
        listing, unread = Ansible(inventories, play.options).list_inventory(f"{group}:{GROUP}")
        hosts = _hosts_of(listing, group)
        hosts_of_etcd = _hosts_of(listing, GROUP)
        if not hosts:
            fault = f"the group {group} has no hosts, but must list the members of etcd"
            remedy = "" if play.group else other_groups_remedy(inventories, group)
            raise InventoryError(f"{fault}; {remedy}" if remedy else fault)
        if hosts_of_etcd and set(hosts_of_etcd) != set(hosts):
            raise InventoryError(f"the groups {group} and {GROUP} have different hosts, but must have the same")
        templates: dict[str, Variables] = {host: listing["_meta"]["hostvars"].get(host, {}) for host in hosts}
        if differences := list(_conflicts(inventories, play.options, group, templates)):
            raise InventoryError(*differences)
        defaults = Path(folder, "defaults.json")
        defaults.write_text(json.dumps({"all": {"vars": ROLE_DEFAULTS}}), encoding="utf-8")
        without_secrets = () if secrets else ("-e", json.dumps(dict.fromkeys(sorted(SECRETS), _NOT_READ)))
        ansible = Ansible([defaults, *inventories], (*play.options, *without_secrets))
        values, faults = ansible.evaluate(hosts, _expressions(templates.values()))
        files = [Path(word[1:]) for word in play.options if word.startswith("@")]
        plain = None if secrets else plain_words([*inventories, *filter(None, [book]), *files])
    if not secrets:
        for host in hosts:  # Note which secrets a host sets, even if its variables have problems.
            values[host] |= {name: _NOT_READ if templates[host].get(name) else None for name in SECRETS}
    problems = [
        f"{host}: {name}: {'it cannot be read' if name in SENSITIVE else reason}"
        for (host, name), reason in faults.items()
        if not name.startswith(_SENSITIVE_PREFIX)  # The secret belongs to another host.
    ]
    inventory = ConvertedInventory()
    other_groups = listing.keys() - {"_meta", "all", "ungrouped", group, GROUP}
    for host in hosts:
        connection = _connection(host, values[host], templates[host], play.remote_user)
        problems += [f"{host}: {name}: {fault}" for name, fault in connection.faults]
        groups = [name for name in listing if name in other_groups and host in _hosts_of(listing, name)]
        inventory.members[host] = AnsibleMember(host, connection, [*groups, GROUP])
    if problems:
        raise InventoryError(*dict.fromkeys(problems))
    variables = {}
    left_out: dict[str, str] = {}
    for host, member in inventory.members.items():
        settings = _settings(member.connection, values[host], templates[host])
        addresses = {
            "ansible_host": member.connection.hostname,
            "ip": values[host].get("ip") or member.connection.hostname,
        }
        own = own_variables(templates[host], {**settings, "inventory_hostname": host, **addresses}, plain)
        variables[host] = settings | own.kept
        left_out |= own.left_out
    _distribute_variables(inventory, variables)
    inventory.notes = (*unread, *play.notes, *_notes(inventory, left_out))
    return inventory


def other_groups_remedy(inventories: Sequence[Path], group: str = GROUP) -> str:
    """Return the remedy for a group without hosts: a list of the other groups, and how to select a group.

    Groups with etcd in their name come first.
    """
    names = [name for name in Ansible(inventories).list_groups() if name != group]
    names.sort(key=lambda name: GROUP not in name.lower())
    listed = ", ".join(map(shown_name, names[:_MAX_LISTED_GROUPS])) + (
        ", ..." if len(names) > _MAX_LISTED_GROUPS else ""
    )
    groups_phrase = f"the inventory has the groups {listed}" if names else "the inventory has only the group all"
    return f"{groups_phrase}; name the one with the members in {argument('group')}"


def _hosts_of(listing: Variables, group: str) -> list[str]:
    """Return the hosts of a group and all its subgroups."""
    hosts: list[str] = []
    visited = set()
    waiting = [group]
    while waiting:
        name = waiting.pop()
        if name not in visited:
            visited.add(name)
            hosts += listing.get(name, {}).get("hosts", ())
            waiting += reversed(listing.get(name, {}).get("children", ()))
    return list(dict.fromkeys(hosts))


def _conflicts(
    inventories: Sequence[Path], options: Sequence[str], group: str, merged: Mapping[str, Variables]
) -> Iterator[str]:
    """Yield an error for each variable that two inventories set differently.

    Ansible merges the inventories, so one cluster would get the values of another cluster.
    """
    for path in inventories if len(inventories) > 1 else ():
        for host, variables in Ansible([path], options).list_inventory(group)[0]["_meta"]["hostvars"].items():
            for name in sorted((SETTING_NAMES | CONNECTION_VARIABLES) & variables.keys()):
                if repr(variables[name]) != repr(merged.get(host, {}).get(name)):
                    yield f"{host}: {name}: its value in {path} differs from another inventory's; correct one"


def _expressions(hosts: Iterable[Variables]) -> dict[str, str]:
    """Return the Jinja expressions that Ansible has to evaluate, by name.

    A variable keeps its name. An option of ansible.cfg has the prefix `=`, and a secret has `_SENSITIVE_PREFIX`.
    """
    names = {name for variables in hosts for name in variables} & (SETTING_NAMES | CONNECTION_VARIABLES | {"ip"})
    lookup = "lookup('ansible.builtin.config', '{}', plugin_type='connection', plugin_name='ssh')"
    arguments = [(variables.get(name), variables) for variables in hosts for name in ARGS]
    secrets = {secret for text, variables in arguments for secret in proxy_command.secret_templates(text, variables)}
    return {
        **{name: f"{name} | default(none)" for name in sorted(names)},
        **{f"={option}": lookup.format(option) for option in _CONFIG_OPTIONS},
        **{f"{_SENSITIVE_PREFIX}{secret}": f"({secret}) | default(none)" for secret in sorted(secrets)},
    }


def _connection(host: str, values: Variables, templates: Variables, remote_user: str) -> Connection:
    """Return the SSH settings of a host. Values that its variables do not set come from the play or ansible.cfg."""
    variables = {
        name: value
        for name, value in templates.items()
        if name.startswith("ansible_") and name not in CONNECTION_VARIABLES
    }
    variables["ansible_ssh_args"] = values.get("=ssh_args")
    variables |= {name: value for name, value in values.items() if name in CONNECTION_VARIABLES and value is not None}
    connection = read_connection(variables, sudo_variable(templates))
    secrets = [str(value) for name, value in values.items() if name.startswith(_SENSITIVE_PREFIX) and value]
    if any(secret in connection.proxy for secret in secrets):
        connection.proxy = ""
        connection.notes.append((ARGS[1], proxy_command.DROPPED_PROXY_NOTE))
    connection.hostname = connection.hostname or host
    connection.username = connection.username or remote_user or str(values.get("=remote_user") or "")
    if (key := values.get("=private_key_file")) and "key_file" not in connection.extras:
        connection.extras.update(use_keys=True, key_file=key)
    return connection


def _settings(connection: Connection, values: Variables, templates: Variables) -> dict[str, Any]:
    """Return a host's variables that are settings of this program. Text that still looks like Jinja is escaped."""
    settings = {
        name: _escape_jinja(value) for name, value in values.items() if name in SETTING_NAMES and name in templates
    }
    # In Kubespray, etcd listens on `ip`, and SSH connects to ansible_host (its docs/ansible/vars.md).
    if "etcd_address" not in settings and values.get("ip") not in {None, "", connection.hostname}:
        settings["etcd_address"] = values["ip"]
    if connection.sudo_password_env:
        settings.setdefault("etcd_sudo_password_env", connection.sudo_password_env)
    return settings


def _escape_jinja(value: Any) -> Any:
    if isinstance(value, str) and any(mark in value for mark in ("{{", "{%", "{#")):
        return f"{{% raw %}}{value}{{% endraw %}}"
    if isinstance(value, dict):
        return {key: _escape_jinja(content) for key, content in value.items()}
    return [_escape_jinja(element) for element in value] if isinstance(value, list) else value


def _distribute_variables(inventory: ConvertedInventory, settings: Mapping[str, Variables]) -> None:
    """Store each variable in a group whose hosts all share its value, preferably `etcd`, or else in each host."""
    members = inventory.members.values()
    hosts_of = {name: {member.name for member in members if name in member.groups} for name in inventory.group_names}
    for variable in dict.fromkeys(name for variables in settings.values() for name in variables):
        hosts = {host for host in settings if variable in settings[host]}
        for group, group_hosts in hosts_of.items():
            values = [settings[host][variable] for host in group_hosts & hosts]
            is_shared = group_hosts <= hosts and len({repr(value) for value in values}) == 1
            if is_shared and (len(group_hosts) > 1 or len(settings) == 1):
                inventory.groups.setdefault(group, {})[variable] = values[0]
                hosts -= group_hosts
        for host in hosts:
            inventory.members[host].data[variable] = settings[host][variable]


def _notes(inventory: ConvertedInventory, left_out: Mapping[str, str]) -> Iterator[str]:
    """Yield notes about the variables that were not converted.

    Hosts that are not members are never named: if Ansible mistakes a file of secrets for an inventory, the secrets
    become host names.
    """
    hosts_by_note: dict[str, list[str]] = {}
    for member in inventory.members.values():
        for name, reason in member.connection.notes:
            hosts_by_note.setdefault(f"{name}: {reason}", []).append(member.name)
    yield from (f"{', '.join(names)}: {note}" for note, names in hosts_by_note.items())
    for reason in sorted(set(left_out.values())):
        names = sorted(shown_name(name) for name in left_out if left_out[name] == reason)
        yield f"variables that {reason} ({len(names)}): {', '.join(names)}"
