"""The file interfaces, limits and errors that all kinds of backup store share."""

from typing import Protocol

from nornir_etcd.exceptions import BackupDamaged, BackupError

ABANDONED_SECONDS = 24 * 3600.0
"""Seconds after which an incomplete file cannot belong to a running backup."""
MAX_SMALL_FILE_BYTES = 16 * 1024 * 1024
"""Maximum size of a file that is read into memory at once, such as a manifest or the result of a test restore."""


class WritableFile(Protocol):
    """A file that is being written."""

    def write(self, data: bytes, /) -> int:
        """Append data to the file, and return the number of bytes."""


class ReadableFile(Protocol):
    """A file that is being read."""

    def read(self, size: int, /) -> bytes:
        """Return the next bytes, at most `size`; empty at the end."""


def read_small(file: ReadableFile, path: str) -> bytes:
    """Return the content of a file of at most `MAX_SMALL_FILE_BYTES`.

    Raises:
        BackupDamaged: the file is larger. Callers treat it like any damaged file, and still see the other backups.
    """
    content = bytearray()
    while chunk := file.read(MAX_SMALL_FILE_BYTES + 1 - len(content)):
        content += chunk
    if len(content) > MAX_SMALL_FILE_BYTES:
        raise BackupDamaged(
            path, found=f"it is larger than {MAX_SMALL_FILE_BYTES // 2**20} MiB, so it is not a file of a backup"
        )
    return bytes(content)


def missing_file_error(path: str) -> BackupDamaged:
    """Return the error for a file that does not exist."""
    return BackupDamaged(path, found="no such file", remedy="list the backups that exist")


def existing_file_error(path: str) -> BackupError:
    """Return the error for a file that exists already."""
    return BackupError(path, found="the file already exists", remedy="run again")
