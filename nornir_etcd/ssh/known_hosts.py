"""Checks SSH host keys against known_hosts, and adds keys to it (sshd(8), SSH_KNOWN_HOSTS FILE FORMAT).

`ssh-keygen -F` finds a host's lines, so they are those that ssh uses. paramiko's own reader rejects a whole file if one
line is invalid, and supports neither patterns nor markers.
"""

import base64
import codecs
import hashlib
import os
import re
import subprocess
import threading
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from functools import lru_cache
from pathlib import Path
from typing import ClassVar, Literal

import paramiko

from nornir_etcd.exceptions import HostKeyChanged, HostKeyUnknown, InventoryError, one_line
from nornir_etcd.pki import keys as private_keys
from nornir_etcd.util import textfile

USER_KNOWN_HOSTS = Path("~/.ssh/known_hosts")
"""The user's own known_hosts file, which ssh reads by default."""
FILE_MODE = 0o644
MAX_BYTES = 128 * textfile.MIB
"""Maximum size of a known_hosts file, which may list a whole company. A host with three keys takes about 1 kB."""
REVOKED = "@revoked"
AUTHORITY = "@cert-authority"
_FOUND_LINE = rb"(?m)^# Host .*? found: line ([0-9]+)"
_SEARCH_TIMEOUT_SECONDS = 60
_ADD_LOCK = threading.Lock()


@dataclass(frozen=True)
class HostKey:
    """A host's public key.

    Args:
        name: the host's name in known_hosts: its address, `[address]:port` if the port is not 22, or its HostKeyAlias.
        kind: type of the key, such as `ssh-ed25519`.
        blob: the key in base64.
    """

    name: str
    kind: str
    blob: str

    @property
    def fingerprint(self) -> str:
        """The fingerprint in the format of ssh-keygen -l."""
        digest = hashlib.sha256(base64.b64decode(self.blob)).digest()
        return f"SHA256:{base64.b64encode(digest).decode().rstrip('=')}"

    @property
    def label(self) -> str:
        """The key's type and fingerprint, for messages."""
        return f"{self.kind} {self.fingerprint}"

    @property
    def line(self) -> str:
        """The line for known_hosts."""
        return f"{self.name} {self.kind} {self.blob}\n"


@dataclass(frozen=True)
class KnownHost(HostKey):
    """A line in known_hosts with a key; `name` has all names in the line, including hashed ones.

    Args:
        number: line number, starting from 1.
        marker: `@revoked` for a key that must never be accepted, `@cert-authority` for the key of an authority that
            signs host keys, otherwise empty.
    """

    number: int
    marker: str = ""


class KnownHosts:
    """The content of a known_hosts file. Each host is searched once, however many sessions it has."""

    def __init__(self, content: bytes) -> None:
        self._content = content
        self._lines = content.split(b"\n")
        self._entries: dict[str, tuple[KnownHost, ...]] = {}

    def entries(self, name: str) -> tuple[KnownHost, ...]:
        """Return a host's entries in their order. Like ssh, ignore damaged lines.

        Raises:
            InventoryError: ssh-keygen is missing, or fails.
        """
        if name not in self._entries:
            # With -l, ssh-keygen parses each key for its fingerprint, and skips the invalid ones.
            self._entries[name] = tuple(map(self._entry, self._search(name, "-l")))
        return self._entries[name]

    def damaged_lines(self, name: str) -> list[int]:
        """Return the numbers of the lines that name a host but have no valid key, and of those that are no text."""
        valid = {entry.number for entry in self.entries(name)}
        binary = {number for number, line in enumerate(self._lines, 1) if b"\0" in line}  # as after `>>` in PowerShell
        return sorted({*self._search(name), *binary} - valid)

    def _entry(self, number: int) -> KnownHost:
        fields = [field.decode(errors="replace") for field in self._lines[number - 1].split()]
        marker = fields.pop(0) if fields[0] in {REVOKED, AUTHORITY} else ""
        names, kind, blob = fields[:3]
        return KnownHost(names, kind, blob, number, marker)

    def _search(self, name: str, *options: str) -> list[int]:
        """Return the numbers of a host's lines. ssh-keygen gets the content, because the file may have changed."""
        if not self._content:
            return []
        problem = f"{name} cannot be looked up in known_hosts"
        try:
            search = subprocess.run(  # noqa: S603 - ssh-keygen, without a shell
                ["ssh-keygen", *options, "-F", name, "-f", "/dev/stdin"],  # noqa: S607 - the user's own
                input=self._content,
                capture_output=True,
                timeout=_SEARCH_TIMEOUT_SECONDS,
                start_new_session=True,  # After Ctrl-C, a run still needs sessions to finish its step.
                check=False,
            )
        except FileNotFoundError:
            raise InventoryError(f"{problem}: the program ssh-keygen is missing; install OpenSSH's client") from None
        except (OSError, subprocess.TimeoutExpired) as error:
            raise InventoryError(f"{problem}: {one_line(error)}") from None
        if search.returncode not in {0, 1}:  # 1 means that the host has no line.
            reason = " ".join(search.stderr.decode(errors="replace").split())
            raise InventoryError(f"{problem}: ssh-keygen failed with exit code {search.returncode}: {reason}")
        return [int(number) for number in re.findall(_FOUND_LINE, search.stdout)]


