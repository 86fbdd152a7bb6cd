"""Saves the last backup of a cluster that ends, from the database file of a member that has stopped."""

import hashlib
from collections.abc import Callable, Iterator, Mapping
from contextlib import nullcontext
from functools import partial

from nornir.core.inventory import Host
from nornir.core.task import Result, Task

from nornir_etcd.apply.data.backup import BackupJob, store_backup
from nornir_etcd.apply.data.database import DatabaseStream
from nornir_etcd.backups.store import backup_store
from nornir_etcd.etcd.database import Read, current_revision, read_meta
from nornir_etcd.etcd.raft_log import RaftLog
from nornir_etcd.etcd_client.snapshot import CHECKSUM_BYTES
from nornir_etcd.exceptions import BackupError, StepFailed
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.state import ClusterState
from nornir_etcd.observe.disks import read_wal_folder
from nornir_etcd.plan.data.last_backup import missing_writes
from nornir_etcd.ssh.download import DOWNLOAD_CHUNK_BYTES, read_part
from nornir_etcd.unknown import Maybe, Unknown, read_or_unknown
from nornir_etcd.util.threads import ThreadPool

_DAMAGE_REMEDY = "check its disk, and repair the member before you retire the cluster"


def save_last_backup(
    task: Task, before: ClusterState, hosts: Mapping[str, Host], report_progress: Callable[[int, int], None]
) -> Result:
    """Save the database of the host's stopped member as a backup, if it has every acknowledged write.

    Args:
        task: the Nornir task.
        before: the cluster's state before its members were stopped.
        hosts: the cluster's hosts, on none of which a member may run.
        report_progress: called with the bytes of the database that have arrived, and their total.

    Returns:
        The result of `save_backup`.

    Raises:
        StepFailed: the database may lack a write.
        BackupError: the database is damaged, or the store does not work.
        RemoteError: the host could not be read.
    """
    sender = before.member(task.host.name)
    with_data = [member for member in before.members if member.has_data]
    with ThreadPool(len(with_data), "raft logs") as pool:
        readings = pool.map(partial(_read_log, task, hosts), with_data)
        logs = {member.name: log for member, log in zip(with_data, readings, strict=True)}
    log = logs[sender.name]
    if reason := missing_writes(before, sender.name, logs):
        raise StepFailed(
            "no backup was saved, because the database may lack an acknowledged write",
            host=sender.name,
            found=reason,
            remedy="stop the cluster's clients, and run the same command again",
        )
    assert sender.status is not None and isinstance(log, RaftLog)  # noqa: PT018, S101 - `missing_writes` requires both
    read = partial(read_part, task.host, task.nornir.config, sender.paths.database, purpose="read the database")
    try:
        size = read_meta(read).size
        revision = current_revision(read)
    except ValueError as error:
        raise BackupError(sender.paths.database, host=sender.name, found=str(error), remedy=_DAMAGE_REMEDY) from error
    alarms = () if isinstance(sender.endpoint.alarms, Unknown) else sender.endpoint.alarms
    database = DatabaseStream(
        revision=revision,
        status=sender.status._replace(revision=revision, raft_index=log.commit),
        members=before.listed,
        alarms=tuple(sorted({alarm.kind for alarm in alarms})),
        size=size + CHECKSUM_BYTES,
        chunks=_snapshot_chunks(sender, read, size, report_progress),
    )
    store = backup_store(sender.settings)
    job = BackupJob(task, before.cluster, before.observation, hosts, store, database=nullcontext(database))
    return store_backup(job, report_progress)


def _read_log(task: Task, hosts: Mapping[str, Host], member: MemberState) -> Maybe[RaftLog]:
    folder = f"{member.paths.guard}/wal"
    timeout = member.settings.etcd_host_timeout
    try:
        return read_or_unknown(lambda: read_wal_folder(hosts[member.name], task.nornir.config, folder, timeout).log)
    except ValueError as error:
        return Unknown(f"{member.name}: {folder}: {error}")


def _snapshot_chunks(
    member: MemberState, read: Read, size: int, report_progress: Callable[[int, int], None]
) -> Iterator[bytes]:
    """Yield what etcd would send as a snapshot: the pages of the database, and then their SHA-256."""
    checksum = hashlib.sha256()
    for start in range(0, size, DOWNLOAD_CHUNK_BYTES):
        end = min(size, start + DOWNLOAD_CHUNK_BYTES)
        chunk = read(start, end - start)
        if start + len(chunk) != end:
            found = f"only {start + len(chunk)} of its {size} bytes can be read"
            raise BackupError(member.paths.database, host=member.name, found=found, remedy=_DAMAGE_REMEDY)
        checksum.update(chunk)
        report_progress(end, size)
        yield chunk
    yield checksum.digest()
