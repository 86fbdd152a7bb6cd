"""The options for a host's SSH session, from the inventory (`connection_options.netmiko`) and from the ssh config.

OpenSSH itself reads the ssh config (`ssh -G`), so a session connects to the same address as `ssh HOST`.
"""

from __future__ import annotations

import difflib
import getpass
import inspect
import os
import pwd
import re
import shlex
import shutil
import socket
import subprocess
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any, NamedTuple, get_args

from netmiko.base_connection import BaseConnection
from nornir.core.inventory import ConnectionOptions, Defaults, Host

from nornir_etcd.exceptions import InventoryError
from nornir_etcd.ssh.known_hosts import USER_KNOWN_HOSTS, HostKeyCheck
from nornir_etcd.ssh.passwords import SENT_PASSWORDS, passwords_of
from nornir_etcd.util.quantities import parse_seconds

OPTIONS_NAME = "netmiko"
DEVICE_TYPES = ("linux", "linux_ssh")

_OPTION_TYPES: dict[str, set[type]] = {
    name: set(get_args(option.annotation) or [option.annotation])
    for name, option in inspect.signature(BaseConnection).parameters.items()
}
"""The types of netmiko's options."""
_DURATION_SUFFIXES = ("timeout", "timeout_override", "keepalive")
"""The name endings of those netmiko options that are given in seconds."""
_BOOLEAN_WORDS = {"true": True, "yes": True, "on": True, "false": False, "no": False, "off": False}
"""The words that are booleans in YAML 1.1. Nornir reads YAML 1.2, in which `yes` and `no` are strings."""


def merged_options(host: Host) -> ConnectionOptions:
    """Return the host's SSH options. The nearest value takes precedence: host, groups in Nornir's order, defaults.

    The extras are merged key by key, except for the passwords that the host would be sent (see `passwords_of`).

    Args:
        host: a host of the inventory.

    Returns:
        The options, with all layers combined.
    """
    options = {name: getattr(host, name) for name in ("hostname", "port", "username", "password", "platform")}
    extras: dict[str, Any] = {}
    levels: list[Host | Defaults] = [host, *host.extended_groups(), host.defaults]
    for level in reversed(levels):
        level_options = level.connection_options.get(OPTIONS_NAME, ConnectionOptions()).dict()
        extras |= level_options.pop("extras") or {}
        options |= {name: value for name, value in level_options.items() if value is not None}
    options["hostname"] = options["hostname"] or host.name
    extras = {name: value for name, value in extras.items() if name not in SENT_PASSWORDS} | passwords_of(host)
    return _convert_types(ConnectionOptions(**options, extras=extras))


def _convert_types(options: ConnectionOptions) -> ConnectionOptions:
    """Return the options with strings such as `"20"`, `5s` and `no` converted to the types that netmiko expects."""
    extras = {name: _convert_type(name, value) for name, value in (options.extras or {}).items()}
    fields: dict[str, Any] = options.dict() | {"port": _convert_type("port", options.port), "extras": extras}
    return ConnectionOptions(**fields)


def _convert_type(name: str, value: object) -> Any:
    types = _OPTION_TYPES.get(name, {str})
    if name == "session_log" and isinstance(value, str):
        return str(Path(value).expanduser())
    if not isinstance(value, str) or str in types or name == "ssh_strict":  # A string must not turn ssh_strict off.
        return value
    if bool in types:
        return _BOOLEAN_WORDS.get(value.lower(), value)
    return _parse_number(name, value) if types & {int, float} else value


def _parse_number(name: str, text: str) -> float | str:
    """Parse an option's value as a number or a duration. Return the text unchanged if it is neither."""
    if name.endswith(_DURATION_SUFFIXES) and (seconds := parse_seconds(text)) is not None:
        return float(seconds)
    with suppress(ValueError):
        return int(text)
    with suppress(ValueError):
        return float(text)
    return text


def resolve_options(
    host: str, options: ConnectionOptions, ssh_config: str | None
) -> tuple[Destination, dict[str, Any]]:
    """Return the session's destination, and netmiko's other arguments.

    Args:
        host: the host's name, for errors.
        options: the merged options.
        ssh_config: Nornir's ssh config file. `ssh_config_file` in the extras takes precedence.

    Raises:
        InventoryError: an option is invalid.
    """
    options = _convert_types(options)
    check_options(host, options)
    extras: dict[str, Any] = {
        "host": options.hostname,
        "port": options.port,
        "username": options.username,
        "password": options.password,
        "device_type": options.platform or DEVICE_TYPES[0],
        "ssh_config_file": ssh_config,
    } | (options.extras or {})
    destination = look_up_destination(*(extras.pop(name) for name in ("host", "port", "username", "ssh_config_file")))
    extras = {name: value for name, value in extras.items() if value is not None or type(None) in _OPTION_TYPES[name]}
    return destination, extras


def check_options(host: str, options: ConnectionOptions) -> None:
    """Reject invalid options.

    Args:
        host: the host's name, for errors.
        options: the merged options.

    Raises:
        InventoryError: with one line for each problem. Secret values are not shown.
    """
    if problems := [f"{host}: {problem}" for problem in option_problems(options)]:
        raise InventoryError(*problems)


