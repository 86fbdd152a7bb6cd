"""Creates a workspace for a user who only runs `verify`. The client's key is the only private key in it."""

import os
import re
from collections.abc import Iterator, Mapping
from pathlib import Path

from nornir.core import Nornir
from nornir.core.inventory import Defaults, Host

from nornir_etcd.engine.inventory import clusters_in
from nornir_etcd.exceptions import InventoryError
from nornir_etcd.pki import keys
from nornir_etcd.pki.store_content import CA_KEYS
from nornir_etcd.signers.store import store_of
from nornir_etcd.ssh.options import merged_options
from nornir_etcd.util import textfile

PARTS = (Path("schedule"), Path("templates"))
_NO_INVENTORY = (
    r"^\.|^(host_vars|group_vars|vars_plugins|credentials|artifacts)$"
    r"|(\.(pyc|pyo|swp|bak|rpm|md|txt|rst|orig|cfg|retry|creds|pem|key|crt)|~)$"
)
"""Files that Ansible ignores in a folder (INVENTORY_IGNORE_EXTS), and Kubespray's folder for passwords and keys."""
VARIABLES = ("group_vars", "host_vars")
"""Folders beside an Ansible inventory that belong to it."""
_SECRET_OPTION = r"(password|secret|passphrase|auth_secondary)$"  # noqa: S105 - names of options
"""The extras with a password, in the connection plugins for netmiko, NAPALM and scrapli."""
SESSION_FILES = ("alt_key_file", "ssh_config_file")


def read_verifier_files(config: Path, nr: Nornir) -> tuple[dict[Path, bytes], list[Path]]:
    """Return the workspace's files that `verify` needs, by relative path, and the paths of needed files outside it.

    Args:
        config: Nornir's configuration in the current workspace, which is the working directory.
        nr: Nornir, loaded from this configuration.

    Raises:
        InventoryError: lists every problem of the inventory, or the files with a private key or a password.
        PkiError: the controller's certificates cannot be read, or it has no client certificate yet.
    """
    sources = {config, *PARTS, *_inventory_paths(nr), *_ssh_paths(nr)}
    contents = {path: _read_file(path) for source in sources for path in _files(source)}
    # Binary data may be a key in DER or PKCS#12 format. Verify needs no binary files.
    if with_keys := [path for path, content in contents.items() if keys.contains_key(content) or b"\0" in content]:
        text = "contains a private key or binary data; keep that in a separate file"
        raise InventoryError(*(f"{path}: {text}" for path in with_keys))
    if with_passwords := _files_with_passwords(nr, {path for path in contents if _relative_path(path)}):
        remedy = "log in with a key, and pass a password for sudo in etcd_sudo_password_env"
        raise InventoryError(*(f"{path}: contains a password or a passphrase; {remedy}" for path in with_passwords))
    for cluster in clusters_in(nr.inventory)[0]:
        contents |= store_of(cluster).export_client_files()
    inside = {relative: content for path, content in contents.items() if (relative := _relative_path(path))}
    return inside, sorted(path for path in contents if not _relative_path(path))


def _files_with_passwords(nr: Nornir, copied: set[Path]) -> list[Path]:
    """Return the inventory's files that have the password of a login, of sudo or of a key in plain text.

    These would give the user of the copy root on the hosts, or on the inventory's other devices. A password counts even
    if no host inherits it. One from a vault or the environment is in no file.
    """
    inventory = nr.inventory
    levels: list[Host | Defaults] = [*inventory.hosts.values(), *inventory.groups.values(), inventory.defaults]
    logins = [options for level in levels for options in level.connection_options.values()]
    values: list[object] = [level.password for level in levels]
    values += [login.password for login in logins]
    values += [value for login in logins for value in _secret_values(login.extras)]
    # A file has quotes and backslashes in escaped form, so the longest part without them is searched.
    passwords = [max(re.split(r"""['"\\]""", str(value)), key=len).encode() for value in values if value]
    files = {path for source in _inventory_paths(nr) for path in _files(source)} & copied
    return sorted(path for path in files if any(map(_read_file(path).__contains__, passwords)))


def _secret_values(extras: object) -> Iterator[object]:
    """Yield the passwords in a connection's extras. NAPALM has them one level deeper, in `optional_args`."""
    for name, value in extras.items() if isinstance(extras, Mapping) else ():
        if isinstance(value, Mapping):
            yield from _secret_values(value)
        elif isinstance(value, str | int) and not isinstance(value, bool) and re.search(_SECRET_OPTION, str(name)):
            yield value


def _read_file(path: Path) -> bytes:
    with textfile.convert_read_errors(path):
        return textfile.read_bytes(path)


def write_verifier_workspace(directory: Path, files: Mapping[Path, bytes]) -> None:
    """Write the files, readable only by their owner. Existing files are replaced, because certificates expire.

    The folder may belong to the user who verifies, so that user's symlinks are not followed.

    Raises:
        InventoryError: the folder contains other private keys, or cannot be written.
    """
    folders = {path.parent for path in files if path.name == "client-key.pem"}
    keys = {path for folder in folders for name in ("*-key.pem", *CA_KEYS) for path in (directory / folder).rglob(name)}
    if other_keys := sorted(keys - {directory / path for path in files}):
        raise InventoryError(*(f"{path}: contains a private key that is not the client's" for path in other_keys))
    try:
        for path, content in files.items():
            textfile.make_folder((directory / path).parent)
            textfile.write(directory / path, content, 0o600)
    except OSError as error:
        raise InventoryError(f"{directory}: cannot write to this folder: {error.strerror}") from error


def _relative_path(path: Path) -> Path | None:
    """Return a path relative to the working directory; None if it is elsewhere."""
    here = Path.cwd()
    there = Path(os.path.normpath(path.expanduser().absolute()))
    return there.relative_to(here) if there.is_relative_to(here) else None


def _inventory_paths(nr: Nornir) -> Iterator[Path]:
    """Yield the files that the inventory's options name, and the folders of variables beside them."""
    for value in nr.config.inventory.options.values():
        for name in value if isinstance(value, list) else [value]:
            path = Path(str(name)).expanduser()
            if path.exists():
                yield from _sources(path)
                yield from ((path if path.is_dir() else path.parent) / folder for folder in VARIABLES)


def _sources(path: Path) -> Iterator[Path]:
    """Yield the files in a folder that Ansible reads as an inventory, without the secrets beside them."""
    if path.is_file():
        yield path
    else:
        for entry in path.iterdir():
            if not re.search(_NO_INVENTORY, entry.name):
                yield from _sources(entry)


def _ssh_paths(nr: Nornir) -> Iterator[Path]:
    """Yield the files that SSH sessions read, except for keys."""
    for host in nr.inventory.hosts.values():
        extras = merged_options(host).extras or {}
        yield from (Path(str(extras[name])).expanduser() for name in SESSION_FILES if extras.get(name))


def _files(path: Path) -> list[Path]:
    return [path] if path.is_file() else sorted(file for file in path.rglob("*") if file.is_file())
