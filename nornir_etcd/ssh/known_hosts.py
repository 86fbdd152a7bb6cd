"""Checks SSH host keys against known_hosts, and adds keys to it (sshd(8), SSH_KNOWN_HOSTS FILE FORMAT).

paramiko's own reader rejects a whole file if one line is invalid, and supports neither patterns nor markers.
"""

import base64
import codecs
import hashlib
import os
import threading
from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from fnmatch import fnmatchcase
from functools import lru_cache
from pathlib import Path
from typing import ClassVar, Literal

import paramiko

from nornir_etcd.exceptions import HostKeyChanged, HostKeyUnknown, InventoryError
from nornir_etcd.pki import keys as private_keys
from nornir_etcd.util import textfile

USER_KNOWN_HOSTS = Path("~/.ssh/known_hosts")
"""The user's own known_hosts file, which ssh reads by default."""
FILE_MODE = 0o644
MAX_BYTES = 128 * textfile.MIB
"""Maximum size of a known_hosts file, which may list a whole company. A host with three keys takes about 1 kB."""
REVOKED = "@revoked"
AUTHORITY = "@cert-authority"
_ANY_NAME = "*"
"""The key under which `_entries_by_name` lists the entries that have patterns or hashed names."""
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

    def matches_host(self, name: str) -> bool:
        """Return whether this entry applies to a host. As in ssh, `!PATTERN` excludes the hosts that match it."""
        if self.name.startswith("|"):
            return _is_hash_of(self.name, name)
        matches = [pattern for pattern in self.name.lower().split(",") if _matches(name.lower(), pattern.lstrip("!"))]
        return bool(matches) and not any(pattern.startswith("!") for pattern in matches)


def _matches(name: str, pattern: str) -> bool:
    """Return whether a name matches a pattern with `*` and `?`. Brackets belong to the name: `[192.0.2.1]:2222`."""
    if set("*?").isdisjoint(pattern):
        return name == pattern
    return fnmatchcase(name, pattern.replace("[", "[[]"))


def _is_hash_of(hashed: str, name: str) -> bool:
    """Return whether a hashed name, |1|salt|HMAC-SHA1, belongs to a host."""
    try:
        return paramiko.HostKeys.hash_host(name, hashed) == hashed
    except (ValueError, AssertionError):  # The salt is invalid.
        return False


def parse_known_hosts(text: str) -> tuple[KnownHost, ...]:
    """Return the entries of a known_hosts file. Like ssh, ignore damaged lines."""
    return tuple(entry for _, entry in _parse_lines(text) if entry)


def entries_for_host(text: str, name: str) -> list[KnownHost]:
    """Return a host's entries in a known_hosts file, in their order."""
    by_name = _entries_by_name(text)
    candidates = {*by_name.get(name.lower(), ()), *by_name.get(_ANY_NAME, ())}
    return sorted((entry for entry in candidates if entry.matches_host(name)), key=lambda entry: entry.number)


@lru_cache(maxsize=4)  # All sessions of a run read the same file.
def _entries_by_name(text: str) -> Mapping[str, Sequence[KnownHost]]:
    """Index the entries of a known_hosts file by host name, so that a session need not search every line."""
    by_name = defaultdict(list)
    for entry in parse_known_hosts(text):
        is_plain = set("*?|").isdisjoint(entry.name)
        for name in entry.name.lower().split(",") if is_plain else [_ANY_NAME]:
            by_name[name].append(entry)
    return dict(by_name)


def damaged_lines(text: str) -> list[int]:
    """Return the numbers of the invalid lines in a known_hosts file. ssh cannot read them either."""
    return [number for number, entry in _parse_lines(text) if entry is None]


def _parse_lines(text: str) -> Iterator[tuple[int, KnownHost | None]]:
    """Yield the number and the entry of each line that should have a key. The entry of a damaged line is None."""
    for number, line in enumerate(text.split("\n"), 1):
        fields = line.split()
        if not fields or fields[0].startswith("#"):
            continue
        marker = fields.pop(0) if fields[0] in {REVOKED, AUTHORITY} else ""
        names, kind, blob, *_ = *fields, "", "", ""
        if _is_key(kind, blob) and all(names.split(",")) and not names.startswith("@"):
            yield number, KnownHost(names, kind, blob, number, marker)
        elif not kind.isdigit():  # A number here means a key of SSH 1, which ssh ignores.
            yield number, None


