"""Converts Ansible's connection variables (`ansible_host`, `ansible_become_password` ...) to our SSH settings."""

import getopt
import re
import shlex
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from typing import Any

from nornir_etcd.ansible import proxy_command

# If several names set the same thing, Ansible uses the last one that is set; see `vars` of each option in
# https://docs.ansible.com/ansible/latest/collections/ansible/builtin/ssh_connection.html and sudo_become.html.
HOST = ("ansible_host", "ansible_ssh_host")
PORT = ("ansible_port", "ansible_ssh_port")
USER = ("ansible_user", "ansible_ssh_user")
PASSWORD = ("ansible_password", "ansible_ssh_pass", "ansible_ssh_password")
KEY_FILE = ("ansible_private_key_file", "ansible_ssh_private_key_file")
PASSPHRASE = ("ansible_private_key_passphrase", "ansible_ssh_private_key_passphrase")
SUDO_PASSWORD = ("ansible_become_password", "ansible_become_pass", "ansible_sudo_pass")
SUDO_USER = ("ansible_become_user", "ansible_sudo_user")
ARGS = ("ansible_ssh_args", "ansible_ssh_common_args", "ansible_ssh_extra_args")
_VARIABLES_WITHOUT_ALIAS = ("ansible_become", "ansible_become_method", "ansible_connection")
CONNECTION_VARIABLES = frozenset(
    (
        *HOST,
        *PORT,
        *USER,
        *PASSWORD,
        *KEY_FILE,
        *PASSPHRASE,
        *SUDO_PASSWORD,
        *SUDO_USER,
        *ARGS,
        *_VARIABLES_WITHOUT_ALIAS,
    )
)
"""All variables that this module reads."""
SECRETS = frozenset((*PASSWORD, *PASSPHRASE, *SUDO_PASSWORD, "ansible_private_key", "ansible_ssh_private_key"))
"""Variables whose value is never shown or written."""
SENSITIVE = SECRETS | frozenset(ARGS)
"""Variables whose value may contain a secret."""
_SSH_PLUGINS = ("ssh", "smart", "paramiko", "paramiko_ssh", "ansible.builtin.ssh", "ansible.netcommon.libssh")
_SSH_OPTIONS = "46AaCfGgKkMNnqsTtVvXxYyB:b:c:D:E:e:F:I:i:J:L:l:m:O:o:P:p:Q:R:S:W:w:"
"""The options of ssh(1) in getopt's syntax: a colon follows each option that takes an argument."""
_IGNORED_OPTIONS = (
    "control(master|path|persist)|serveralive(interval|countmax)|tcpkeepalive|connecttimeout"
    "|batchmode|compression|forwardagent|loglevel|preferredauthentications"
)
"""The ssh options that are dropped without a note: this program keeps one session for a whole run, and monitors it."""
_HOST_KEY_OPTIONS = "stricthostkeychecking|userknownhostsfile|globalknownhostsfile|checkhostip"
_HOST_KEY_CHECKING = ("ansible_host_key_checking", "ansible_ssh_host_key_checking")
_HOST_KEY_NOTE = "host keys are checked here, see `nornir-etcd hosts trust`"
_ANSIBLE_ONLY = r"ansible_(python|shell_|ssh_(pipelining|retries|control_|sftp_|scp_|transfer)|pipelining|facts)"
"""Variables that only Ansible needs, for example because it runs Python on the hosts."""
_MAX_PORT = 65535
_ENV_LOOKUP = r"""\{\{\s*lookup\(\s*(['"])(?:ansible\.builtin\.)?env\1\s*,\s*(['"])([A-Za-z_]\w*)\2\s*\)\s*\}\}"""


@dataclass
class Connection:
    """The SSH settings of one host, converted from Ansible's variables.

    Attributes:
        extras: netmiko's arguments.
        proxy: the command that connects to the host, as in ssh's ProxyCommand; empty if there is none.
        sudo_password_env: the environment variable with the sudo password; empty if there is none.
        faults: variables that make the host unusable, each with the reason.
        notes: variables that are not converted, each with the reason.
    """

    hostname: str = ""
    port: int | None = None
    username: str = ""
    password: str | None = field(default=None, repr=False)
    extras: dict[str, Any] = field(default_factory=dict, repr=False)
    proxy: str = ""
    sudo_password_env: str = ""
    faults: list[tuple[str, str]] = field(default_factory=list)
    notes: list[tuple[str, str]] = field(default_factory=list)


def environment_variable(value: object) -> str:
    """Return the environment variable that a Jinja lookup reads; empty if the value is something else."""
    lookup = re.fullmatch(_ENV_LOOKUP, value.strip()) if isinstance(value, str) else None
    return lookup[3] if lookup else ""


def sudo_variable(templates: Mapping[str, Any]) -> str:
    """Return the environment variable from which a host's variables look up the sudo password; empty if none do."""
    return next(filter(None, (environment_variable(templates.get(name)) for name in SUDO_PASSWORD)), "")


def read_connection(values: Mapping[str, Any], sudo_password_env: str = "") -> Connection:
    """Return the SSH settings of a host, given its Ansible variables.

    Args:
        values: the host's rendered `CONNECTION_VARIABLES`, and its other variables that begin with `ansible_`.
        sudo_password_env: the environment variable with the host's sudo password; empty if there is none.
    """
    connection = Connection(sudo_password_env=sudo_password_env)
    _read_address(connection, values)
    _read_login(connection, values)
    for name in ARGS:
        _read_arguments(connection, name, values.get(name) or "")
    connection.notes += _unconverted_variables(values)
    if not {"key_file", "passphrase"} & connection.extras.keys() and connection.password is None:
        connection.extras["allow_agent"] = True
    if "\n" in connection.proxy:
        connection.faults.append((ARGS[1], "expected a ProxyCommand on one line, found several"))
    return connection


