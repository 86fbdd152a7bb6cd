"""Streams a member's database with the facts that a backup records about it, or saves it as a snapshot."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from datetime import UTC, datetime
from pathlib import Path
from typing import TYPE_CHECKING, NamedTuple

from nornir.core.task import Result, Task

from nornir_etcd.backups.checksum import Checksum
from nornir_etcd.backups.folder import NO_SPACE_REMEDY
from nornir_etcd.backups.watched import WatchedFolder
from nornir_etcd.etcd.answers import MemberInfo, MemberStatus
from nornir_etcd.etcd_client import rpc
from nornir_etcd.etcd_client.route import etcd_client
from nornir_etcd.etcd_client.snapshot import snapshot_chunks
from nornir_etcd.exceptions import BackupError
from nornir_etcd.model.cluster import Cluster
from nornir_etcd.report.figures import size as size_text
from nornir_etcd.settings.backups import is_store_url
from nornir_etcd.signers.private_files import SNAPSHOTS, write_gitignore

if TYPE_CHECKING:
    from etcd3 import MultiEndpointEtcd3Client


class DatabaseStream(NamedTuple):
    """An open stream of a member's database, with the facts that a backup records about it.

    Attributes:
        revision: the member's revision before the copy began. The copy has all writes up to it.
        status: the member's status after the copy began, so the copy has no later raft entry.
        members: the cluster's members.
        alarms: types of the alarms that were raised.
        size: bytes that will arrive: the database and its SHA-256.
        chunks: the bytes. They must be read to the end, or the stream closed.
    """

    revision: int
    status: MemberStatus
    members: tuple[MemberInfo, ...]
    alarms: tuple[str, ...]
    size: int
    chunks: Iterator[bytes]


@contextmanager
def stream_database(
    client: MultiEndpointEtcd3Client, *, timeout: float, patience: float, report_progress: Callable[[int, int], None]
) -> Iterator[DatabaseStream]:
    """Open a stream of a member's database, which has every write that etcd has confirmed so far.

    Args:
        client: the member's client; if authentication is on, its user needs the role root.
        timeout: seconds to wait for the next data.
        patience: seconds for each quick request before the stream.
        report_progress: called with the bytes that have arrived, and their total.

    Raises:
        EtcdError: the member does not answer, there is no quorum, or the stream ends early.
        BackupError: the member cannot read its database.
    """
    rpc.linearizable_read(client, timeout=patience)
    members = rpc.member_list(client, linearizable=True, timeout=patience).members
    alarms = tuple(sorted({alarm.kind for alarm in rpc.alarms(client, timeout=patience)}))
    before = rpc.member_status(client, timeout=patience)
    snapshot = snapshot_chunks(client, timeout=timeout, db_size=before.db_size, report_progress=report_progress)
    with snapshot as (size, chunks):
        # From now on, an answer may queue behind megabytes of the snapshot, so `patience` is not enough.
        status = rpc.member_status(client, timeout=timeout)
        yield DatabaseStream(before.revision, status, members, alarms, size, chunks)


class SavedSnapshot(NamedTuple):
    """A snapshot that was saved.

    Attributes:
        path: the snapshot's file.
        bytes: the size of the file.
        sha256: hash of the database, which is also in the last 32 bytes of the file.
        revision: the snapshot has all writes up to this revision, and may have later ones.
        checked_by: how it was verified.
        removed: older snapshots that were removed.
    """

    path: Path
    bytes: int
    sha256: str
    revision: int
    checked_by: str
    removed: tuple[Path, ...]


def save_snapshot(task: Task, cluster: Cluster, *, dry_run: bool | None = None) -> Result:
    """Save a snapshot of the host's member in the folder for backups (etcd_backup_store).

    The file is like that of `etcdctl snapshot save`: `nornir-etcd restore --file` and etcd's own tools restore it. A
    backup (`save_backup`) can do more: it may be remote and encrypted, with certificates and manifests. Of the
    cluster's snapshots, etcd_backup_keep_last are kept.

    Args:
        task: the Nornir task.
        cluster: the host's cluster.
        dry_run: overrides Nornir's setting.

    Returns:
        The result is a `nornir_etcd.apply.data.database.SavedSnapshot`, or None in a dry run.

    Raises:
        EtcdError: the member does not answer, there is no quorum, or the stream ended early.
        BackupError: the store is not a folder, is too small or does not work, or the snapshot is incomplete.
        PkiError: the controller has no client certificate.
        RemoteError: the tunnel to the member cannot be opened.
    """
    member = cluster.member(task.host.name)
    settings = member.settings
    if is_store_url(settings.etcd_backup_store):
        expected = "a folder on the controller for snapshots"
        remedy = "set another one, or use the task save_backup"
        raise BackupError("etcd_backup_store", expected=expected, found=settings.etcd_backup_store, remedy=remedy)
    store = WatchedFolder(Path(settings.etcd_backup_store))
    if task.is_dry_run(dry_run):
        return Result(task.host, changed=True, diff=f"+ {store.place}: a snapshot\n")
    client = etcd_client(task.host, task.nornir.config, member)
    timeout = settings.etcd_snapshot_timeout
    patience = settings.etcd_timeout
    checksum = Checksum()
    with stream_database(
        client, timeout=timeout, patience=patience, report_progress=lambda _arrived, _total: None
    ) as database:
        if (free := store.room("")) is not None and free < database.size:
            expected = f"{size_text(database.size)} free for a snapshot"
            raise BackupError(store.place, expected=expected, found=size_text(free), remedy=NO_SPACE_REMEDY)
        revision = database.revision
        name = f"etcd-{cluster.name}-{datetime.now(tz=UTC):%Y%m%dT%H%M%SZ}-rev{revision}.db"
        path = Path(store.place, name)
        with store.writing(name) as file:
            for chunk in database.chunks:
                file.write(chunk)
                checksum.update(chunk)
            checksum.check(path)
        write_gitignore(path.parent, f"{SNAPSHOTS}\n".encode())
    older = _remove_older(store, cluster.name, name, settings.etcd_backup_keep_last)
    removed = tuple(Path(store.place, name) for name in older)
    saved = SavedSnapshot(path, checksum.size, checksum.hexdigest, revision, "SHA-256", removed)
    diff = "".join((f"+ {path} ({size_text(saved.bytes)})\n", *(f"- {snapshot}\n" for snapshot in removed)))
    return Result(task.host, changed=True, diff=diff, result=saved)


def _remove_older(store: WatchedFolder, cluster: str, new: str, keep: int) -> list[str]:
    """Remove the cluster's oldest snapshots, but never the new one, even if a clock was set back."""
    pattern = rf"etcd-{re.escape(cluster)}-[0-9]{{8}}T[0-9]{{6}}Z-rev[0-9]+\.db"
    older = sorted(name for name in store.names("") if re.fullmatch(pattern, name) and name != new)
    surplus = older[: max(0, len(older) + 1 - keep)]
    for name in surplus:
        store.remove(name)
    return surplus
