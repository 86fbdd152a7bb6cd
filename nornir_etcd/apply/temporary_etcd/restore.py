"""Runs a test restore: restores a backup into a temporary etcd, and compares the data with the backup's manifest.

A test restore changes nothing in the cluster.
"""

from __future__ import annotations

import os
import re
import shutil
import subprocess
import time
from collections.abc import Callable
from contextlib import AbstractContextManager, suppress
from datetime import UTC, datetime
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

from nornir.core import Nornir

from nornir_etcd.apply.temporary_etcd.host_scripts import RestoreJob
from nornir_etcd.apply.temporary_etcd.on_controller import WAL_BYTES, EtcdBinaries, RestoredEtcd, restore_on_controller
from nornir_etcd.apply.temporary_etcd.on_host import restore_beside_member, restore_on_host
from nornir_etcd.apply.temporary_etcd.scratch import NO_SPACE_REMEDY, ScratchDirectory
from nornir_etcd.backups import archive
from nornir_etcd.backups.catalogue import recording_failure, save_test_restore_result
from nornir_etcd.backups.encrypted_values import count_encryption
from nornir_etcd.backups.folder import RESERVE_BYTES
from nornir_etcd.backups.snapshot import open_snapshot
from nornir_etcd.backups.store import Store, backup_store
from nornir_etcd.etcd.encryption_counts import EncryptionCount
from nornir_etcd.etcd.numbers import NO_QUOTA
from nornir_etcd.etcd.versions import Version, parse_version
from nornir_etcd.etcd_client import membership_rpc, rpc
from nornir_etcd.exceptions import BackupDamaged, BackupError, EtcdRefused, InventoryError, NornirEtcdError
from nornir_etcd.model.backup_manifest import DATABASE, FULL_QUOTA_REMEDY, BackupManifest, RestoreTestResult
from nornir_etcd.model.cluster import Cluster
from nornir_etcd.model.in_place import settings_for_release
from nornir_etcd.model.observation import ClusterObservation
from nornir_etcd.plan.stop_start.base import tools_of
from nornir_etcd.report.figures import plural
from nornir_etcd.report.usage.encryption import secrets_text

if TYPE_CHECKING:
    from etcd3 import MultiEndpointEtcd3Client

    Restore = Callable[[ScratchDirectory, Path], AbstractContextManager[RestoredEtcd]]
    """A function that restores a snapshot file from the scratch directory, and connects to the temporary etcd."""

USE_ANOTHER_BACKUP = "use another backup, and find out why this one differs"
_VERSION_SECONDS = 20.0
_VERSION_LINE = r"(?m)^(?:etcd|etcdutl|etcdctl) [Vv]ersion: (\S+)"


def run_test_restore(
    nr: Nornir,
    cluster: Cluster,
    manifest: BackupManifest,
    report_progress: Callable[[int], None] = lambda _: None,
    observation: ClusterObservation | None = None,
) -> RestoreTestResult:
    """Restore a backup into a temporary etcd, compare the data with its manifest, and store the result.

    It is restored on the host that etcd_rehearsal_host names; else on the controller, if PATH has etcd of the same
    minor release; else on a member's host. `verify`, its metrics and `backup list` show whether it has passed.

    Args:
        nr: Nornir with the whole inventory.
        cluster: the cluster (`clusters_in`).
        manifest: the backup's manifest (`nornir_etcd.backups.catalogue.read_backup_manifest`).
        report_progress: called with the number of bytes of the backup that were read.
        observation: a recent observation of the cluster, from which to choose a member's host.

    Raises:
        BackupDamaged: the restored data is not that of the cluster.
        BackupNotTested: none of these machines can restore it.
        BackupError: the backup could not be restored for another reason.
        InventoryError: etcd_rehearsal_host is not in the inventory.
    """
    settings = cluster.members[0].settings
    store = backup_store(settings)
    name = settings.etcd_rehearsal_host
    identity = Path(settings.etcd_backup_identity) if settings.etcd_backup_identity else None
    quota = manifest.quota or NO_QUOTA  # A guessed quota could fail a good backup.
    release = parse_version(manifest.etcd_version)
    sha256 = next((file.sha256 for file in manifest.files if file.name == DATABASE), "")
    job = RestoreJob(release, _database_size(manifest), sha256, quota, settings.etcd_snapshot_timeout)
    timeout = job.work_seconds
    binaries = None if name else _find_installed_binaries(job.release)
    if binaries:
        restore: Restore = partial(restore_on_controller, programs=binaries, quota=quota, timeout=timeout)
    elif not name:
        members = {member.name for member in cluster.members}
        of_cluster = nr.filter(filter_func=lambda host: host.name in members)
        restore = partial(restore_beside_member, of_cluster, cluster, job, observation=observation)
    elif name in nr.inventory.hosts:
        settings = settings_for_release(cluster.members[0], job.release, manifest.image)
        restore = partial(restore_on_host, nr.inventory.hosts[name], nr.config, settings, job)
    else:
        raise InventoryError(f"etcd_rehearsal_host: expected a host of the inventory, found {name!r}")
    # Without the key, nothing is learnt about an encrypted backup.
    recorded = BackupDamaged if manifest.recipients and not identity else BackupError
    with recording_failure(store, manifest.backup, recorded):
        result = restore_and_compare(
            store,
            manifest,
            restore,
            identity=identity,
            timeout=timeout,
            on_host=not binaries,
            report_progress=report_progress,
        )
    save_test_restore_result(store, manifest.backup, result)
    return result


