"""Restores a snapshot into a temporary etcd on the controller, which only this user can reach.

It listens on Unix sockets in a private folder, so it needs no port and disturbs no other etcd.
"""

from __future__ import annotations

import re
import time
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from datetime import UTC, datetime
from pathlib import Path
from typing import TYPE_CHECKING, NamedTuple

from nornir_etcd.etcd.durations import QUICK_ELECTION
from nornir_etcd.etcd.log import NO_DAMAGE, fatal_messages, quoted_message
from nornir_etcd.etcd.urls import TEMPORARY_PEER_URL
from nornir_etcd.etcd_client.connection import Etcd
from nornir_etcd.etcd_client.rpc import linearizable_read
from nornir_etcd.exceptions import BackupDamaged, BackupError, EtcdError
from nornir_etcd.pki.authority import make_authority
from nornir_etcd.pki.leaf import issue, member_request

if TYPE_CHECKING:
    from etcd3 import MultiEndpointEtcd3Client

    from nornir_etcd.apply.temporary_etcd.scratch import ScratchDirectory

WAL_BYTES = 256 * 1024 * 1024
"""Bytes that a new etcd writes besides its database: two WAL files of 64 MB, and some reserve."""
# All releases from 3.4 on use HOST:PORT of a unix:// URL as the name of a socket in the working directory.
_CLIENT_SOCKET = "localhost:1"
_NAME = "rehearsal"
MEMBER_FLAGS = (
    f"--name={_NAME}",
    f"--initial-cluster={_NAME}={TEMPORARY_PEER_URL}",
    f"--initial-advertise-peer-urls={TEMPORARY_PEER_URL}",
)
QUICK_ELECTION_FLAGS = tuple(f"--{name}={value}" for name, value in QUICK_ELECTION.items())
NOT_RESTORED = "its snapshot cannot be restored"
NOT_STARTED = "etcd does not start with it"
_POLL_SECONDS = 0.05
_CALL_TIMEOUT_SECONDS = 5.0
"""Timeout of one attempt to reach the temporary etcd, which does not answer until it has read its database."""


class EtcdBinaries(NamedTuple):
    """The commands that run etcd's binaries on the controller. Callers append their arguments.

    Attributes:
        etcd: the server.
        restore: etcdutl, or etcdctl of 3.4, which has no etcdutl.
    """

    etcd: tuple[str, ...]
    restore: tuple[str, ...]


class RestoredEtcd(NamedTuple):
    """A temporary etcd with the data of a backup."""

    client: MultiEndpointEtcd3Client
    host: str = ""  # the host on which this etcd runs; empty for the controller


@contextmanager
def restore_on_controller(
    scratch: ScratchDirectory, snapshot: Path, programs: EtcdBinaries, *, quota: int, timeout: float
) -> Iterator[RestoredEtcd]:
    """Restore a snapshot, delete its file, start a temporary etcd on the data, and yield a connection to it."""
    restore_in_scratch_directory(scratch, programs, str(snapshot), timeout=timeout)
    snapshot.unlink()  # etcd now has its own copy
    with start_temporary_etcd(scratch, programs, quota=quota, timeout=timeout) as client:
        yield RestoredEtcd(client)


def restore_in_scratch_directory(
    scratch: ScratchDirectory, programs: EtcdBinaries, snapshot: str, *, timeout: float
) -> None:
    """Restore a snapshot to the folder `data` in the scratch directory, as `nornir-etcd restore` does on a host.

    Args:
        scratch: the directory with the snapshot.
        programs: the binaries of the snapshot's release.
        snapshot: path of the file.
        timeout: seconds for the restore.

    Raises:
        BackupDamaged: the tool rejects the snapshot.
        BackupError: the snapshot cannot be restored for another reason, or not in time.
    """
    command = [*programs.restore, "snapshot", "restore", snapshot, *MEMBER_FLAGS, "--data-dir=data"]
    if scratch.run(command, "restore.log", timeout=timeout):
        raise error_from_log(NOT_RESTORED, scratch.lines("restore.log"))


