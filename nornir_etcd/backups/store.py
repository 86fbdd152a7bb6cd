"""Where backups are stored: a local folder, a bucket or an SFTP server. Files appear whole or not at all."""

from collections.abc import Callable
from contextlib import AbstractContextManager
from pathlib import Path
from pkgutil import resolve_name
from typing import Protocol, cast

from nornir_etcd.backups.files import ReadableFile, WritableFile
from nornir_etcd.backups.watched import WatchedFolder
from nornir_etcd.exceptions import BackupError
from nornir_etcd.settings.backups import AZURE, GOOGLE, S3, SFTP
from nornir_etcd.settings.defaults import Settings
from nornir_etcd.util.installation import install_command

_BUCKET_STORES = {
    S3: ("nornir_etcd.backups.s3:S3Store", "boto3"),
    AZURE: ("nornir_etcd.backups.azure:AzureStore", "adlfs"),
    GOOGLE: ("nornir_etcd.backups.google:GoogleStore", "gcsfs"),
}
"""The class for each kind of bucket, and the package that it needs. These packages are extras."""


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

    def space_note(self, removed: str) -> str:
        """Return a note if removing this file has freed no space, as in a bucket with versions; otherwise "".

        This never raises: if the store does not show it, or this user may not look, there is no note.
        """


def backup_store(settings: Settings) -> Store:
    """Return the store that the settings name.

    Raises:
        BackupError: the store's library is not installed, or its credentials cannot be used.
    """
    place = settings.etcd_backup_store
    if place.startswith(SFTP):
        from nornir_etcd.backups.sftp import SftpStore  # noqa: PLC0415 - it loads netmiko

        return SftpStore(place, settings.ssh_config)
    for scheme, (name, package) in _BUCKET_STORES.items():
        if place.startswith(scheme):
            return _bucket_class(name, scheme, package)(place, settings.etcd_backup_endpoint)
    return WatchedFolder(Path(place))


def _bucket_class(name: str, scheme: str, package: str) -> Callable[[str, str | None], Store]:
    try:
        return cast("Callable[[str, str | None], Store]", resolve_name(name))
    except ImportError as error:
        remedy = f"install it with `{install_command(package)}`"
        raise BackupError("etcd_backup_store", found=f"{scheme} needs the package {package}", remedy=remedy) from error
