"""Restores a snapshot into a temporary etcd on the controller, which only this user can reach.

It listens on Unix sockets in a private folder, so it needs no port and disturbs no other etcd.
"""

from __future__ import annotations

import re
import time
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from datetime import datetime, timezone
from pathlib import Path
from typing import TYPE_CHECKING, NamedTuple

from nornir_etcd.etcd.log import NO_DAMAGE, fatal_messages, quoted_message
from nornir_etcd.etcd.urls import TEMPORARY_PEER_URL
from nornir_etcd.exceptions import BackupDamaged, BackupError, EtcdError
from nornir_etcd.pki.authority import make_authority
from nornir_etcd.pki.leaf import issue, member_request

if TYPE_CHECKING:
    from etcd3 import MultiEndpointEtcd3Client

    from nornir_etcd.apply.temporary_etcd.scratch import Workplace

WAL_SIZE = 256 * 1024 * 1024
"""Bytes that a new etcd writes besides its database: two WAL files of 64 MB, and some reserve."""
# All releases from 3.4 on use HOST:PORT of a unix:// URL as the name of a socket in the working directory.
_CLIENTS = "localhost:1"
_NAME = "rehearsal"
MEMBER_FLAGS = (
    f"--name={_NAME}",
    f"--initial-cluster={_NAME}={TEMPORARY_PEER_URL}",
    f"--initial-advertise-peer-urls={TEMPORARY_PEER_URL}",
)
NOT_RESTORED = "its snapshot cannot be restored"
NOT_STARTED = "etcd does not start with it"
_PAUSE = 0.05
_CALL_TIMEOUT = 5.0
"""Seconds for one attempt to reach it. Until it has read its database, it does not answer."""


class Programs(NamedTuple):
    """etcd's programs on this machine. Each is a command that its arguments are added to.

    Attributes:
        etcd: the server.
        restore: etcdutl, or etcdctl of 3.4, which has no etcdutl.
    """

    etcd: tuple[str, ...]
    restore: tuple[str, ...]


class RestoredEtcd(NamedTuple):
    """A temporary etcd with the data of a backup."""

    client: MultiEndpointEtcd3Client
    host: str = ""  # where it runs; empty for the controller


@contextmanager
def restored_etcd(
    place: Workplace, snapshot: Path, programs: Programs, *, quota: int, timeout: float
) -> Iterator[RestoredEtcd]:
    """Restore a snapshot, remove the file, and yield a connection to the etcd: see the next two functions."""
    restore_in_workplace(place, programs, str(snapshot), timeout=timeout)
    snapshot.unlink()  # etcd now has its own copy
    with started_etcd(place, programs, quota=quota, timeout=timeout) as client:
        yield RestoredEtcd(client)


def restore_in_workplace(place: Workplace, programs: Programs, snapshot: str, *, timeout: float) -> None:
    """Restore a snapshot to the folder `data` of the workplace, as `nornir-etcd restore` does on a host.

    Args:
        place: the folder with the snapshot.
        programs: of the snapshot's release.
        snapshot: path of the file.
        timeout: seconds.

    Raises:
        BackupDamaged: the tool rejects the snapshot.
        BackupError: it cannot be restored for another reason, or not in time.
    """
    command = [*programs.restore, "snapshot", "restore", snapshot, *MEMBER_FLAGS, "--data-dir=data"]
    if place.run(command, "restore.log", timeout=timeout):
        raise logged_error(NOT_RESTORED, place.lines("restore.log"))


@contextmanager
def started_etcd(
    place: Workplace, programs: Programs, *, quota: int, timeout: float
) -> Iterator[MultiEndpointEtcd3Client]:
    """Start an etcd on the restored data. Yield a connection to it as soon as it answers, and kill it at the end.

    Args:
        place: the folder with the restored data.
        programs: of the snapshot's release.
        quota: of the database, in bytes.
        timeout: seconds until it answers.

    Raises:
        BackupDamaged: etcd rejects the data.
        BackupError: it does not start for another reason, or not in time.
    """
    files = one_day_certificates(place.folder)
    flags = [
        *MEMBER_FLAGS,
        "--data-dir=data",
        f"--quota-backend-bytes={quota}",
        f"--listen-peer-urls={TEMPORARY_PEER_URL}",
    ]
    flags += [f"--listen-client-urls=unixs://{_CLIENTS}", f"--advertise-client-urls=unixs://{_CLIENTS}"]
    process = place.start([*programs.etcd, *flags, *client_tls_flags(place.folder)], "etcd.log")

    def exit_error() -> BackupError | None:
        return None if process.poll() is None else logged_error(NOT_STARTED, place.lines("etcd.log"))

    try:
        with connected(files, f"unix:{place.folder}/{_CLIENTS}", timeout=timeout, exit_error=exit_error) as client:
            yield client
    finally:
        place.end(process)


@contextmanager
def connected(
    files: dict[str, str], target: str, *, timeout: float, exit_error: Callable[[], BackupError | None] = lambda: None
) -> Iterator[MultiEndpointEtcd3Client]:
    """Yield a connection to a temporary etcd as soon as it answers.

    Args:
        files: the certificates of this run (`one_day_certificates`).
        target: a gRPC target.
        timeout: seconds until it answers.
        exit_error: returns why etcd has exited; None while it runs.

    Raises:
        BackupError: it has exited, or does not answer in time.
    """
    from nornir_etcd.etcd_client.connection import Etcd  # noqa: PLC0415 - gRPC costs 0.1 s of CPU
    from nornir_etcd.etcd_client.rpc import linearizable_read  # noqa: PLC0415 - as above

    plugin = Etcd()
    end = time.monotonic() + timeout
    plugin.open(None, extras={**files, "target": target, "server_name": "localhost"})
    with closing(plugin):
        while True:
            try:
                linearizable_read(plugin.connection, timeout=_CALL_TIMEOUT)
                break
            except EtcdError as error:
                if exited := exit_error():
                    raise exited from error
                if time.monotonic() > end:
                    raise BackupError("the restored etcd did not answer in time", found=str(error)) from error
            time.sleep(_PAUSE)
        yield plugin.connection


def one_day_certificates(folder: Path, address: str = "localhost") -> dict[str, str]:
    """Write certificates for one run. If the backup has authentication, its user root may read everything."""
    now = datetime.now(tz=timezone.utc)
    authority = make_authority(_NAME, days=1, now=now)
    leaf = issue(authority, member_request("root", address, days=1), now=now)
    contents = {"cacert": authority.pem, "cert": leaf.certificate_pem, "key": leaf.key_pem}
    for name, content in contents.items():
        (folder / f"{name}.pem").write_bytes(content)
    return {name: str(folder / f"{name}.pem") for name in contents}


def client_tls_flags(folder: Path | str) -> list[str]:
    """Return the flags with which etcd serves clients with the files of `one_day_certificates`, in this folder."""
    files = {"trusted-ca-file": "cacert", "cert-file": "cert", "key-file": "key"}
    return [*(f"--{flag}={folder}/{name}.pem" for flag, name in files.items()), "--client-cert-auth"]


def logged_error(problem: str, log: list[str], host: str = "") -> BackupError:
    """Return why a program exited: its error, the message of a panic, or its last line."""
    lines = [line for line in log if line.strip()]
    errors = fatal_messages(lines) or [line.removeprefix("Error: ") for line in lines if line.startswith("Error: ")]
    reason = (errors or lines or ["no output"])[-1]
    kind = BackupDamaged if errors and not re.search(NO_DAMAGE, reason) else BackupError
    return kind(problem, host=host, found=quoted_message(reason))
