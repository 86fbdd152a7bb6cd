"""Holds the data of a restore on the controller, so that it is read and verified only once.

The database is in an unnamed file, and all keys are in memory. So no decrypted copy remains, however the run ends.
"""

import os
import re
import shutil
import tempfile
from collections.abc import Callable, Iterator, Sequence
from contextlib import AbstractContextManager, ExitStack, contextmanager, suppress
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from typing import Any, NamedTuple

from nornir_etcd.backups.archive import unpack_archive
from nornir_etcd.backups.checksum import checksum_size
from nornir_etcd.backups.encryption import identities_in
from nornir_etcd.backups.folder import file_errors
from nornir_etcd.backups.snapshot import Snapshot, file_status, open_snapshot
from nornir_etcd.backups.store import backup_store
from nornir_etcd.backups.stream import CHUNK_BYTES, USABLE_PERCENT
from nornir_etcd.backups.unpack import CreateFile, Write
from nornir_etcd.deployment.files.pod import MAX_FILE_BYTES
from nornir_etcd.etcd.database import file_reader, read_meta
from nornir_etcd.exceptions import BackupError
from nornir_etcd.model.backup_manifest import CONTROLLER, DATABASE, BackupManifest, File
from nornir_etcd.model.key_files import SavedKeys
from nornir_etcd.plan.data.saved_cas import SavedCas
from nornir_etcd.report.figures import size as size_text
from nornir_etcd.settings import Settings


class SnapshotUpload(NamedTuple):
    """A snapshot whose checksums were verified, as the source of an upload.

    Attributes:
        snapshot: the open file.
        sha256: the SHA-256 of the whole file, in hexadecimal.
        own_checksum: the 32 bytes at its end; empty for the database of a data directory, which has no checksum.
    """

    snapshot: Snapshot
    sha256: str
    own_checksum: bytes

    @classmethod
    def of(cls, snapshot: Snapshot, sha256: str) -> SnapshotUpload:
        """Return the source for a snapshot that has just been verified."""
        length = checksum_size(snapshot.size)
        with file_errors(snapshot.path):
            own_checksum = os.pread(snapshot.file.fileno(), length, snapshot.size - length)
        return cls(snapshot._replace(is_verified=True), sha256, own_checksum)

    @property
    def size(self) -> int:
        """The size of the file in bytes."""
        return self.snapshot.size

    def pieces(self, start: int, stop: int) -> Iterator[bytes]:
        """Yield the bytes from `start` to `stop`. Several threads may do this at once.

        Raises:
            BackupError: the file cannot be read, or has become shorter.
        """
        while start < stop:
            with file_errors(self.snapshot.path):
                piece = os.pread(self.snapshot.file.fileno(), min(CHUNK_BYTES, stop - start), start)
            if not piece:
                raise BackupError(self.snapshot.name, found="it has changed while it was read", remedy="run again")
            start += len(piece)
            yield piece


@dataclass(repr=False)
class BackupFiles:
    """The files of a backup besides its database.

    Attributes:
        controller: the files from the controller's certificate folder, by their path in that folder.
        hosts: the files from the hosts, by host and path.
    """

    controller: dict[str, bytes] = field(default_factory=dict)
    hosts: dict[str, dict[str, bytes]] = field(default_factory=dict)

    @contextmanager
    def create_file(self, name: str) -> Iterator[Write]:
        """Yield the function that takes the content of a file in the archive. Other files are discarded."""
        content = bytearray()
        yield len if name == DATABASE else partial(_keep_start, content)
        if name.startswith(f"{CONTROLLER}/"):
            self.controller[name.removeprefix(f"{CONTROLLER}/")] = bytes(content)
        elif parts := re.fullmatch("hosts/([^/]+)(/.+)", name):
            self.hosts.setdefault(parts[1], {})[parts[2]] = bytes(content)


def read_backup_files(
    settings: Settings,
    manifest: BackupManifest,
    begin: Callable[[int], Callable[[int], None]],
    identities: Sequence[Any],
) -> BackupFiles:
    """Download and verify a backup, without keeping its database. For the rest, see `UnpackedData.read_backup`."""
    files = BackupFiles()
    _unpack(settings, manifest, files.create_file, begin, identities)
    return files


def _unpack(
    settings: Settings,
    manifest: BackupManifest,
    create_file: CreateFile,
    begin: Callable[[int], Callable[[int], None]],
    identities: Sequence[Any],
) -> None:
    progress = begin(manifest.archive.size if manifest.archive else 0)
    store = backup_store(settings)
    unpack_archive(store, manifest, _identity(settings), create_file, progress, key_archive_identities=identities)