_known_hosts_of = lru_cache(maxsize=4)(KnownHosts)  # All sessions of a run read the same file.

KeyStatus = Literal["new", "known"]


def compare_host_keys(
    host: str, offered: Sequence[HostKey], known_hosts: KnownHosts, path: Path
) -> dict[HostKey, KeyStatus]:
    """Return whether each key that a host offers is already known.

    Keys are new if no key of the host is known yet, or if the host still offers a known one as well. Otherwise, an
    unknown key means that this is not the trusted host.

    Args:
        host: the host's name in the inventory.
        offered: all its keys, at least one.
        known_hosts: the content of the known_hosts file.
        path: path of that file.

    Raises:
        HostKeyChanged: a key differs from the known one, or is revoked.
    """
    name = offered[0].name
    host_entries = known_hosts.entries(name)
    trusted = [entry for entry in host_entries if not entry.marker]
    revoked = {entry.blob: entry for entry in host_entries if entry.marker == REVOKED}
    trusted_blobs = {entry.blob for entry in trusted}
    has_trusted_key = any(key.blob in trusted_blobs for key in offered)
    for key in offered:
        if entry := revoked.get(key.blob):
            raise HostKeyChanged(
                f"the host key is revoked in line {entry.number} of {path}",
                host=host,
                found=key.label,
                remedy="do not connect before you know why; then create new keys on the host, and trust those",
            )
        previous = [entry for entry in trusted if entry.kind == key.kind] or ([] if has_trusted_key else trusted)
        if previous and key.blob not in trusted_blobs:
            raise HostKeyChanged(
                "the host key has changed",
                host=host,
                expected=previous[0].label,
                found=key.label,
                remedy="find out why (reinstalled host, wrong address, or interception); if it is expected, remove "
                f"line {previous[0].number} of {path} (`ssh-keygen -R '{name}' -f {path}`) and trust the host again",
            )
    return {key: "known" if key.blob in trusted_blobs else "new" for key in offered}


