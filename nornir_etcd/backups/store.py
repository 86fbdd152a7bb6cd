"""Where backups are stored: a folder on the controller, or an S3 bucket. Files appear whole or not at all."""

from contextlib import AbstractContextManager
from pathlib import Path
from typing import Protocol

from nornir_etcd.backups.files import Input, Output
from nornir_etcd.backups.watched import WatchedFolder
from nornir_etcd.settings.backups import S3
from nornir_etcd.settings.defaults import Settings


class Store(Protocol):
    """A store of backups. Paths are relative to it. Every method raises BackupError if the store does not work."""

    @property
    def place(self) -> str:
        """Its folder or URL, for messages."""

    def names(self, folder: str) -> tuple[str, ...]:
        """Return the names of the complete files in a folder, and none if the folder does not exist."""

    def folders(self) -> tuple[str, ...]:
        """Return the names of its folders: one for each cluster."""

    def room(self, folder: str) -> int | None:
        """Return the free bytes for a new file in a folder; None if there is no limit."""

    def read(self, path: str) -> bytes:
        """Return a small file."""

    def reading(self, path: str) -> AbstractContextManager[Input]:
        """Open a file."""

    def writing(self, path: str) -> AbstractContextManager[Output]:
        """Create a file, which appears when the block ends without an error. It never replaces another one.

        Removes what interrupted runs left in its folder.
        """

    def put(self, path: str, content: bytes) -> None:
        """Write a small file. It may replace another one, in one step."""

    def remove(self, path: str) -> None:
        """Remove a file, if it exists."""

    def remove_abandoned(self, folder: str) -> None:
        """Remove the incomplete files of interrupted runs from a folder. Those of running ones stay."""


def backup_store(settings: Settings) -> Store:
    """Return the store that the settings name.

    Raises:
        BackupError: it is an S3 store, and its library is not installed.
    """
    if settings.etcd_backup_store.startswith(S3):
        from nornir_etcd.backups.s3 import S3Store  # noqa: PLC0415 - boto3 is an extra

        return S3Store(settings.etcd_backup_store, settings.etcd_backup_endpoint)
    return WatchedFolder(Path(settings.etcd_backup_store))
