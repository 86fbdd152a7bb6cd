"""Checks the private keys, known_hosts files and ssh configs on the controller before the first login."""

from codecs import BOM_UTF8
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from typing import Any

from nornir.core.configuration import Config
from nornir.core.inventory import Host

from nornir_etcd.exceptions import AuthenticationFailed, InventoryError
from nornir_etcd.ssh.known_hosts import USER_KNOWN_HOSTS, read_known_hosts
from nornir_etcd.ssh.login_key import load_login_key
from nornir_etcd.ssh.options import look_up_destination, merged_options
from nornir_etcd.ssh.passwords import LOGIN_PASSWORD, withheld_remedy
from nornir_etcd.util import textfile


def session_file_checks(host: Host, config: Config) -> Iterator[tuple[Any, ...]]:
    """Yield a check for each local file that a host's SSH session reads, as a tuple (function, *arguments).

    The function returns the file's problem, or an empty string. Hosts often share files, so the caller can skip
    duplicate checks.
    """
    options = merged_options(host)
    extras = {"password": options.password, "ssh_config_file": config.ssh.config_file} | (options.extras or {})
    if path := extras.get("key_file"):
        passphrase = str(extras.get("passphrase") or extras["password"] or "")
        yield _key_problem, str(path), passphrase, withheld_remedy(host, config, LOGIN_PASSWORD)
    yield _known_hosts_problem, str(extras.get("alt_key_file") or USER_KNOWN_HOSTS)
    if path := extras["ssh_config_file"]:
        yield _config_problem, str(path)


def _key_problem(name: str, passphrase: str, withheld: str) -> str:
    path = Path(name).expanduser()
    try:
        load_login_key(str(path), passphrase or None)
    except AuthenticationFailed as error:
        if withheld and path.is_file():  # Without a passphrase, the login's password opens the key.
            error.remedy = f"{withheld}; otherwise {error.remedy}"
        return str(error).replace(str(path), name)
    return ""


def _known_hosts_problem(name: str) -> str:
    path = Path(name).expanduser()
    try:
        read_known_hosts(path)  # A missing file is reported when the options are checked.
    except InventoryError as error:
        return str(error).replace(str(path), name)
    return ""


def _config_problem(path: str) -> str:
    """Return why ssh rejects a config file; empty if it is valid. ssh parses the whole file for any host name."""
    try:
        look_up_destination("localhost", None, None, path)
    except InventoryError as error:
        return _encoding_problem(path) or str(error).removeprefix("localhost: ")
    return ""


def _encoding_problem(path: str) -> str:
    """Return a message if ssh cannot read a config file because of its encoding. Its comments may have any."""
    with suppress(OSError):
        content = textfile.read_bytes(Path(path).expanduser())
        if content.startswith(BOM_UTF8) or b"\0" in content:
            found = "a byte-order mark or UTF-16"
            return f"{path}: expected text that ssh can read, found {found}; save the file as UTF-8 without BOM"
    return ""