def option_problems(options: ConnectionOptions) -> Iterator[str]:
    """Yield a message for each problem in a host's merged SSH options. Secret values are not shown."""
    extras = options.extras or {}
    path = f"connection_options.{OPTIONS_NAME}.extras"
    if not options.hostname:
        yield "no hostname"
    if options.platform not in {None, *DEVICE_TYPES}:
        yield f"platform is {options.platform!r}, only 'linux' is supported"
    if (device := extras.get("device_type")) not in {None, *DEVICE_TYPES}:
        yield f"{path}.device_type is {device!r}, only 'linux' is supported"
    for name in sorted(set(extras) - _OPTION_TYPES.keys()):
        similar = "".join(f"; did you mean {option}?" for option in difflib.get_close_matches(name, _OPTION_TYPES, n=1))
        yield f"{path}.{name} is not an option of netmiko{similar}"
    fields = {"username": options.username, "password": options.password, "port": options.port}
    values = fields | {f"{path}.{name}": value for name, value in extras.items()}
    for name, value in values.items():
        if problem := _type_problem(name.rpartition(".")[2], value):
            yield f"{name} {problem}"
    if extras.get("use_keys") and not extras.get("key_file"):
        yield f"{path}.use_keys is set without key_file"
    yield from _host_key_problems(extras, path)


def _host_key_problems(extras: dict[str, Any], path: str) -> Iterator[str]:
    if not isinstance(strict := extras.get("ssh_strict", True), bool):
        yield f"{path}.ssh_strict is {strict!r}, must be true or false"
    known_hosts = extras.get("alt_key_file")
    if extras.get("alt_host_keys") and not known_hosts:
        yield f"{path}.alt_host_keys is set without alt_key_file"
    if known_hosts and not Path(known_hosts).expanduser().is_file():
        remedy = "create it with `nornir-etcd hosts trust`, or correct the path"
        yield f"{path}.alt_key_file {known_hosts} does not exist; {remedy}"


def _type_problem(name: str, value: object) -> str:
    """Return a message if an option has the wrong type, otherwise "". Text options may be secret, and are not shown."""
    types = _OPTION_TYPES.get(name, set()) - {type(None)}
    if value is None or name == "ssh_strict":
        return ""
    if types == {str} and not isinstance(value, str | os.PathLike):
        return "is not text: put it in quotes"
    if types == {bool} and not isinstance(value, int):
        return f"is {value!r}, must be true or false"
    if types <= {int, float} and types and not isinstance(value, int | float):
        return f"is {value!r}, must be a number"
    return ""


def build_host_key_check(extras: dict[str, Any]) -> HostKeyCheck:
    """Return the check of host keys. It is strict unless `ssh_strict` is false.

    Args:
        extras: netmiko's arguments in the inventory. The file is `alt_key_file`, or the user's own known_hosts.
    """
    is_strict = extras.get("ssh_strict") is not False
    if path := extras.get("alt_key_file"):
        return HostKeyCheck(Path(path).expanduser(), is_strict=is_strict, adds_keys=True)
    reads_file = is_strict or extras.get("system_host_keys")
    return HostKeyCheck(USER_KNOWN_HOSTS.expanduser() if reads_file else None, is_strict=is_strict)


DEFAULT_SSH_CONFIG = str(Path("~/.ssh/config").expanduser())
"""The default of `ssh.config_file` in Nornir's configuration."""
SYSTEM_CONFIG = Path("/etc/ssh/ssh_config")
SSH_PORT = 22
_SSH_TIMEOUT_SECONDS = 30  # `ssh -G` can be slow: `Match exec` runs commands, and CanonicalizeHostname uses DNS.
_JUMP_HOST_PATTERN = r"(?:(?P<user>.+)@)?(?:\[(?P<address>.+)\]|(?P<name>[^:]+))(?::(?P<port>\d+))?"
"""The pattern of a jump host in the output of `ssh -G`."""


class Destination(NamedTuple):
    """Address, user, keys and proxy of an SSH session.

    Attributes:
        hostname: address or name.
        port: TCP port.
        user: empty for the local user.
        key_alias: the host's name in known_hosts; empty if this is its address and port.
        identity_files: the private keys in the configuration.
        proxy_command: the shell command that transports the session; empty for a TCP connection.
    """

    hostname: str
    port: int = SSH_PORT
    user: str = ""
    key_alias: str = ""
    identity_files: tuple[str, ...] = ()
    proxy_command: str = ""

    @property
    def key_name(self) -> str:
        """The host's name in known_hosts."""
        return self.key_alias or (self.hostname if self.port == SSH_PORT else f"[{self.hostname}]:{self.port}")


