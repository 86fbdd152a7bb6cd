"""Where etcd's files are on its host. A container may have them under other paths. Pure: no I/O."""

import posixpath
import re
from collections.abc import Mapping

from nornir_etcd.model import unit
from nornir_etcd.model.manifest import command_flags
from nornir_etcd.model.pod import Mount, container, container_mounts, on_host, pod

FILES = (
    *("cert-file", "key-file", "trusted-ca-file", "peer-cert-file", "peer-key-file", "peer-trusted-ca-file"),
    "config-file",
)
"""Flags with the path of a file."""

_VOLUME = r"""[\s,](?:-v|--volume|source|src)[= ]["']?(/[^\s:,"']*)(?::|,(?:target|destination|dst)=)(/[^\s:,"']*)"""
"""The options -v and --mount of `docker run`."""


def host_flags(manifest: str, flags: Mapping[str, str] | None = None) -> dict[str, str]:
    """Return the flags of etcd with its files' paths on the host: a container may have them under other paths.

    The data directory is empty if it does not come from the host: its data is lost with the container. There is only a
    `wal-dir` if the log is not in the data directory.

    Args:
        manifest: the manifest or unit that starts etcd.
        flags: the flags of the running etcd; by default, those of the manifest.

    Raises:
        ValueError: see `command_flags`.
    """
    flags, mounts = flags or command_flags(manifest), mounts_of(manifest)
    on_its_host = {**flags, **{name: on_host(mounts, flags[name]) or flags[name] for name in FILES if name in flags}}
    if data := flags.get("data-dir"):
        member, log = on_host(mounts, f"{data}/member"), flags.get("wal-dir") or f"{data}/member/wal"
        folder, name = posixpath.split(member)
        on_its_host |= {"data-dir": folder if name == "member" else "", "wal-dir": on_host(mounts, log) or log}
        if on_its_host["wal-dir"] == f"{member}/wal":
            del on_its_host["wal-dir"]
    return on_its_host


def mounts_of(manifest: str) -> tuple[Mount, ...]:
    """Return what etcd sees of its host. Without a container, that is everything.

    Raises:
        ValueError: see `command_flags`.
    """
    if not unit.is_unit(manifest):
        return container_mounts(pod(manifest)["spec"], container(pod(manifest), "etcd"))
    if not (options := manifest.partition("docker run")[2]):
        return (Mount("/", "/"),)
    return tuple(Mount(path, source) for source, path in re.findall(_VOLUME, options))
