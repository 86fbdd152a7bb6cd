"""Where backups are stored: a folder on the controller, or an S3 bucket. Files appear whole or not at all."""

from contextlib import AbstractContextManager
from pathlib import Path
from typing import Protocol

from nornir_etcd.backups.files import ReadableFile, WritableFile
from nornir_etcd.backups.watched import WatchedFolder
from nornir_etcd.settings.backups import S3
from nornir_etcd.settings.defaults import Settings


class Store(Protocol):
    """A store of backups. Paths are relative to it. Every method raises BackupError if the store does not work."""

    @property
    def place(self) -> str:
        """The folder or URL of the store, for messages."""

    def names(self, folder: str) -> tuple[str, ...]:
        """Return the names of the complete files in a folder, and none if the folder does not exist."""

    def folders(self) -> tuple[str, ...]:
        """Return the names of the store's folders, one for each cluster."""

    def room(self, folder: str) -> int | None:
        """Return the free bytes for a new file in a folder; None if there is no limit."""

    def read(self, path: str) -> bytes:
        """Return the content of a small file, such as a manifest."""

    def reading(self, path: str) -> AbstractContextManager[ReadableFile]:
        """Open a file for reading, and close it after the block."""

    def writing(self, path: str) -> AbstractContextManager[WritableFile]:
        """Create a file, which appears when the block ends without an error. An existing file is never replaced.

        This also removes the incomplete files that interrupted runs left in the same folder.
        """

    def put(self, path: str, content: bytes) -> None:
        """Write a small file, atomically replacing any file with that path."""

    def remove(self, path: str) -> None:
        """Remove a file, if it exists."""

    def remove_abandoned(self, folder: str) -> None:
        """Remove the incomplete files of interrupted runs from a folder. Files that are still being written stay."""


def backup_store(settings: Settings) -> Store:
    """Return the store that the settings name.

    Raises:
        BackupError: it is an S3 store, and its library is not installed.
    """
    if settings.etcd_backup_store.startswith(S3):
        from nornir_etcd.backups.s3 import S3Store  # noqa: PLC0415 - boto3 is an extra

        return S3Store(settings.etcd_backup_store, settings.etcd_backup_endpoint)
    return WatchedFolder(Path(settings.etcd_backup_store))
