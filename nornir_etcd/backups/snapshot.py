"""Opens a snapshot in any packaging: plain, compressed, encrypted, in an archive or in a folder.

The type of a file is recognised by its content, never by its name. A packed database is unpacked into an unnamed
temporary file, which only this process can read and which disappears however the process ends.
"""

import os
import stat
from collections.abc import Callable, Generator, Iterator, Sequence
from contextlib import ExitStack, closing, contextmanager
from pathlib import Path
from typing import Any, BinaryIO, NamedTuple

from nornir_etcd.backups import containers
from nornir_etcd.backups.checksum import Checksum, checksum_size
from nornir_etcd.backups.containers import MAX_FILES, shown_path, too_many_files_error
from nornir_etcd.backups.files import ReadableFile
from nornir_etcd.backups.folder import file_errors
from nornir_etcd.backups.signatures import HEAD_BYTES, container_format, describe_wrong_file
from nornir_etcd.backups.stream import CHUNK_BYTES, GIB, Stream, over_limit_error, temporary_copy, truncated_file_error
from nornir_etcd.etcd.database import Meta, file_reader, is_etcd_database, read_meta
from nornir_etcd.exceptions import BackupDamaged, BackupError
from nornir_etcd.model.backup_manifest import KEY_ARCHIVE
from nornir_etcd.settings.backups import is_store_url
from nornir_etcd.util.textfile import similar_file_hint

MAX_DATABASE_BYTES = 128 * GIB
"""Maximum size of a database that has to be unpacked. etcd suggests at most 8 GiB."""
MAX_OTHER_BYTES = 16 * GIB
"""Maximum total size of the other files in a tar, which must be read too. A WAL has a few hundred MiB."""
MAX_LAYERS = 6
"""Maximum number of layers of compression, encryption and archives around a database. An encrypted backup has three."""
_SPARE_BYTES = 256 * CHUNK_BYTES
"""Bytes allowed after the last page of a database. bbolt grows its file by 16 MiB in advance (AllocSize in db.go)."""
_DATABASE_PATHS = ("member/snap/db", "snap/db")
_EXPECTED = "a snapshot of etcd"

Identities = Callable[[], Sequence[Any]]
"""A function that returns the private keys (see `identities_in`). It is only called for an encrypted file."""


class Snapshot(NamedTuple):
    """An open etcd database file that is not truncated.

    Attributes:
        file: the open, unpacked file.
        name: the name for messages, such as `backup/etcd.db in file cluster.zip`.
        path: a path at which this process can open the database again, while `file` is open.
        size: the size in bytes, including the checksum.
        is_big_endian: whether a big-endian machine such as s390x wrote the database.
        is_verified: whether its checksum has been verified, so that readers need not do it again.
    """

    file: BinaryIO
    name: str
    path: Path
    size: int
    is_big_endian: bool
    is_verified: bool = False

    @property
    def has_checksum(self) -> bool:
        """Whether the file ends with its SHA-256. The database in a data directory does not."""
        return bool(checksum_size(self.size))

    def verified_sha256(self, report_progress: Callable[[int], None]) -> str:
        """Read the whole file, verify the checksum at its end if present, and return the SHA-256 of the whole file.

        Raises:
            BackupError: it differs from its checksum, or cannot be read.
        """
        checksum = Checksum()
        with file_errors(self.path):
            while chunk := os.pread(self.file.fileno(), CHUNK_BYTES, checksum.size):
                checksum.update(chunk)
                report_progress(checksum.size)
        if self.has_checksum and not checksum.is_snapshot:
            found = "the snapshot does not match its SHA-256"
            raise BackupDamaged(self.name, found=found, remedy="it is damaged: use another one")
        return checksum.sha256


def file_status(path: Path) -> os.stat_result:
    """Return the result of stat() for the file or folder that a user has passed as a snapshot.

    Raises:
        BackupError: the path does not exist. The message suggests a similar name in the same folder.
    """
    with file_errors(path):
        try:
            return path.stat()
        except FileNotFoundError:
            # As a path, a URL has lost a slash, and may have got a folder in front. Its rest may contain a secret.
            if start := next(filter(is_store_url, (f"{part}//" for part in path.parts)), None):
                remedy = "set etcd_backup_store to the store's URL and name a backup by its ID, or download the file"
                raise BackupError(f"{start}...", expected="a local file", found="a URL", remedy=remedy) from None
            raise BackupError(str(path.absolute()), found=f"no such file{similar_file_hint(path)}") from None


