"""Borrows a CA and a client certificate from a member's host, for a copy of the workspace that has none.

Anyone who is root on the host can read these files anyway. The key is only kept in memory, among the connections of
Nornir's host, and so ends with them.
"""

from collections.abc import Mapping
from datetime import UTC, datetime
from typing import NamedTuple, cast

from nornir.core.configuration import Config
from nornir.core.inventory import Host
from nornir.core.plugins.connections import ConnectionPlugin

from nornir_etcd.etcd_client.connection import HostFile
from nornir_etcd.model.cluster import Member
from nornir_etcd.model.paths import Layout
from nornir_etcd.pki.keys import first_key
from nornir_etcd.plan.certificates.lending import client_certificates, server_ca
from nornir_etcd.ssh.read_files import read_files

CONNECTION_NAME = "etcd_borrowed"


class _Borrowed(NamedTuple):
    """The files by their names in the extras. They pose as a connection, so Nornir drops them with the real ones."""

    files: Mapping[str, HostFile]

    def close(self) -> None:
        """Do nothing."""


def borrow(
    host: Host, config: Config, member: Member, paths: Layout, texts: Mapping[str, str] | None = None
) -> dict[str, HostFile]:
    """Read the files with which to reach the host's member. Return them by their names in the extras; none if unusable.

    Args:
        host: the member's host.
        config: Nornir's configuration.
        member: the member.
        paths: the paths of etcd's files on the host.
        texts: the content of its certificate files by path; None to read them.

    Raises:
        RemoteError: the host cannot be read.
    """

    def read(*names: str) -> dict[str, bytes]:
        files = read_files(host, config, names, member.settings.etcd_host_timeout)
        return {path: content for path, (_, content) in files.items()}

    def public_file(path: str) -> HostFile:
        return HostFile(host.name, path, certificates[path].encode())

    if texts is None:
        texts = {path: content.decode(errors="replace") for path, content in read(*paths.certificates).items()}
    certificates = texts
    if paths.certificate not in certificates:
        return {}
    files = {"cacert": public_file(server_ca(paths, certificates))}
    if member.tls("client") != "mutual":
        return files
    for path in client_certificates(paths, certificates, datetime.now(tz=UTC)):
        key_path = paths.pairs[path]
        if key := first_key(read(key_path).get(key_path, b"")):
            return files | {"cert": public_file(path), "key": HostFile(host.name, key_path, key)}
    return {}


def use_borrowed(host: Host, files: Mapping[str, HostFile]) -> None:
    """Let later connections to the host's member use these files instead of the controller's."""
    host.connections[CONNECTION_NAME] = cast("ConnectionPlugin", _Borrowed(files))


def borrowed_files(host: Host) -> Mapping[str, HostFile]:
    """Return the files that `use_borrowed` has stored for a host; none if it has not."""
    stored = cast("_Borrowed | None", host.connections.get(CONNECTION_NAME))
    return stored.files if stored else {}


def forget_borrowed(host: Host) -> None:
    """Drop the stored files, because the controller may have its own now."""
    host.connections.pop(CONNECTION_NAME, None)