def look_up_destination(host: str, port: int | None, user: str | None, config: str | None) -> Destination:
    """Return the destination of `ssh -F CONFIG -p PORT -l USER HOST`.

    Args:
        host: address, name or alias.
        port: TCP port; None to use the configuration's.
        user: user name; None or empty to use the configuration's.
        config: the configuration file. With `~/.ssh/config`, /etc/ssh/ssh_config also applies, as with ssh, and the
            file need not exist. None or empty: no configuration is read.

    Raises:
        InventoryError: ssh is missing or rejects the configuration.
    """
    options = _config_options(config) if config else None
    if options is None:
        return Destination(host.lower(), int(port or 22), user or "")  # ssh uses lower case too, even in known_hosts.
    command = ["ssh", "-G", "-T", *options, "-o", "IdentityFile=none"]  # Otherwise, ssh lists its default keys.
    command += ["-p", str(port)] if port else []
    command += ["-l", user] if user else []
    try:
        return _read_destination(host, _run_ssh(command, host), options)
    except FileNotFoundError:
        problem = "the program ssh is needed to read this file, but is not installed; install OpenSSH's client"
    except subprocess.TimeoutExpired:
        problem = f"`ssh -G` did not finish within {_SSH_TIMEOUT_SECONDS} s; check the `Match exec` lines in this file"
    except ValueError as cause:
        problem = str(cause)
    raise InventoryError(f"{host}: {config}: {problem}")


def _run_ssh(command: Sequence[str], host: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run(  # noqa: S603 - ssh, without a shell
        [*command, "--", host],
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        timeout=_SSH_TIMEOUT_SECONDS,
        check=False,
    )


def _config_options(config: str) -> list[str] | None:
    """Return the command-line options that make ssh read this config file; None if there is nothing to read."""
    path = Path(config).expanduser()
    is_default = path == _default_config()
    files = [path, SYSTEM_CONFIG] if is_default and shutil.which("ssh") else [path]
    # If the user has configured a file that does not exist, ssh reports it.
    if any(file.exists() and file.stat().st_size for file in files) or not (
        path.exists() or str(path) == DEFAULT_SSH_CONFIG
    ):
        return [] if is_default else ["-F", str(path)]
    return None


def _default_config() -> Path | None:
    """Return the config file that ssh reads by default. ssh takes the home directory from passwd, not from $HOME."""
    try:
        return Path(pwd.getpwuid(os.getuid()).pw_dir, ".ssh", "config")
    except KeyError:  # In a container, the user may have no passwd entry. Then ssh does not work either.
        return None


def _read_destination(host: str, ssh: subprocess.CompletedProcess[str], options: list[str]) -> Destination:
    """Return the destination from the output of `ssh -G`. Tokens are expanded as in ssh."""
    if ssh.returncode:
        raise ValueError(f"ssh refuses it: {' '.join(ssh.stderr.split())}")
    lines = [line.partition(" ")[::2] for line in ssh.stdout.splitlines()]
    config = dict(lines)
    name = config["hostname"]
    port = config["port"]
    user = config["user"]
    alias = config.get("hostkeyalias", "")
    tokens = {"%": "%", "h": name, "k": alias or host, "n": host, "p": port, "r": user}
    jumps = config.get("proxyjump")
    proxy = config.get("proxycommand", "")
    proxy = _expand_tokens(jump_command(jumps, options) if jumps else proxy, tokens)
    files = [path for keyword, path in lines if keyword == "identityfile" and path != "none"]
    return Destination(name, int(port), user, alias, _identity_files(files, tokens) if files else (), proxy)


def jump_command(jumps: str, options: Sequence[str] = ()) -> str:
    """Return the ProxyCommand that ssh creates from ProxyJump (main() in its ssh.c)."""
    before, _, last = jumps.rpartition(",")
    jump = re.fullmatch(_JUMP_HOST_PATTERN, last)
    if jump is None:
        raise ValueError(f"ProxyJump: expected [USER@]HOST[:PORT], found {last!r}")
    words = ["ssh"]
    words += ["-l", jump["user"]] if jump["user"] else []
    words += ["-p", jump["port"]] if jump["port"] else []
    words += ["-J", before] if before else []
    words += [shlex.quote(option).replace("%", "%%") for option in options]
    return " ".join([*words, "-W", "'[%h]:%p'", jump["address"] or jump["name"]])


def _identity_files(paths: list[str], tokens: Mapping[str, str]) -> tuple[str, ...]:
    """Expand the paths of IdentityFile options. Like ssh, skip the files that do not exist."""
    name = socket.gethostname()
    tokens = dict(tokens, d=str(Path.home()), i=str(os.getuid()), l=name, L=name.partition(".")[0], u=getpass.getuser())
    files = [Path(os.path.expandvars(_expand_tokens(path, tokens))).expanduser() for path in paths]
    return tuple(str(file) for file in files if file.is_file())


def _expand_tokens(text: str, tokens: Mapping[str, str]) -> str:
    """Return a value with its tokens replaced (ssh_config(5), TOKENS)."""
    for token in re.findall("%.?", text):
        if token[1:] not in tokens:
            raise ValueError(f"expected one of the tokens %{' %'.join(tokens)}, found {token} in {text!r}")
    return re.sub("%(.)", lambda token: tokens[token[1]], text)