@contextmanager
def open_snapshot(
    path: Path, name: str, identities: Identities, report_progress: Callable[[int], None]
) -> Iterator[Snapshot]:
    """Find the only snapshot in a file or a folder, and yield it unpacked and open.

    Args:
        path: the file or folder.
        name: the name of the file or folder in messages.
        identities: returns the private keys, if a file is encrypted.
        report_progress: called with the number of bytes of a packed file that have been read.

    Raises:
        BackupDamaged: the file is truncated or damaged.
        BackupError: the file is of another type, has no snapshot or several, exceeds a limit, or cannot be read; the
            key is missing; or TMPDIR is full.
    """
    with ExitStack() as opened:
        search = _SnapshotSearch(name, opened, identities, report_progress)
        with file_errors(path):
            mode = file_status(path).st_mode
            if stat.S_ISDIR(mode):
                search.search_folder(path)
            elif stat.S_ISREG(mode):
                search.search_file(path, name)
            else:  # Opening a pipe would block.
                remedy = "save its content in a file, and pass that"
                raise BackupError(name, expected="a file or a folder", found="a pipe or device", remedy=remedy)
        yield search.result()


@contextmanager
def unpack_snapshot(
    archive: ReadableFile, name: str, identities: Identities, report_progress: Callable[[int], None]
) -> Iterator[Snapshot]:
    """Yield the only snapshot in a stream, such as a backup in its store. See `open_snapshot`."""
    with ExitStack() as opened:
        search = _SnapshotSearch(name, opened, identities, report_progress)
        search.search_stream(Stream(archive, name, report_progress=report_progress), layers=0)
        yield search.result()


