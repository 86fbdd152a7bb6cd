"""Streams a member's database, with the hash and key count that verify a restored copy, or saves it as a snapshot."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from datetime import datetime, timezone
from itertools import chain
from pathlib import Path
from typing import TYPE_CHECKING, Any, NamedTuple

from nornir.core.task import Result, Task

from nornir_etcd.apply.data.lineage import read_key_sample
from nornir_etcd.backups.checksum import Checksum
from nornir_etcd.backups.folder import NO_SPACE_REMEDY
from nornir_etcd.backups.watched import WatchedFolder
from nornir_etcd.etcd.answers import HashKv, MemberInfo, MemberStatus
from nornir_etcd.etcd.durations import seconds_to_read
from nornir_etcd.etcd_client import rpc
from nornir_etcd.etcd_client.errors import COMPACTED, is_refusal
from nornir_etcd.etcd_client.route import etcd_client
from nornir_etcd.exceptions import BackupError, EtcdRefused, argument
from nornir_etcd.model.backup_manifest import KeySample
from nornir_etcd.model.cluster import Cluster
from nornir_etcd.report.figures import size as size_text
from nornir_etcd.settings.backups import S3
from nornir_etcd.signers.private_files import SNAPSHOTS, write_gitignore

if TYPE_CHECKING:
    from etcd3 import MultiEndpointEtcd3Client


MAX_ATTEMPTS = 5
"""Attempts to start a snapshot without a compaction in between.

An API server compacts every five minutes (--etcd-compaction-interval).
"""
CHECKSUM_BYTES = 32
"""Size of the SHA-256 checksum that follows the database in a snapshot."""
_BLOBS_PER_CHUNK = 32
"""etcd sends 32 KiB at a time. Hashing and compressing a MiB at once saves a seventh of the CPU time."""


class DatabaseStream(NamedTuple):
    """An open stream of a member's database, with the facts that a backup records about it.

    Attributes:
        hashed: the hash of all keys at a revision. A copy of this database has the same hash at that revision.
        keys: number of keys at that revision.
        status: the member's status after the copy began, so the copy has no later revision.
        members: the cluster's members.
        alarms: types of the alarms that were raised.
        size: bytes that will arrive: the database and its SHA-256.
        chunks: the bytes. They must be read to the end, or the stream closed.
        sample: some of the keys at the revision of the hash.
    """

    hashed: HashKv
    keys: int
    status: MemberStatus
    members: tuple[MemberInfo, ...]
    alarms: tuple[str, ...]
    size: int
    chunks: Iterator[bytes]
    sample: KeySample


@contextmanager
def stream_database(
    client: MultiEndpointEtcd3Client, *, timeout: float, patience: float, report_progress: Callable[[int, int], None]
) -> Iterator[DatabaseStream]:
    """Open a stream of a member's database, which has every write that etcd has confirmed so far.

    A compaction changes the hash of the remaining keys. If etcd compacts between the hash and the snapshot, this
    begins again.

    Args:
        client: the member's client; if authentication is on, its user needs the role root.
        timeout: seconds to wait for the next data. The hash and the count of keys get more time for a larger database.
        patience: seconds for each quick request before the stream.
        report_progress: called with the bytes that have arrived, and their total.

    Raises:
        EtcdError: the member does not answer, there is no quorum, or the stream ends early.
        BackupError: a compaction interrupted every attempt, or the member cannot read its database.
    """
    rpc.linearizable_read(client, timeout=patience)
    members = rpc.member_list(client, linearizable=True, timeout=patience).members
    alarms = tuple(sorted({alarm.kind for alarm in rpc.alarms(client, timeout=patience)}))
    db_size = rpc.member_status(client, timeout=patience).db_size
    read_seconds = timeout + seconds_to_read(db_size)
    for _ in range(MAX_ATTEMPTS):
        hashed = rpc.hash_kv(client, revision=0, timeout=read_seconds)
        with closing(rpc.snapshot(client, timeout=timeout, size=db_size)) as stream:
            first = next(stream)  # With the first chunk, etcd has fixed the snapshot's content.
            # From now on, an answer may queue behind megabytes of the snapshot, so `patience` is not enough.
            status = rpc.member_status(client, timeout=timeout)
            try:
                keys = rpc.count_keys(client, revision=hashed.revision, timeout=read_seconds)
                sample = read_key_sample(client, revision=hashed.revision, timeout=read_seconds)
                # This read fails if etcd has compacted again: it refuses revisions before its compact revision.
                rpc.call_etcd(client, "KV/Range", timeout, key=b"health", revision=max(1, hashed.compact_revision))
            except EtcdRefused as error:
                if is_refusal(error, COMPACTED):
                    continue
                raise
            size = len(first.blob) + first.remaining_bytes + CHECKSUM_BYTES
            chunks = _read_chunks(chain([first], stream), size, client.endpoint_in_use.netloc, report_progress)
            yield DatabaseStream(hashed, keys, status, members, alarms, size, chunks, sample)
            return
    raise BackupError(
        f"the database of etcd at {client.endpoint_in_use.netloc}",
        found=f"a compaction interrupted each of {MAX_ATTEMPTS} attempts to compute its hash",
        remedy="compact less often, or run again",
    )


def _read_chunks(
    answers: Iterator[Any], size: int, endpoint: str, report_progress: Callable[[int, int], None]
) -> Iterator[bytes]:
    """Yield the bytes of etcd's snapshot responses, and report the progress to `report_progress`."""
    arrived = 0
    blobs: list[bytes] = []
    for answer in answers:
        # If etcd cannot read its database to the end, it sends empty chunks forever: see rpc.snapshot.
        if not (blob := answer.blob):
            raise BackupError(
                f"the database of etcd at {endpoint}",
                found=f"the member can read only {arrived} of its {size} bytes",
                remedy=f"check its disk, and save the backup from another member with {argument('hosts')}",
            )
        arrived += len(blob)
        report_progress(arrived, size)
        blobs.append(blob)
        if len(blobs) == _BLOBS_PER_CHUNK:
            yield b"".join(blobs)
            blobs.clear()
    yield b"".join(blobs)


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
    backup (`save_backup`) can do more: it may be in S3 and encrypted, with certificates and manifests. Of the cluster's
    snapshots, etcd_backup_keep_last are kept.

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
    if settings.etcd_backup_store.startswith(S3):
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
        revision = database.hashed.revision
        name = f"etcd-{cluster.name}-{datetime.now(tz=timezone.utc):%Y%m%dT%H%M%SZ}-rev{revision}.db"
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
