"""Computes the SHA-256 of a stream, and verifies the checksum at the end of etcd's snapshots."""

import hashlib
from pathlib import Path

from nornir_etcd.exceptions import BackupError

_CHECKSUM_BYTES = hashlib.sha256().digest_size
_SECTOR_BYTES = 512
"""The size of a database page is a multiple of this many bytes. etcd uses the remainder to detect a checksum.

Source: hasChecksum in etcdutl/snapshot/v3_snapshot.go.
"""


def checksum_size(size: int) -> int:
    """Return how many bytes at the end of a database file of this size are its checksum."""
    return _CHECKSUM_BYTES if size > _CHECKSUM_BYTES and size % _SECTOR_BYTES == _CHECKSUM_BYTES else 0


class Checksum:
    """Hashes a stream, and checks whether it ends with the SHA-256 of the data before it, as snapshots of etcd do.

    Source: Snapshot in server/etcdserver/api/v3rpc/maintenance.go (3.4: etcdserver/api/v3rpc/maintenance.go).
    """

    def __init__(self) -> None:
        self.size = 0
        self._digest = hashlib.sha256()
        self._tail = b""

    def update(self, data: bytes | memoryview) -> None:
        """Add the next bytes."""
        self.size += len(data)
        if (surplus := len(self._tail) + len(data) - _CHECKSUM_BYTES) > 0:
            self._digest.update(self._tail[:surplus])
            self._digest.update(memoryview(data)[: max(0, surplus - len(self._tail))])
        self._tail = (self._tail + bytes(data[-_CHECKSUM_BYTES:]))[-_CHECKSUM_BYTES:]

    @property
    def hexdigest(self) -> str:
        """SHA-256 of the data before the last 32 bytes."""
        return self._digest.hexdigest()

    @property
    def sha256(self) -> str:
        """SHA-256 of all data."""
        whole = self._digest.copy()
        whole.update(self._tail)
        return whole.hexdigest()

    @property
    def is_snapshot(self) -> bool:
        """Whether the data are a complete snapshot."""
        return self._has_size_of_snapshot and self._digest.digest() == self._tail

    @property
    def _has_size_of_snapshot(self) -> bool:
        return bool(checksum_size(self.size))

    def check(self, path: Path) -> None:
        """Check that the stream is a complete snapshot.

        Args:
            path: the file, for the error message.

        Raises:
            BackupError: it is empty, truncated or altered.
        """
        if self.is_snapshot:
            return
        cause = f"the SHA-256 of its data ({self.hexdigest}) is not the one in its last 32 bytes"
        if not self._has_size_of_snapshot:
            cause = f"no snapshot has a size of {self.size} bytes"
        remedy = "it is incomplete or damaged: save another backup"
        raise BackupError(f"snapshot {path}", found=cause, remedy=remedy)