class _SnapshotSearch:
    """Searches all layers and files for a snapshot. It continues after a match, because two snapshots are an error."""

    def __init__(
        self, name: str, opened: ExitStack, identities: Identities, report_progress: Callable[[int], None]
    ) -> None:
        self._name = name
        self._opened = opened
        self._identities = identities
        self._report_progress = report_progress
        self._snapshot: Snapshot | None = None
        self._wrong_file_error: BackupError | None = None
        self._file_count = 0
        self._other_bytes = 0

    def result(self) -> Snapshot:
        if self._snapshot:
            return self._snapshot
        if self._wrong_file_error and self._file_count <= 1:
            raise self._wrong_file_error
        found = f"none among its {self._file_count:,} files" if self._file_count else "no files in it"
        remedy = "pass a file of `etcdctl snapshot save`, or a copy of member/snap/db"
        raise BackupError(self._name, expected=_EXPECTED, found=found, remedy=remedy)

    def search_folder(self, folder: Path) -> None:
        for inner in _DATABASE_PATHS:
            if (folder / inner).is_file():
                self.search_file(folder / inner, f"{inner} in {self._name}")
                return
        for path in _files_below(folder, self._name):
            self._file_count += 1
            if not _is_skipped(str(path)):
                with file_errors(path):
                    self.search_file(path, f"{shown_path(str(path.relative_to(folder)))} in {self._name}")

    def search_file(self, path: Path, name: str) -> None:
        with ExitStack() as opened:
            file = opened.enter_context(path.open("rb"))
            head = os.pread(file.fileno(), HEAD_BYTES, 0)
            container = container_format(head)
            if container == "zip":
                self._search_archive(containers.zip_files(file, name, self._report_progress), layers=1)
            elif container is None and (meta := _meta_page(head)):
                self._accept_database(file, name, path, meta, opened)
            else:
                self.search_stream(Stream(file, name, report_progress=self._report_progress), layers=0)

    def search_stream(self, stream: Stream, layers: int) -> bool:
        """Search a stream for a snapshot, and return whether its unpacked content was a database or an archive."""
        head = stream.peek(HEAD_BYTES)
        container = container_format(head)
        if container is None:
            if meta := _meta_page(head):
                self._unpack(stream, meta)
                return True
            found, remedy = describe_wrong_file(head)
            self._wrong_file_error = BackupError(stream.name, expected=_EXPECTED, found=found, remedy=remedy)
            return False
        if layers >= MAX_LAYERS:
            raise over_limit_error(self._name, f"{MAX_LAYERS} layers of compression and archives")
        if container == "tar":
            self._search_archive(containers.tar_files(stream), layers + 1, reads_all=True)
        elif container == "zip":  # A zip cannot be streamed, because its directory is at its end.
            with temporary_copy(stream, MAX_OTHER_BYTES, "a zip in another file") as file:
                self._other_bytes += stream.position
                self._search_archive(containers.zip_files(file, stream.name, lambda _: None), layers + 1)
        elif container == "age":
            with containers.open_encrypted(stream, self._identities()) as content:
                return self.search_stream(content, layers + 1)
        else:
            return self.search_stream(containers.open_compressed(stream, container), layers + 1)
        return True

    def _search_archive(self, files: Generator[containers.PackedFile], layers: int, *, reads_all: bool = False) -> None:
        with closing(files):
            for file in files:
                self._file_count += 1
                if self._file_count > MAX_FILES:
                    raise too_many_files_error(self._name)
                is_read = not _is_skipped(file.path) and self.search_stream(file.content, layers)
                if reads_all and not is_read:
                    self._other_bytes += file.size
                if self._other_bytes > MAX_OTHER_BYTES:
                    raise over_limit_error(self._name, f"{MAX_OTHER_BYTES // GIB} GiB of other files")

    def _unpack(self, stream: Stream, meta: Meta) -> None:
        if meta.size > MAX_DATABASE_BYTES:
            raise over_limit_error(stream.name, f"{MAX_DATABASE_BYTES // GIB} GiB of a packed database")
        with ExitStack() as opened:
            max_bytes = meta.size + _SPARE_BYTES
            content = f"a database of {meta.size:,} bytes and {_SPARE_BYTES // CHUNK_BYTES} MiB after its last page"
            file = opened.enter_context(temporary_copy(stream, max_bytes, content, min_bytes=meta.size))
            self._accept_database(file, stream.name, Path(f"/proc/self/fd/{file.fileno()}"), meta, opened)

    def _accept_database(self, file: BinaryIO, name: str, path: Path, meta: Meta, opened: ExitStack) -> None:
        """Validate a bbolt database. If etcd wrote it, keep it as the result, and keep the files in `opened` open."""
        size = os.fstat(file.fileno()).st_size
        if size < meta.size:
            raise truncated_file_error(name, f"a database of {meta.size:,} bytes", f"a truncated one of {size:,} bytes")
        if extra := (size - checksum_size(size)) % meta.page_size:
            found = f"{extra} bytes after its last page: it is truncated, or something was appended"
            raise truncated_file_error(name, "a database that ends with a page or with its SHA-256", found)
        try:
            is_from_etcd = is_etcd_database(file_reader(file))
        except (ValueError, OverflowError) as error:
            raise BackupDamaged(name, expected=_EXPECTED, found=str(error), remedy="use another one") from error
        if not is_from_etcd:
            found = "a bbolt database of another program"
            self._wrong_file_error = BackupError(name, expected=_EXPECTED, found=found, remedy="pass another file")
        elif self._snapshot:
            names = " and ".join(other.removesuffix(f" in {self._name}") for other in (self._snapshot.name, name))
            remedy = "pass the one that you need as a file of its own"
            raise BackupError(self._name, expected="one snapshot", found=f"several, such as {names}", remedy=remedy)
        else:
            self._snapshot = Snapshot(file, name, path, size, meta.layout.is_big_endian)
            self._opened.push(opened.pop_all())


def _meta_page(head: bytes) -> Meta | None:
    try:
        return read_meta(lambda start, size: head[start : start + size])
    except ValueError:
        return None


def _is_skipped(path: str) -> bool:
    """Return whether a file is not searched, judging by its path.

    A backup's key archive has no database, and would need a key. In member/snap, etcd has temporary databases while it
    receives or defragments one.
    """
    folder, _, name = path.rpartition("/")
    is_temporary = name.endswith(".snap.db") or name.startswith(("db.tmp", "tmp"))
    return name == KEY_ARCHIVE or (is_temporary and f"/{folder}".endswith("/member/snap"))


def _files_below(folder: Path, name: str) -> list[Path]:
    """Return the regular files below a folder. A file counts once, even if a link like `latest` points to it."""
    files: dict[tuple[int, int], Path] = {}
    folders = [folder]
    count = 0
    while folders:
        with file_errors(current := folders.pop()), os.scandir(current) as entries:
            for entry in entries:
                count += 1
                if count > MAX_FILES:
                    raise too_many_files_error(name)
                if entry.is_dir(follow_symlinks=False) and entry.name != "lost+found":  # Only root can read lost+found.
                    folders.append(Path(entry.path))
                elif entry.is_file():
                    files.setdefault((entry.stat().st_dev, entry.stat().st_ino), Path(entry.path))
    return sorted(files.values())
