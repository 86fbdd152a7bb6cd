"""Where etcd's files are on its host. A container may have them under other paths."""

import posixpath
from collections.abc import Mapping, Sequence

from nornir_etcd.deployment.files.pod import Mount, on_host
from nornir_etcd.deployment.files.process import FILE_FLAGS
from nornir_etcd.deployment.modes import reader_of
from nornir_etcd.model.definition import command_flags


def host_flags(definition: str) -> dict[str, str]:
    """Return the flags in a definition or unit, with the paths on the host: see `with_host_paths`.

    Raises:
        ValueError: see `command_flags`.
    """
    return with_host_paths(command_flags(definition), mounts_of(definition))


def known_mounts(definition: str, of_process: tuple[Mount, ...]) -> tuple[Mount, ...]:
    """Return what etcd sees of its host: as its definition or unit has it, or else as the kernel shows it.

    The kernel has followed links, and an inventory has the paths of the definition.
    """
    try:
        return mounts_of(definition)
    except ValueError:
        return of_process


def with_host_paths(flags: Mapping[str, str], mounts: Sequence[Mount]) -> dict[str, str]:
    """Return the flags of etcd with its files' paths on the host: a container may have them under other paths.

    The data directory is empty if it does not come from the host: its data is lost with the container. There is only a
    `wal-dir` if the log is not in the data directory.
    """
    on_its_host = {
        **flags,
        **{name: on_host(mounts, flags[name]) or flags[name] for name in FILE_FLAGS if name in flags},
    }
    if data := flags.get("data-dir"):
        member = on_host(mounts, f"{data}/member")
        log = flags.get("wal-dir") or f"{data}/member/wal"
        folder, name = posixpath.split(member)
        on_its_host |= {"data-dir": folder if name == "member" else "", "wal-dir": on_host(mounts, log) or log}
        if on_its_host["wal-dir"] == f"{member}/wal":
            del on_its_host["wal-dir"]
    return on_its_host


def mounts_of(definition: str) -> tuple[Mount, ...]:
    """Return what etcd sees of its host. Without a container, that is everything.

    Raises:
        ValueError: see `command_flags`.
    """
    return reader_of(definition).mounts(definition)