def _find_installed_binaries(version: Version) -> EtcdBinaries | None:
    """Find etcd and its restore tool in PATH. Return None unless both belong to the release series of `version`.

    The controller only runs etcd binaries that the user has installed there.
    """
    etcd = shutil.which("etcd")
    if etcd is None or not _has_release_series([etcd, "--version"], version):
        return None
    tools = filter(None, map(shutil.which, tools_of(version)))
    return next(
        (EtcdBinaries((etcd,), (tool,)) for tool in tools if _has_release_series([tool, "version"], version)), None
    )


def _has_release_series(command: list[str], version: Version) -> bool:
    """Run a binary's version command, and return whether it reports the release series of `version`."""
    environment = {"PATH": os.environ.get("PATH", os.defpath), "ETCDCTL_API": "3"}
    with suppress(OSError, subprocess.TimeoutExpired, ValueError):
        completed = subprocess.run(  # noqa: S603 - the user's own program
            command, capture_output=True, timeout=_VERSION_SECONDS, check=False, env=environment
        )
        release = re.search(_VERSION_LINE, completed.stdout.decode(errors="replace"))
        return release is not None and parse_version(release[1]).series == version.series
    return False


def describe_test_restore(manifest: BackupManifest, result: RestoreTestResult) -> str:
    """Return the one-line message for a successful test restore."""
    data = f"{plural(manifest.keys, 'key')} at revision {manifest.revision}"
    line = f"test restore passed in {result.seconds:.1f} s: {data}, with the same hash as when it was saved"
    if result.encryption is None:
        return f"{line}; its Secrets were not counted (`nornir-etcd usage --from {manifest.backup.id}` does that)"
    return "; ".join(filter(None, (line, secrets_text(result.encryption))))


def restore_and_compare(  # noqa: PLR0913 - backup, programs and progress
    store: Store,
    manifest: BackupManifest,
    restore: Restore,
    *,
    identity: Path | None,
    timeout: float,
    on_host: bool = False,
    report_progress: Callable[[int], None] = lambda _: None,
) -> RestoreTestResult:
    """Restore a backup into a temporary etcd, compare revision, keys and hash with its manifest, and count its values.

    Nothing is left behind, and no running etcd is disturbed.

    Args:
        store: the store with the backup.
        manifest: the backup's manifest.
        restore: restores a snapshot in a folder on the controller, and connects to the temporary etcd.
        identity: file with the private key, if the backup is encrypted.
        timeout: seconds for each answer of etcd.
        on_host: whether that etcd runs on a host, so that the controller needs no space for its data.
        report_progress: called with the number of bytes that were read.

    Raises:
        BackupDamaged: the backup is damaged, or has other data than its manifest.
        BackupError: the backup could not be restored.
    """
    start = time.monotonic()
    unpacked = sum(file.size for file in manifest.files)
    extra = RESERVE_BYTES if on_host else WAL_BYTES + _database_size(manifest)
    try:
        with ScratchDirectory(unpacked + extra) as scratch:
            files = archive.fetch(store, manifest, identity, scratch.folder / "backup", report_progress)
            fetched = time.monotonic()
            encryption = _try_count_encryption(files[DATABASE])  # Count first, because the restore deletes the file.
            start += time.monotonic() - fetched  # Exclude the counting, which a real restore does not do.
            with restore(scratch, files[DATABASE]) as (client, host):
                _compare_with_manifest(client, manifest, timeout)
                _check_accepts_writes(client, timeout)
    except NornirEtcdError as error:
        subject = f"backup {manifest.backup.id} of {manifest.cluster}: test restore failed"
        problem = ": ".join(filter(None, (subject, error.host, error.thing)))
        kind = type(error) if isinstance(error, BackupError) else BackupError
        is_full = not error.host and "no space left on device" in error.found.lower()
        remedy = error.remedy or (NO_SPACE_REMEDY if is_full else "")
        raise kind(problem, expected=error.expected, found=error.found, remedy=remedy) from error
    seconds = round(time.monotonic() - start, 1)
    return RestoreTestResult(at=datetime.now(tz=UTC), seconds=seconds, host=host, encryption=encryption)