@dataclass(frozen=True)
class HostKeyCheck(paramiko.MissingHostKeyPolicy):
    """Decides whether a session accepts a host key. paramiko is given no known keys, so it asks about every key.

    Args:
        path: the known_hosts file; None to accept every key.
        is_strict: refuse unknown keys. Otherwise, they are accepted.
        adds_keys: add the unknown keys that are accepted to the file.
    """

    path: Path | None
    is_strict: bool = True
    adds_keys: bool = False
    is_probe: ClassVar[bool] = False
    """Whether this policy only collects the host key, and ends the session before the login."""

    def known_key_types(self, name: str) -> set[str]:
        """Return the types of the keys that are known for a host. Like ssh, a session asks for them first."""
        entries = read_known_hosts(self.path).entries(name) if self.path else ()
        return {entry.kind for entry in entries if not entry.marker}

    def missing_host_key(self, client: paramiko.SSHClient, hostname: str, key: paramiko.PKey) -> None:  # noqa: ARG002 - paramiko's interface
        """Check the key that a host offers.

        Raises:
            HostKeyChanged: it differs from the known one, or is revoked.
            HostKeyUnknown: it is not in known_hosts; with its type and fingerprint.
        """
        if self.path is None:
            return
        known_hosts = read_known_hosts(self.path)
        offered = HostKey(hostname, key.get_name(), key.get_base64())
        if compare_host_keys("", [offered], known_hosts, self.path)[offered] == "known":
            return
        host, *_ = hostname.removeprefix("[").split("]:")  # like ssh, also accept the host's key on port 22
        if any(entry.blob == offered.blob and not entry.marker for entry in known_hosts.entries(host)):
            return
        if not self.is_strict:
            if self.adds_keys:
                add_host_keys(self.path, [offered])
            return
        description = offered.label
        entries = known_hosts.entries(hostname)
        if authority := next((entry for entry in entries if entry.marker == AUTHORITY), None):
            description += f"; line {authority.number} trusts a certificate authority for it, which only ssh can check"
        elif damaged := known_hosts.damaged_lines(hostname):
            description += f"; line {damaged[0]} of the file is damaged and not used"
        raise HostKeyUnknown(
            "unknown host key",
            found=f"{self.path} has no key of {hostname}, which offers {description}",
            remedy="compare it with `ssh-keygen -lf` on the host, then add it with `nornir-etcd hosts trust`",
        )


def read_known_hosts(path: Path) -> KnownHosts:
    """Read a known_hosts file, which need not exist. As for ssh, its comments may have any encoding.

    Raises:
        InventoryError: it cannot be read.
    """
    content, _ = _read_with_stat(path)
    return _known_hosts_of(content.removeprefix(codecs.BOM_UTF8))


def add_host_keys(path: Path, keys: Iterable[HostKey]) -> None:
    """Add keys to a known_hosts file and replace it atomically. Its existing content, mode and owner stay the same.

    Raises:
        InventoryError: it cannot be read or written.
    """
    lines = "".join(dict.fromkeys(key.line for key in keys)).encode()
    with _ADD_LOCK:
        content, file_stat = _read_with_stat(path)
        if private_keys.contains_key(content):
            raise InventoryError(f"{path}: expected a known_hosts file, found a private key; correct alt_key_file")
        content += b"\n" if content and not content.endswith(b"\n") else b""
        # Root may add keys to another user's file. That user must still be able to read it.
        owner = (file_stat.st_uid, file_stat.st_gid) if file_stat and file_stat.st_uid != os.geteuid() else None
        try:
            textfile.write(path, content + lines, file_stat.st_mode & 0o777 if file_stat else FILE_MODE, owner)
        except OSError as cause:
            raise InventoryError(f"{path}: cannot be written: {cause.strerror}") from cause


def _read_with_stat(path: Path) -> tuple[bytes, os.stat_result | None]:
    """Return a file's content and stat result. Both are from the same file, even if it is replaced meanwhile."""
    try:
        descriptor = textfile.open_safely(path, os.O_RDONLY | os.O_NONBLOCK)
        try:
            content = textfile.read_descriptor(descriptor, MAX_BYTES)
            file_stat = os.fstat(descriptor)
        finally:
            os.close(descriptor)
    except FileNotFoundError:
        return b"", None
    except OSError as cause:
        raise InventoryError(f"{path}: this known_hosts file cannot be read: {cause.strerror}") from cause
    if b"\0" in content.partition(b"\n")[0]:  # `ssh-keyscan > known_hosts` in PowerShell writes UTF-16.
        raise textfile.encoding_error(path, 1)
    return content, file_stat
