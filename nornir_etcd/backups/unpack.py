"""Unpacks the archive of a backup while it arrives, and verifies each file."""

import json
import tarfile
from collections.abc import Callable, Generator, Iterator
from compression import zstd
from contextlib import AbstractContextManager, contextmanager, suppress
from datetime import datetime
from pathlib import Path, PurePosixPath

from nornir_etcd.backups.checksum import Checksum
from nornir_etcd.backups.folder import file_errors
from nornir_etcd.exceptions import BackupDamaged, BackupError
from nornir_etcd.model.backup_manifest import DATABASE, BackupManifest
from nornir_etcd.report.figures import plural
from nornir_etcd.signers import private_files

type Write = Callable[[memoryview], object]
type CreateFile = Callable[[str], AbstractContextManager[Write]]
"""A function that gets the name of a file in an archive, and yields the function that consumes its content."""
_CHUNK_BYTES = 1024 * 1024
"""Maximum number of bytes to decompress at once: a few bytes can become gigabytes."""
_MAX_COPY_BYTES = 16 * _CHUNK_BYTES


def tar_header(name: str, mode: int, size: int, time: datetime) -> bytes:
    """Return the tar header for a file.

    Raises:
        BackupError: the name leads out of the folder where it is unpacked.
    """
    path = PurePosixPath(name)
    if not name.isprintable() or name != str(path) or path.is_absolute() or not path.parts or ".." in path.parts:
        raise BackupError(f"file name {name!r} is not a path below the folder")
    entry = tarfile.TarInfo(name)
    entry.mode = mode
    entry.size = size
    entry.mtime = int(time.timestamp())
    return entry.tobuf(tarfile.GNU_FORMAT)


def tar_padding(size: int) -> bytes:
    """Return the zero bytes that pad a file of this size to a whole number of tar blocks."""
    return bytes(-size % tarfile.BLOCKSIZE)


def damaged_backup_error(where: str, expected: str, actual: str) -> BackupDamaged:
    """Return the error for a damaged backup."""
    return BackupDamaged(where, expected=expected, found=actual, remedy="the backup is damaged: use another one")


class ArchiveUnpacker:
    """An output stream that unpacks and verifies the compressed tar that is written to it.

    The names, order and sizes of the files are taken from the manifest, not from the tar's headers.

    Args:
        manifest: the backup's manifest.
        create_file: called for each file. Its content can only be trusted after `finish`.
    """

    def __init__(self, manifest: BackupManifest, create_file: CreateFile) -> None:
        self._name = f"backup {manifest.backup.id} of {manifest.cluster}"
        self._manifest = manifest
        self._create_file = create_file
        self._is_complete = False
        self._cluster_in_copy = ""
        self._zstd = zstd.ZstdDecompressor()
        self._parts = self._parts_of_tar()
        self._missing_bytes, self._consume = next(self._parts)

    def write(self, data: bytes, /) -> int:
        """Decompress and unpack the next bytes of the archive.

        Raises:
            BackupError: they are damaged, or a file cannot be written.
        """
        try:
            self._unpack(self._zstd.decompress(data, _CHUNK_BYTES))
            while not (self._zstd.needs_input or self._zstd.eof):
                self._unpack(self._zstd.decompress(b"", _CHUNK_BYTES))
        except (zstd.ZstdError, EOFError) as error:
            raise damaged_backup_error(self._name, "data compressed with zstd", "other data") from error
        return len(data)

    def finish(self) -> None:
        """Check that the whole archive has arrived.

        Raises:
            BackupError: files are missing, or the archive belongs to another cluster.
        """
        if not self._is_complete or not self._zstd.eof:
            raise damaged_backup_error(self._name, plural(len(self._manifest.files), "file"), "a truncated archive")
        # Anyone who writes to the store can put an encrypted archive under the name of another cluster, whose hosts
        # would then get its data. They cannot change the copy of the manifest inside it.
        if self._manifest.recipients and self._cluster_in_copy != self._manifest.cluster:
            raise damaged_backup_error(self._name, "an archive of this cluster", "that of another one")

    def close(self) -> None:
        """Close the file that is being written."""
        with suppress(BackupError):  # Closing fails on a full disk, which `write` has already reported.
            self._parts.close()

    def _unpack(self, data: bytes) -> None:
        unread = memoryview(data)
        while unread and not self._is_complete:
            part = unread[: self._missing_bytes]
            unread = unread[self._missing_bytes :]
            self._consume(part)
            self._missing_bytes -= len(part)
            while not self._missing_bytes and not self._is_complete:
                self._missing_bytes, self._consume = next(self._parts)

    def _parts_of_tar(self) -> Generator[tuple[int, Write]]:
        """Yield the size of each part of the tar, and the function that consumes the part. Verify each file after it.

        Headers and padding are passed to `len`, which discards them.
        """
        for file in self._manifest.files:
            yield len(tar_header(file.name, file.mode, file.size, self._manifest.created_at)), len
            checksum = Checksum()
            with self._create_file(file.name) as write:

                def consume(part: memoryview, checksum: Checksum = checksum, write: Write = write) -> None:
                    checksum.update(part)
                    write(part)

                yield file.size, consume
            if checksum.sha256 != file.sha256:
                raise damaged_backup_error(f"{file.name} in {self._name}", f"SHA-256 {file.sha256}", checksum.sha256)
            if file.name == DATABASE and not checksum.is_snapshot:
                raise damaged_backup_error(
                    f"{file.name} in {self._name}", "", "the snapshot does not match its own SHA-256"
                )
            yield len(tar_padding(file.size)), len
        if self._manifest.recipients:
            yield from self._parts_of_copy()
        self._is_complete = True
        yield 0, len

    def _parts_of_copy(self) -> Generator[tuple[int, Write]]:
        """Yield the parts of the manifest's copy, which follows the files, and keep the name of its cluster."""
        block = bytearray()
        content = bytearray()
        yield tarfile.BLOCKSIZE, block.extend
        with suppress(tarfile.HeaderError):
            size = tarfile.TarInfo.frombuf(bytes(block), "utf-8", "replace").size
            yield max(0, min(size, _MAX_COPY_BYTES)), content.extend
        with suppress(ValueError, TypeError, KeyError, RecursionError):
            self._cluster_in_copy = json.loads(content)["cluster"]


@contextmanager
def files_in(folder: Path, paths: dict[str, Path]) -> Iterator[CreateFile]:
    """Yield a function that creates private files in a folder and adds them to `paths`. After an error, remove them."""

    @contextmanager
    def create_file(name: str) -> Iterator[Write]:
        path = folder / name
        with file_errors(path):
            private_files.make_private_folder(path.parent)
            with private_files.create_private_file(path) as file:
                paths[name] = path
                yield file_errors(path)(file.write)

    try:
        yield create_file
    except BaseException:
        for path in paths.values():
            with suppress(OSError):
                path.unlink(missing_ok=True)
        raise