def _is_key(kind: str, blob: str) -> bool:
    """Return whether a base64 key is complete: its type and values, each with a length prefix (RFC 4253, 6.6)."""
    try:
        content = base64.b64decode(blob, validate=True)
    except ValueError:
        return False
    fields = list(iter(paramiko.Message(content).get_binary, b""))  # paramiko pads a truncated field with zeros.
    return len(fields) > 1 and fields[0] == kind.encode() and sum(4 + len(field) for field in fields) == len(content)


KeyStatus = Literal["new", "known"]


def compare_host_keys(
    host: str, offered: Sequence[HostKey], entries: Sequence[KnownHost], path: Path
) -> dict[HostKey, KeyStatus]:
    """Return whether each key that a host offers is already known.

    Keys are new if no key of the host is known yet, or if the host still offers a known one as well. Otherwise, an
    unknown key means that this is not the trusted host.

    Args:
        host: the host's name in the inventory.
        offered: all its keys, at least one.
        entries: the entries in the known_hosts file.
        path: path of that file.

    Raises:
        HostKeyChanged: a key differs from the known one, or is revoked.
    """
    name = offered[0].name
    host_entries = [entry for entry in entries if entry.matches_host(name)]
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
        entries = entries_for_host(read_known_hosts(self.path), name) if self.path else ()
        return {entry.kind for entry in entries if not entry.marker}

    def missing_host_key(self, client: paramiko.SSHClient, hostname: str, key: paramiko.PKey) -> None:  # noqa: ARG002 - paramiko's interface
        """Check the key that a host offers.

        Raises:
            HostKeyChanged: it differs from the known one, or is revoked.
            HostKeyUnknown: it is not in known_hosts; with its type and fingerprint.
        """
        if self.path is None:
            return
        text = read_known_hosts(self.path)
        offered = HostKey(hostname, key.get_name(), key.get_base64())
        entries = entries_for_host(text, hostname)
        if compare_host_keys("", [offered], entries, self.path)[offered] == "known":
            return
        host, *_ = hostname.removeprefix("[").split("]:")  # like ssh, also accept the host's key on port 22
        if any(entry.blob == offered.blob and not entry.marker for entry in entries_for_host(text, host)):
            return
        if not self.is_strict:
            if self.adds_keys:
                add_host_keys(self.path, [offered])
            return
        description = offered.label
        if authority := next((entry for entry in entries if entry.marker == AUTHORITY), None):
            description += f"; line {authority.number} trusts a certificate authority for it, which only ssh can check"
        elif damaged := damaged_lines(text):
            description += f"; line {damaged[0]} of the file is damaged and not used"
        raise HostKeyUnknown(
            "unknown host key",
            found=f"{self.path} has no key of {hostname}, which offers {description}",
            remedy="compare it with `ssh-keygen -lf` on the host, then add it with `nornir-etcd hosts trust`",
        )


def read_known_hosts(path: Path) -> str:
    """Return the text of a known_hosts file; empty if it does not exist. Comments may have any encoding.

    Raises:
        InventoryError: it cannot be read.
    """
    return _to_utf8(_read_with_stat(path)[0], path).removeprefix(codecs.BOM_UTF8).decode("latin-1")


def _to_utf8(content: bytes, path: Path) -> bytes:
    """Convert a file's content to UTF-8 if necessary. `ssh-keyscan > known_hosts` in PowerShell writes UTF-16."""
    is_wide = textfile.byte_order_mark(content) not in {b"", codecs.BOM_UTF8}
    return textfile.decode_text(content, path).encode() if is_wide else content


def add_host_keys(path: Path, keys: Iterable[HostKey]) -> None:
    """Add keys to a known_hosts file and replace it atomically. Its existing content, mode and owner stay the same.

    Raises:
        InventoryError: it cannot be read or written.
    """
    lines = "".join(dict.fromkeys(key.line for key in keys)).encode()
    with _ADD_LOCK:
        content, file_stat = _read_with_stat(path)
        content = _to_utf8(content, path)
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
            return textfile.read_descriptor(descriptor, MAX_BYTES), os.fstat(descriptor)
        finally:
            os.close(descriptor)
    except FileNotFoundError:
        return b"", None
    except OSError as cause:
        raise InventoryError(f"{path}: this known_hosts file cannot be read: {cause.strerror}") from cause
