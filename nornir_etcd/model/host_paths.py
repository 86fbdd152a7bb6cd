"""Translates the paths in etcd's flags to paths on the host. They differ if etcd runs in a container."""

import posixpath
from collections.abc import Mapping, Sequence

from nornir_etcd.deployment.files.pod import Mount, to_host_path
from nornir_etcd.deployment.files.process import FILE_FLAGS
from nornir_etcd.deployment.modes import mode_of_definition
from nornir_etcd.model.definition import command_flags


def host_flags(definition: str) -> dict[str, str]:
    """Return etcd's flags in a manifest or unit, with their paths translated to the host: see `with_host_paths`.

    Raises:
        ValueError: see `command_flags`.
    """
    return with_host_paths(command_flags(definition), mounts_of(definition))


def known_mounts(definition: str, process_mounts: tuple[Mount, ...]) -> tuple[Mount, ...]:
    """Return etcd's mounts according to its definition, or the running process's mounts if that cannot be parsed.

    The definition is preferred because the inventory has the same paths, whereas the kernel has resolved symlinks.
    """
    try:
        return mounts_of(definition)
    except ValueError:
        return process_mounts


def with_host_paths(flags: Mapping[str, str], mounts: Sequence[Mount]) -> dict[str, str]:
    """Return etcd's flags with each path in the container translated to the path on the host.

    `data-dir` is empty if it is not mounted from the host, so that the data is lost with the container. There is only a
    `wal-dir` if the WAL is outside the data directory.
    """
    translated = {
        **flags,
        **{name: to_host_path(mounts, flags[name]) or flags[name] for name in FILE_FLAGS if name in flags},
    }
    if data := flags.get("data-dir"):
        member = to_host_path(mounts, f"{data}/member")
        log = flags.get("wal-dir") or f"{data}/member/wal"
        folder, name = posixpath.split(member)
        translated |= {"data-dir": folder if name == "member" else "", "wal-dir": to_host_path(mounts, log) or log}
        if translated["wal-dir"] == f"{member}/wal":
            del translated["wal-dir"]
    return translated


def mounts_of(definition: str) -> tuple[Mount, ...]:
    """Return the mounts in a definition. An etcd outside a container has one mount, the host's whole file system.

    Raises:
        ValueError: see `command_flags`.
    """
    return mode_of_definition(definition).mounts(definition)
