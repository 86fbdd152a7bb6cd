"""The file interfaces, limits and errors that all kinds of backup store share."""

import json
from collections.abc import Callable, Mapping
from io import BytesIO
from typing import Protocol

from nornir_etcd.exceptions import BackupDamaged, BackupError

ABANDONED_SECONDS = 24 * 3600.0
"""Seconds after which an incomplete file cannot belong to a running backup."""
INCOMPLETE_SUFFIX = ".incomplete"
"""The end of a file's name while it is written to a file system. That name also begins with a dot."""
MAX_SMALL_FILE_BYTES = 16 * 1024 * 1024
"""Maximum size of a file that is read into memory at once, such as a manifest or the result of a test restore."""
VERSION_DAYS = 30
"""Days for which the lifecycle rule that `versions_note` suggests keeps a removed file."""


class WritableFile(Protocol):
    """A file that is being written."""

    def write(self, data: bytes, /) -> int:
        """Append data to the file, and return the number of bytes."""


class ReadableFile(Protocol):
    """A file that is being read."""

    def read(self, size: int, /) -> bytes:
        """Return the next bytes, at most `size`; empty at the end."""


class PartReader:
    """Reads a remote file one part after another, so that only one part is in memory.

    Args:
        fetch: takes an offset and a size, and returns these bytes. It returns fewer only at the end of the file.
        part_bytes: the size of a part. The first part is fetched at once, so that a missing file is noticed.
    """

    def __init__(self, fetch: Callable[[int, int], bytes], part_bytes: int) -> None:
        self._fetch = fetch
        self._part_bytes = part_bytes
        self._offset = 0
        self._fetch_next()

    def read(self, size: int, /) -> bytes:
        """Return the next bytes, at most `size`; empty at the end."""
        data = self._part.read(size)
        if not data and size and not self._is_last:
            self._fetch_next()
            return self._part.read(size)
        return data

    def _fetch_next(self) -> None:
        self._part = BytesIO()  # This frees the previous part before the next one arrives.
        data = self._fetch(self._offset, self._part_bytes)
        self._part = BytesIO(data)
        self._offset += len(data)
        self._is_last = len(data) != self._part_bytes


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


def versions_note(place: str, rule: Mapping[str, object], *, has_read_rules: bool) -> str:
    """Return the note for a bucket that keeps removed files as versions, with the lifecycle rule that deletes them."""
    condition = "" if has_read_rules else "unless a rule already deletes them, "
    remedy = f"{condition}add this lifecycle rule, which deletes them after {VERSION_DAYS} days"
    return f"{place} keeps removed files as old versions, so pruning has freed no space; {remedy}: {json.dumps(rule)}"
