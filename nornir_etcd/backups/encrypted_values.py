"""Counts the values in a snapshot by the provider and key with which API servers have encrypted them."""

from collections.abc import Callable

from nornir_etcd.backups.contents import SnapshotContents
from nornir_etcd.backups.snapshot import Snapshot
from nornir_etcd.etcd.encryption_counts import EncryptionCount, EncryptionTally
from nornir_etcd.etcd.keys import locate_key


def count_encryption(snapshot: Snapshot, report_progress: Callable[[int], None]) -> tuple[EncryptionCount, ...]:
    """Count the current values by how they are encrypted, without decrypting any. `EncryptionTally` defines the rows.

    Args:
        snapshot: the database.
        report_progress: called with the number of bytes of the file that have been read.

    Raises:
        BackupError: the file is damaged, or TMPDIR is full.
        OSError: it cannot be read.
    """
    contents = SnapshotContents(snapshot, report_progress)
    tally = EncryptionTally(contents.prefixes)
    folder = None
    for key, size, _, _, header in contents:
        if size and header is not None:
            if (key_folder := key[: key.rfind(b"/") + 1]) != folder:
                folder = key_folder
                prefix = contents.prefixes.prefix_of(folder)
                tally.enter_folder(prefix, locate_key(key, prefix))
            tally.count(key, header)
    return tally.rows()
