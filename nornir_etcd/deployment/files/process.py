"""Reads what a running etcd really has: its arguments, its environment, and the file that they name."""

import posixpath
import re
from collections.abc import Iterable, Mapping, Sequence
from typing import NamedTuple

from nornir_etcd.deployment.files import config_file
from nornir_etcd.deployment.files.arguments import given_flags
from nornir_etcd.deployment.files.pod import Mount

FILE_FLAGS = (
    "cert-file",
    "key-file",
    "trusted-ca-file",
    "peer-cert-file",
    "peer-key-file",
    "peer-trusted-ca-file",
    "config-file",
)
"""The flags whose value is the path of a file."""
PATHS = (*FILE_FLAGS, "data-dir", "wal-dir")
"""The flags whose value is the path of a file or a directory."""
ON_THE_HOST = (Mount("/", "/"),)
"""What a process sees outside a container."""


class _MountPoint(NamedTuple):
    """A line of /proc/PID/mountinfo (proc_pid_mountinfo(5))."""

    device: str
    root: str  # the folder of the file system that is mounted
    path: str


def process_flags(arguments: Sequence[str], assignments: Iterable[str], config: str, directory: str) -> dict[str, str]:
    """Return the flags of a process by name without dashes, with full paths as the process sees them.

    Args:
        arguments: the words of its command after the program.
        assignments: its environment, each variable as NAME=VALUE.
        config: the content of its --config-file, if it has one.
        directory: its working directory; empty if it is unknown.

    Raises:
        ValueError: its configuration file cannot be read; the message has one line.
    """
    flags = given_flags(arguments, assignments)
    if path := flags.get(config_file.FLAG):
        try:
            flags = {**config_file.config_flags(config), config_file.FLAG: path}
        except ValueError as error:
            raise ValueError(f"{path}: {error}") from None
    return with_full_paths(flags, directory) if directory else flags


def with_full_paths(flags: Mapping[str, str], directory: str) -> dict[str, str]:
    """Return flags with the paths that etcd uses in a working directory, also that of its data if none is set."""
    paths = {name: flags[name] for name in PATHS if flags.get(name)}
    paths.setdefault("data-dir", f"{flags.get('name') or 'default'}.etcd")  # see server/etcdmain/etcd.go
    return {**flags, **{name: posixpath.normpath(posixpath.join(directory, path)) for name, path in paths.items()}}


def process_mounts(own: Iterable[str], of_host: Iterable[str]) -> tuple[Mount, ...]:
    """Return where the host has what a process sees, from the lines of mountinfo of both.

    Args:
        own: the lines of a process in a container; none if it sees the host's files at their own paths.
        of_host: the lines of the host for the same devices.
    """
    points = _mount_points(own)
    if not points:
        return ON_THE_HOST
    host = _mount_points(of_host)
    # The host also has the container's own root, but only for as long as the container exists.
    return tuple(Mount(point.path, _on_host(point, host) if point.path != "/" else "") for point in points)


def _mount_points(lines: Iterable[str]) -> list[_MountPoint]:
    rows = (line.split() for line in lines)
    return [_MountPoint(row[2], unescaped(row[3]), unescaped(row[4])) for row in rows if row[4:]]


def unescaped(path: str) -> str:
    """Return a field of mountinfo or fstab without its octal escapes."""
    return re.sub(r"\\([0-7]{3})", lambda match: chr(int(match[1], 8)), path)


def _on_host(point: _MountPoint, host: Iterable[_MountPoint]) -> str:
    """Return the host's path of a mount. Of several, the same path counts, or else that of the nearest mount."""
    above = [
        each
        for each in host
        if each.device == point.device and f"{point.root}/".startswith(f"{each.root.rstrip('/')}/")
    ]
    above.sort(key=lambda each: (-len(each.root), len(each.path)))
    paths = [
        posixpath.normpath(f"{each.path.rstrip('/')}/{posixpath.relpath(point.root, each.root)}") for each in above
    ]
    return point.path if point.path in paths else next(iter(paths), "")