class UnpackedData:
    """The data that one run restores to one cluster. It is empty until a file or a backup is read.

    Attributes:
        database: the database.
        files: the other files of the backup.
        cas: the CAs that the controller's folder gets, from this backup or another; None if it gets none.
        apiserver_keys: the keys that the API servers may get, from this backup or another.
    """

    def __init__(self) -> None:
        self.database: SnapshotUpload | None = None
        self.files = BackupFiles()
        self.cas: SavedCas | None = None
        self.apiserver_keys = SavedKeys()
        self._opened = ExitStack()

    def close(self) -> None:
        """Release the database and its space."""
        self.database = None
        self._opened.close()

    def read_file(
        self, settings: Settings, path: Path, name: str, begin: Callable[[int], Callable[[int], None]]
    ) -> SnapshotUpload:
        """Unpack and verify the snapshot in a file or folder.

        Args:
            settings: the cluster's settings.
            path: the file or folder.
            name: what messages call it.
            begin: called with the bytes of each pass. Returns a function that is then called with the bytes read.

        Raises:
            BackupError: see `open_snapshot`.
        """
        self.close()
        identities = partial(identities_in, _identity(settings), ())
        snapshot = self._opened.enter_context(open_snapshot(path, name, identities, begin(file_status(path).st_size)))
        self.database = SnapshotUpload.of(snapshot, snapshot.verified_sha256(begin(snapshot.size)))
        return self.database

    def read_backup(
        self,
        settings: Settings,
        manifest: BackupManifest,
        begin: Callable[[int], Callable[[int], None]],
        identities: Sequence[Any] = (),
    ) -> SnapshotUpload:
        """Download, unpack and verify a whole backup, unless that is already done. See `read_file` for `begin`.

        The backup's key archive is only read with `identities`, its private keys.

        Raises:
            BackupError: the backup is damaged, the private key is wrong, the store does not work, or there is no space.
        """
        if self.database is not None:
            return self.database
        self.close()  # An earlier attempt may have failed.
        entry = database_entry(manifest)
        folder = folder_with_room(settings, entry.size)
        with file_errors(folder):
            file = self._opened.enter_context(tempfile.TemporaryFile(dir=folder, buffering=0))  # noqa: SIM115 - see close
        files = BackupFiles()

        @contextmanager
        def create_database() -> Iterator[Write]:
            with file_errors(folder), os.fdopen(file.fileno(), "wb", closefd=False) as buffered:
                yield file_errors(folder)(buffered.write)

        def create_file(name: str) -> AbstractContextManager[Write]:
            return create_database() if name == DATABASE else files.create_file(name)

        _unpack(settings, manifest, create_file, begin, identities)
        is_big_endian = False
        with file_errors(folder), suppress(ValueError):  # If it is no database, etcd's restore tool reports that.
            is_big_endian = read_meta(file_reader(file)).layout.is_big_endian
        path = Path(f"/proc/self/fd/{file.fileno()}")
        snapshot = Snapshot(file, f"backup {manifest.backup.id}", path, entry.size, is_big_endian)
        self.database = SnapshotUpload.of(snapshot, entry.sha256)
        self.files = files
        return self.database


def _keep_start(content: bytearray, chunk: bytes) -> None:
    """Append to a file in memory until it is too large to be parsed, so that a forged file cannot fill the memory."""
    content.extend(chunk[: max(0, MAX_FILE_BYTES + 1 - len(content))])


def database_entry(manifest: BackupManifest) -> File:
    """Return the entry for the database in a backup's manifest, or raise BackupError."""
    entry = next((file for file in manifest.files if file.name == DATABASE), None)
    if entry is None:
        raise BackupError(f"backup {manifest.backup.id} has no file {DATABASE}", remedy="use another backup")
    return entry


def folder_with_room(settings: Settings, size: int) -> Path:
    """Return a folder in which to unpack a database. The workspace comes first, because TMPDIR is often in memory.

    Raises:
        BackupError: neither has enough space.
    """
    certificates = Path(settings.generate_certs_dir).absolute()
    folders = [next(filter(os.path.isdir, (certificates, *certificates.parents)))]
    with suppress(OSError):  # gettempdir() raises if no folder can be written.
        folders.append(Path(tempfile.gettempdir()))
    needed = size * 100 // USABLE_PERCENT
    reasons = []
    for folder in dict.fromkeys(folders):
        if not os.access(folder, os.W_OK):
            reasons.append(f"no permission to write in {folder}")
            continue
        with file_errors(folder):
            free = shutil.disk_usage(folder).free
        if free >= needed:
            return folder
        reasons.append(f"{size_text(free)} in {folder}")
    raise BackupError(
        "the controller has no room to unpack the backup",
        expected=f"{size_text(needed)} free",
        found=" and ".join(reasons),
        remedy="free space there, or set TMPDIR to a folder on another disk",
    )


def _identity(settings: Settings) -> Path | None:
    return Path(settings.etcd_backup_identity) if settings.etcd_backup_identity else None
