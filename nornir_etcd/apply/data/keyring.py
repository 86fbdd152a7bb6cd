"""Finds the keys that encrypt and decrypt the key archive of a backup: the workspace's key and the SSH login keys."""

import os
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, NamedTuple

from nornir.core import Nornir
from nornir.core.configuration import Config
from nornir.core.inventory import Host

from nornir_etcd.backups import encryption
from nornir_etcd.backups.workspace_key import PRIVATE_KEY, PUBLIC_KEYS
from nornir_etcd.exceptions import BackupError, NornirEtcdError
from nornir_etcd.model.backup_manifest import BackupManifest
from nornir_etcd.model.cluster import Cluster
from nornir_etcd.ssh.login_key import load_login_key
from nornir_etcd.ssh.options import merged_options, resolve_options
from nornir_etcd.unknown import Maybe, Unknown
from nornir_etcd.util import textfile
from nornir_etcd.workspace import workspace_folder


@dataclass(frozen=True)
class KeyFile:
    """A file with a private key."""

    path: Path
    passphrase: str | None = field(default=None, repr=False)


class Recipients(NamedTuple):
    """Public keys, each with the name by which the operator knows it, and one line for each key that cannot be used."""

    keys: dict[str, str]
    problems: tuple[str, ...]


def find_recipients(nr: Nornir, cluster: Cluster) -> Recipients:
    """Return the public keys of the workspace and of the SSH logins. A damaged one does not stop a backup."""
    workspace = workspace_folder(nr.inventory.defaults.data)
    keys: dict[str, str] = {}
    problems: list[str] = []
    for name, read in ((PUBLIC_KEYS, read_recipients_file), (PRIVATE_KEY, _read_workspace_key)):
        try:
            listed = read(workspace / name) if os.path.lexists(workspace / name) else Recipients({}, ())
        except NornirEtcdError as error:
            problems.append(f"{cluster.name}: the backup's keys are not encrypted for {name}: {error}")
            continue
        keys |= listed.keys
        problems += (f"{cluster.name}: {problem}" for problem in listed.problems)
    for login in _login_keys(nr, cluster):
        with suppress(NornirEtcdError):  # The login reports a key that cannot be read, and age takes only some kinds.
            key = load_login_key(str(login.path), login.passphrase)
            recipient = encryption.checked_recipient(f"{key.get_name()} {key.get_base64()}", login.path)
            keys[recipient] = f"the login key {login.path}"
    return Recipients(keys, tuple(problems))


def _read_workspace_key(path: Path) -> Recipients:
    return Recipients(dict.fromkeys(encryption.public_keys_in(path), PRIVATE_KEY), ())


def find_identities(nr: Nornir, cluster: Cluster, manifest: BackupManifest) -> Maybe[list[Any]]:
    """Return the private keys that decrypt a backup's key archive; none if it has no such archive.

    The result is unknown if this machine has none of them. Its reason then includes the remedy.
    """
    if manifest.key_archive is None:
        return []
    identities = identities_for(nr, cluster, manifest.key_archive.recipients)
    remedy = f"copy the {PRIVATE_KEY} that saved it here, or set {encryption.IDENTITY_SETTING} to that key"
    return Unknown(f"{identities.reason}; {remedy}") if isinstance(identities, Unknown) else identities


def identities_for(nr: Nornir, cluster: Cluster, recipients: Sequence[str]) -> Maybe[list[Any]]:
    """Return this machine's private keys for some of these public keys; unknown if it has none."""
    errors = []
    for file in _key_files(nr, cluster):
        try:
            keys = encryption.read_private_keys(file.path, file.passphrase)
        except NornirEtcdError as error:
            errors.append(str(error))
            continue
        if matching := [keys[recipient] for recipient in recipients if recipient in keys]:
            return matching
    names = " or ".join(map(encryption.short_name, recipients))
    return Unknown("; ".join((f"this machine lacks the private key of {names}", *errors)))


def locked_text(identities: Unknown) -> str:
    """Return the remark on a backup whose key archive cannot be decrypted here."""
    return f"its CAs and keys cannot be decrypted: {identities.reason}"


def _key_files(nr: Nornir, cluster: Cluster) -> Iterator[KeyFile]:
    """Yield the files that may have the key, the cheapest to read first."""
    own = workspace_folder(nr.inventory.defaults.data) / PRIVATE_KEY
    if os.path.lexists(own):
        yield KeyFile(own)
    if identity := cluster.members[0].settings.etcd_backup_identity:
        yield KeyFile(Path(identity))
    # ssh follows links, which a dotfile manager or a Secret's volume creates.
    yield from (KeyFile(login.path.resolve(), login.passphrase) for login in _login_keys(nr, cluster))


def _login_keys(nr: Nornir, cluster: Cluster) -> Iterable[KeyFile]:
    hosts = (nr.inventory.hosts[member.name] for member in cluster.members if member.name in nr.inventory.hosts)
    return dict.fromkeys(filter(None, (_login_key(host, nr.config) for host in hosts)))


def _login_key(host: Host, config: Config) -> KeyFile | None:
    """Return the key that the inventory names for a host, or else the first in its SSH configuration.

    A key that is only in an agent does not count, because an agent cannot decrypt.
    """
    options = merged_options(host)
    extras = options.extras or {}
    path = extras.get("key_file")
    if not path:
        with suppress(NornirEtcdError):  # The login reports invalid options.
            destination, _ = resolve_options(host.name, options, config.ssh.config_file)
            path = next(iter(destination.identity_files), None)
    return KeyFile(Path(path).expanduser(), extras.get("passphrase") or options.password) if path else None


def read_recipients_file(path: Path) -> Recipients:
    """Return the public keys in a recipients file of age. A line that age cannot use is skipped.

    Raises:
        NornirEtcdError: the file cannot be read, or has no usable key.
    """
    keys = {}
    errors = []
    for number, line in enumerate(map(str.strip, textfile.read(path).splitlines()), 1):
        if not line or line.startswith("#"):
            continue
        try:
            key = encryption.checked_recipient(line, f"{path}, line {number}")
        except BackupError as error:
            errors.append(error)
        else:
            keys[key] = f"{encryption.recipient_name(line)} in {path.name}"
    if not keys:
        no_key = BackupError(str(path), expected="a public key", found="none", remedy="restore the file from Git")
        raise next(iter(errors), no_key)
    return Recipients(keys, tuple(f"a key is skipped: {error}" for error in errors))
