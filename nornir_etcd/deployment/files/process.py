"""Derives the flags and mounts of a running etcd from its arguments, environment, configuration file and mountinfo."""

import posixpath
import re
from collections.abc import Iterable, Mapping, Sequence
from typing import NamedTuple

from nornir_etcd.deployment.files import config_file
from nornir_etcd.deployment.files.arguments import parse_flags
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
PATH_FLAGS = (*FILE_FLAGS, "data-dir", "wal-dir")
"""The flags whose value is the path of a file or a directory."""
HOST_MOUNTS = (Mount("/", "/"),)
"""The mounts of a process outside a container: it sees every file at the host's own path."""


class _MountPoint(NamedTuple):
    """A line of /proc/PID/mountinfo (proc_pid_mountinfo(5))."""

    device: str
    root: str  # the folder of the file system that is mounted
    path: str


def process_flags(arguments: Sequence[str], assignments: Iterable[str], config: str, directory: str) -> dict[str, str]:
    """Return the flags of an etcd process by name without dashes, with absolute paths as the process sees them.

    Args:
        arguments: the words of the command after the binary.
        assignments: the environment, each variable as NAME=VALUE.
        config: the content of etcd's --config-file, if there is one.
        directory: the working directory; empty if it is unknown.

    Raises:
        ValueError: the configuration file cannot be parsed; the message has one line.
    """
    flags = parse_flags(arguments, assignments)
    if path := flags.get(config_file.FLAG):
        try:
            flags = {**config_file.config_flags(config), config_file.FLAG: path}
        except ValueError as error:
            raise ValueError(f"{path}: {error}") from None
    return with_full_paths(flags, directory) if directory else flags


def with_full_paths(flags: Mapping[str, str], directory: str) -> dict[str, str]:
    """Return the flags with their paths resolved against `directory`, and with etcd's default data-dir if unset."""
    paths = {name: flags[name] for name in PATH_FLAGS if flags.get(name)}
    paths.setdefault("data-dir", f"{flags.get('name') or 'default'}.etcd")  # See server/etcdmain/etcd.go.
    return {**flags, **{name: posixpath.normpath(posixpath.join(directory, path)) for name, path in paths.items()}}


def process_mounts(process_lines: Iterable[str], host_lines: Iterable[str]) -> tuple[Mount, ...]:
    """Return the mounts of a process with their paths on the host, by comparing its mountinfo with the host's.

    Args:
        process_lines: the mountinfo of a process in a container; empty if the process sees the host's own paths.
        host_lines: the lines of the host's mountinfo for the same devices.
    """
    points = _mount_points(process_lines)
    if not points:
        return HOST_MOUNTS
    host = _mount_points(host_lines)
    # The container's root is also mounted on the host, but only while the container exists, so it gets no host path.
    return tuple(Mount(point.path, _host_path(point, host) if point.path != "/" else "") for point in points)


def _mount_points(lines: Iterable[str]) -> list[_MountPoint]:
    rows = (line.split() for line in lines)
    return [_MountPoint(row[2], decode_octal_escapes(row[3]), decode_octal_escapes(row[4])) for row in rows if row[4:]]


def decode_octal_escapes(path: str) -> str:
    """Decode the octal escapes in a field of mountinfo or fstab."""
    return re.sub(r"\\([0-7]{3})", lambda match: chr(int(match[1], 8)), path)


def _host_path(point: _MountPoint, host: Iterable[_MountPoint]) -> str:
    """Return the host path of a container's mount. If several fit, prefer an identical path, then the nearest mount."""
    enclosing = [
        mount
        for mount in host
        if mount.device == point.device and f"{point.root}/".startswith(f"{mount.root.rstrip('/')}/")
    ]
    enclosing.sort(key=lambda mount: (-len(mount.root), len(mount.path)))
    paths = [
        posixpath.normpath(f"{mount.path.rstrip('/')}/{posixpath.relpath(point.root, mount.root)}")
        for mount in enclosing
    ]
    return point.path if point.path in paths else next(iter(paths), "")