@contextmanager
def start_temporary_etcd(
    scratch: ScratchDirectory, programs: EtcdBinaries, *, quota: int, timeout: float
) -> Iterator[MultiEndpointEtcd3Client]:
    """Start an etcd on the restored data. Yield a connection to it as soon as it answers, and kill it at the end.

    Args:
        scratch: the directory with the restored data.
        programs: the binaries of the snapshot's release.
        quota: the database's quota in bytes.
        timeout: seconds until etcd must answer.

    Raises:
        BackupDamaged: etcd rejects the data.
        BackupError: etcd does not start for another reason, or not in time.
    """
    files = write_one_day_certificates(scratch.folder)
    flags = [
        *MEMBER_FLAGS,
        *QUICK_ELECTION_FLAGS,
        "--data-dir=data",
        f"--quota-backend-bytes={quota}",
        f"--listen-peer-urls={TEMPORARY_PEER_URL}",
    ]
    flags += [f"--listen-client-urls=unixs://{_CLIENT_SOCKET}", f"--advertise-client-urls=unixs://{_CLIENT_SOCKET}"]
    process = scratch.start([*programs.etcd, *flags, *client_tls_flags(scratch.folder)], "etcd.log")

    def exit_error() -> BackupError | None:
        return None if process.poll() is None else error_from_log(NOT_STARTED, scratch.lines("etcd.log"))

    try:
        with connect_when_ready(
            files, f"unix:{scratch.folder}/{_CLIENT_SOCKET}", timeout=timeout, exit_error=exit_error
        ) as client:
            yield client
    finally:
        scratch.end(process)


@contextmanager
def connect_when_ready(
    files: dict[str, str], target: str, *, timeout: float, exit_error: Callable[[], BackupError | None] = lambda: None
) -> Iterator[MultiEndpointEtcd3Client]:
    """Yield a connection to a temporary etcd as soon as it answers.

    Args:
        files: the certificates of this run (`write_one_day_certificates`).
        target: a gRPC target.
        timeout: seconds until etcd must answer.
        exit_error: returns why etcd has exited; None while it runs.

    Raises:
        BackupError: etcd has exited, or does not answer in time.
    """
    plugin = Etcd()
    deadline = time.monotonic() + timeout
    plugin.open(None, extras={**files, "target": target, "server_name": "localhost"})
    with closing(plugin):
        while True:
            try:
                linearizable_read(plugin.connection, timeout=_CALL_TIMEOUT_SECONDS)
                break
            except EtcdError as error:
                if exited := exit_error():
                    raise exited from error
                if time.monotonic() > deadline:
                    raise BackupError("the restored etcd did not answer in time", found=str(error)) from error
            time.sleep(_POLL_SECONDS)
        yield plugin.connection


def write_one_day_certificates(folder: Path, address: str = "localhost") -> dict[str, str]:
    """Write a CA, certificate and key for a temporary etcd, valid for one day. Return their paths.

    The certificate is for the user root, who may read everything if the backup has authentication enabled.
    """
    now = datetime.now(tz=UTC)
    authority = make_authority(_NAME, days=1, now=now)
    leaf = issue(authority, member_request("root", address, days=1), now=now)
    contents = {"cacert": authority.pem, "cert": leaf.certificate_pem, "key": leaf.key_pem}
    for name, content in contents.items():
        (folder / f"{name}.pem").write_bytes(content)
    return {name: str(folder / f"{name}.pem") for name in contents}


def client_tls_flags(folder: Path | str) -> list[str]:
    """Return etcd's flags for client TLS with the files that `write_one_day_certificates` has written to `folder`."""
    files = {"trusted-ca-file": "cacert", "cert-file": "cert", "key-file": "key"}
    return [*(f"--{flag}={folder}/{name}.pem" for flag, name in files.items()), "--client-cert-auth"]


def error_from_log(problem: str, log: list[str], host: str = "") -> BackupError:
    """Return the error for an etcd binary that has failed, with the reason from its log.

    The reason is its error, the message of a panic, or else its last line. If that points to damaged data, the error is
    a BackupDamaged.
    """
    lines = [line for line in log if line.strip()]
    errors = fatal_messages(lines) or [line.removeprefix("Error: ") for line in lines if line.startswith("Error: ")]
    reason = (errors or lines or ["no output"])[-1]
    kind = BackupDamaged if errors and not re.search(NO_DAMAGE, reason) else BackupError
    return kind(problem, host=host, found=quoted_message(reason))
