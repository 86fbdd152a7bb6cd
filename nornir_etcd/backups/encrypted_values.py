"""Counts the values in a snapshot by the provider and key with which API servers have encrypted them."""

from collections.abc import Callable

from nornir_etcd.backups.contents import Contents
from nornir_etcd.backups.snapshot import Snapshot
from nornir_etcd.report.data.encryption import EncryptionCount
from nornir_etcd.report.usage.tally import Tally


def count_encryption(snapshot: Snapshot, tell: Callable[[int], None]) -> tuple[EncryptionCount, ...]:
    """Return how the keys that exist are stored. For the rows, see `EncryptionTally`. Nothing is decrypted.

    Args:
        snapshot: the database.
        tell: called with the bytes of the file that have been read.

    Raises:
        BackupError: the file is damaged, or TMPDIR is full.
        OSError: it cannot be read.
    """
    contents = Contents(snapshot, tell)
    return Tally(contents, contents.prefixes).encryption.rows()