def _last_set_variable(values: Mapping[str, Any], *names: str) -> tuple[str, Any]:
    """Return the name and value of the last variable that is set; an empty name if none is."""
    return next(((name, values[name]) for name in reversed(names) if values.get(name) not in (None, "")), ("", None))


def _read_address(connection: Connection, values: Mapping[str, Any]) -> None:
    name, plugin = _last_set_variable(values, "ansible_connection")
    if name and plugin not in _SSH_PLUGINS:
        connection.faults.append((name, f"expected ssh, the only supported connection, found {plugin!r}"))
    name, host = _last_set_variable(values, *HOST)
    if name and (not isinstance(host, str) or not host.isprintable() or " " in host):
        connection.faults.append((name, f"expected an address or a name, found {host!r}"))
    elif name:
        connection.hostname = host
    name, port = _last_set_variable(values, *PORT)
    if name and not (re.fullmatch("[0-9]{1,5}", str(port)) and 0 < int(port) <= _MAX_PORT):
        connection.faults.append((name, f"expected a port from 1 to {_MAX_PORT}, found {port!r}"))
    elif name:
        connection.port = int(port)


def _read_login(connection: Connection, values: Mapping[str, Any]) -> None:
    def text_of(names: tuple[str, ...]) -> str | None:
        name, value = _last_set_variable(values, *names)
        if name and isinstance(value, bool | list | dict):
            connection.faults.append((name, "expected text, found something else; put it in quotes"))
            return None
        return str(value) if name else None  # Ansible also converts numbers to text

    connection.username = text_of(USER) or ""
    connection.password = text_of(PASSWORD)
    if key_file := text_of(KEY_FILE):
        connection.extras |= {"use_keys": True, "key_file": key_file}
    if passphrase := text_of(PASSPHRASE):
        connection.extras["passphrase"] = passphrase
    if not connection.sudo_password_env and (password := text_of(SUDO_PASSWORD)):
        connection.extras["secret"] = password


def _read_arguments(connection: Connection, name: str, text: object) -> None:
    """Apply a variable with ssh arguments, such as `ansible_ssh_common_args`, to the connection.

    Errors never show the arguments: if quotes are missing, any part of them may be a password.
    """
    if not isinstance(text, str):
        connection.faults.append((name, "expected arguments for ssh as text, found something else"))
        return
    try:
        options, words = getopt.getopt(shlex.split(text), _SSH_OPTIONS)
        for letter, value in options:
            connection.notes += [(name, note) for note in _read_option(connection, letter, value)]
    except (ValueError, getopt.GetoptError) as error:
        connection.faults.append((name, f"invalid arguments for ssh: {error}"))
        return
    if words:
        connection.faults.append((name, "expected only options of ssh, found another word; check the quotes"))


def _read_option(connection: Connection, letter: str, value: str) -> Iterable[str]:
    """Apply one ssh option to the connection, and return notes about anything that is not converted.

    If an option is repeated, its first value applies, as with ssh.
    """
    name = ""
    if letter == "-o":
        name, value = (part.strip() for part in re.split(r"\s*=\s*|\s+", value.strip() + " ", maxsplit=1))
    match {"-J": "proxyjump", "-i": "identityfile", "-l": "user", "-p": "port"}.get(letter, name.lower()):
        case "proxyjump" | "proxycommand" if connection.proxy or value == "none":
            pass
        case "proxyjump":
            connection.proxy = proxy_command.from_proxy_jump(value)
        case "proxycommand":
            connection.proxy, notes = proxy_command.without_password(value)
            return notes
        case "identityfile":
            connection.extras = {"use_keys": True, "key_file": value} | connection.extras
        case "user":
            connection.username = connection.username or value
        case "port" if value.isdecimal():
            connection.port = connection.port or int(value)
        case option if re.fullmatch(_HOST_KEY_OPTIONS, option):
            return [f"{name}: {_HOST_KEY_NOTE}"]
        case option if not re.fullmatch(_IGNORED_OPTIONS, option) and letter not in {"-C", "-q"}:
            return [f"{letter} {name}".rstrip()]
    return ()


def _unconverted_variables(values: Mapping[str, Any]) -> Iterator[tuple[str, str]]:
    """Yield the variables that have no effect here, each with the reason."""
    name, become = _last_set_variable(values, "ansible_become")
    if name and str(become).lower() in {"false", "no", "0", "off"}:
        yield name, "it is ignored: users other than root always use sudo here"
    name, method = _last_set_variable(values, "ansible_become_method")
    if name and method not in {"sudo", "ansible.builtin.sudo"}:
        yield name, f"found {method!r}; only sudo is supported"
    name, user = _last_set_variable(values, *SUDO_USER)
    if name and user != "root":
        yield name, f"found {user!r}; only root is supported"
    for name, value in values.items():
        if name in {"ansible_private_key", "ansible_ssh_private_key"}:
            yield name, "it is not used: set ansible_private_key_file instead"
        elif name in _HOST_KEY_CHECKING and str(value).lower() == "false":
            yield name, _HOST_KEY_NOTE
        elif name.startswith("ansible_") and name not in CONNECTION_VARIABLES and not re.match(_ANSIBLE_ONLY, name):
            yield name, "it is not used here"