def _database_size(manifest: BackupManifest) -> int:
    return sum(file.size for file in manifest.files if file.name == DATABASE)


def _try_count_encryption(database: Path) -> tuple[EncryptionCount, ...] | None:
    """Count the values of a database that `archive.fetch` has verified, by how they are encrypted.

    Return None if that fails, as with a full TMPDIR, because the test restore can still succeed.
    """
    with suppress(BackupError, OSError), open_snapshot(database, DATABASE, list, lambda _: None) as snapshot:
        return count_encryption(snapshot._replace(is_verified=True), lambda _: None)
    return None


def _compare_with_manifest(client: MultiEndpointEtcd3Client, manifest: BackupManifest, timeout: float) -> None:
    """Compare the data of a restored etcd with a backup's manifest.

    Args:
        client: a connection to the restored etcd, as a user who may read everything.
        manifest: the manifest.
        timeout: seconds for each answer. etcd reads the whole database to compute the hash.

    Raises:
        BackupDamaged: the data differs.
        EtcdError: etcd does not answer.
    """
    revision = rpc.member_status(client, timeout=timeout).revision
    first = manifest.revision
    last = manifest.last_revision
    # A restored etcd deletes the keys of leases that expire, so its revision may already have grown.
    if revision < first or (revision > last and rpc.has_changed(client, since=last, timeout=timeout)):
        expected = f"revision {first}" if first == last else f"a revision from {first} to {last}"
        raise BackupDamaged("", expected=expected, found=f"revision {revision}", remedy=USE_ANOTHER_BACKUP)
    # In a backup taken right after a restore, the newest revision is also the compact revision. Some releases (3.5.1)
    # refuse that revision by its number, so it is requested as 0.
    hashed = rpc.hash_kv(client, revision=0 if revision == first else first, timeout=timeout)
    if hashed.revision != first:
        hashed = rpc.hash_kv(client, revision=first, timeout=timeout)
    keys = rpc.count_keys(client, revision=first, timeout=timeout)
    expected = _describe_data(manifest.keys, manifest.hash_kv, manifest.compact_revision)
    restored = _describe_data(keys, hashed.hash, hashed.compact_revision)
    if restored != expected:
        raise BackupDamaged(
            f"its data at revision {first}", expected=expected, found=restored, remedy=USE_ANOTHER_BACKUP
        )


def _check_accepts_writes(client: MultiEndpointEtcd3Client, timeout: float) -> None:
    """Check that a restored etcd accepts a write, as clients need it to after a real restore.

    Raises:
        BackupError: etcd refuses the write.
    """
    membership_rpc.disarm_alarms_of_removed_members(client, timeout=timeout)
    try:
        rpc.call_etcd(client, "KV/Txn", timeout, success=[{"request_put": {"key": b"rehearsal"}}])
    except EtcdRefused as error:
        raise BackupError("the restored etcd refuses writes", found=error.found, remedy=FULL_QUOTA_REMEDY) from error


def _describe_data(keys: int, hash_kv: int, compacted: int) -> str:
    """Describe the key count, hash and compact revision as a text, by which backup and restored data are compared.

    A compact revision of -1 or 0 is omitted, because both mean that etcd has never compacted.
    """
    facts = f"{plural(keys, 'key')} with hash {hash_kv}"
    return f"{facts} and compact revision {compacted}" if compacted > 0 else facts
