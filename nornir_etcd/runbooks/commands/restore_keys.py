"""Finds out before a restore whether the API servers have the keys to decrypt the restored data."""

from contextlib import suppress
from functools import partial

from nornir_etcd.apply.data.unpacked import UnpackedData
from nornir_etcd.backups.catalogue import read_test_restore_result
from nornir_etcd.backups.encrypted_values import count_encryption
from nornir_etcd.backups.store import backup_store
from nornir_etcd.engine.progress import progress_callback
from nornir_etcd.engine.situation import Situation
from nornir_etcd.etcd.encryption_counts import EncryptionCount
from nornir_etcd.exceptions import BackupError, one_line
from nornir_etcd.observe.encryption import read_keys
from nornir_etcd.plan.data.progress import interrupted_hosts
from nornir_etcd.plan.data.restoration import Restoration
from nornir_etcd.plan.data.restore_keys import key_warnings


def with_key_warnings(situation: Situation, restoration: Restoration) -> Restoration:
    """Return the restoration with warnings about missing encryption keys. These never refuse the restore.

    Raises:
        StepFailed: the run was interrupted.
    """
    if interrupted_hosts(situation.state):  # The restore is already confirmed, and etcd may be down until it continues.
        return restoration
    if restoration.controller_refusal:  # The backup cannot be read, and the plan says why.
        return restoration
    try:
        counts = _read_encryption_counts(situation, restoration)
    except (BackupError, OSError) as error:
        return restoration._replace(uncounted=one_line(error))
    servers = read_keys(situation.nr, situation.state) if counts else ()
    return restoration._replace(key_warnings=tuple(key_warnings(counts, servers)))


def _read_encryption_counts(situation: Situation, restoration: Restoration) -> tuple[EncryptionCount, ...]:
    """Return how the values are encrypted, as the backup's test restore has counted, or else by reading all data."""
    cluster = situation.cluster
    settings = cluster.members[0].settings
    begin = partial(progress_callback, situation.announce, cluster.name, interrupted=situation.run.interrupted)
    data = situation.desired.get(UnpackedData)
    if manifest := restoration.manifest:
        with suppress(BackupError):
            restore_result = read_test_restore_result(backup_store(settings), manifest.backup)
            if restore_result is not None and restore_result.encryption is not None:
                return restore_result.encryption
        data.read_backup(settings, manifest, begin)  # The restore uses this copy too.
    return count_encryption(data.database.snapshot, begin(restoration.size)) if data.database else ()
