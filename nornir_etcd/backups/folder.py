"""Stores backups in a folder on the controller.

Writing a backup can take minutes. Meanwhile the run may be killed, the disk may fill up, and another run may use the
same folder. The invariant is that a file with its final name is complete and on the disk, and that `writing` never
replaces such a file.

For example, `with store.writing("shop/ID.tar.zst") as file:` takes these steps:

1. `create` creates the hidden file `shop/.ID.tar.zst.incomplete` and locks it. It fails if either name exists.
2. `write_to` appends the data in parts of about 4 MiB, and syncs each part. It fails before the disk is full.
3. `complete` renames the file to `shop/ID.tar.zst`, and syncs the folder.
4. `close` releases the lock. If an error prevented step 3, it removes the hidden file.

A run that is killed in step 2 leaves the hidden file behind, but loses its lock. A later run removes the file if it has
not changed for 10 seconds and can be locked, or in any case if it has not changed for a day.

The work is divided into short steps because a network drive can hang. `watched.WatchedFolder` runs each step with a
time limit in a child process (`serve_steps`). File objects cannot be sent between the processes, so the steps refer to
an open file by a number, its handle.
"""

from __future__ import annotations

import fcntl
import os
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from functools import partial
from multiprocessing.connection import Connection
from pathlib import Path
from typing import BinaryIO, NamedTuple

from nornir_etcd.backups.files import (
    ABANDONED_SECONDS,
    INCOMPLETE_SUFFIX,
    ReadableFile,
    WritableFile,
    existing_file_error,
    missing_file_error,
    read_small,
)
from nornir_etcd.exceptions import BackupError, PkiError
from nornir_etcd.signers import private_files

PART_BYTES = 4 * 1024 * 1024
"""Bytes to write and sync in one step. Otherwise a slow disk would have to write everything in the last step's time."""
RESERVE_BYTES = 64 * 1024 * 1024
"""Space that a large file must leave free. Other programs use the disk too, and etcd exits if its disk is full."""
NO_SPACE_REMEDY = "free space there, or set etcd_backup_store"
_MIN_IDLE_SECONDS = 10.0
"""Seconds without new data after which an incomplete file that nobody has locked counts as abandoned."""


class _OpenFile(NamedTuple):
    """A file that is being read or written."""

    file: BinaryIO
    target: Path
    incomplete: Path | None = None  # The temporary path while the file is being written; otherwise None.


class FolderStore:
    """A backup store in a folder on the controller. Only the owner can read the files that it writes.

    Each method except `read`, `reading` and `writing` is one step, which `WatchedFolder` runs in a child process.

    Args:
        root: the folder; created when the first file is written.
    """

    def __init__(self, root: Path) -> None:
        self._root = root.absolute()  # the working directory may change
        self._files: dict[int, _OpenFile] = {}

    @property
    def place(self) -> str:
        """The absolute path of the store, for messages."""
        return str(self._root)

    def names(self, folder: str) -> tuple[str, ...]:
        """Return the names of the complete files in a folder; empty if the folder does not exist."""
        return _names_in(self._root / folder, os.DirEntry.is_file)

    def folders(self) -> tuple[str, ...]:
        """Return the names of the store's folders, one for each cluster."""
        return _names_in(self._root, os.DirEntry.is_dir)

    def room(self, folder: str) -> int | None:
        """Return the free bytes on a folder's file system. Raise BackupError if this user cannot write there."""
        with file_errors(self._root):
            existing = next(path for path in (self._root / folder, self._root, *self._root.parents) if path.exists())
            if not existing.is_dir() or not os.access(existing, os.W_OK | os.X_OK, effective_ids=True):
                raise BackupError(self.place, found=f"{existing} is not a folder that this user can write to")
            return _free_bytes(existing)

    def read(self, path: str) -> bytes:
        """Return the content of a small file, such as a manifest."""
        with self.reading(path) as file:
            return read_small(file, f"{self._root / path}")

    @contextmanager
    def reading(self, path: str) -> Iterator[ReadableFile]:
        """Open a file for reading, and close it after the block."""
        with self._closing(self.open(path)) as file:
            yield file

    @contextmanager
    def writing(self, path: str) -> Iterator[WritableFile]:
        """Create a file, which gets its final name when the block ends without an error."""
        with self._closing(self.create(path)) as file:
            yield file
            file.flush()
            self.complete(file.handle)

    @contextmanager
    def _closing(self, handle: int) -> Iterator[_BufferedFile]:
        try:
            yield _BufferedFile(self, handle)
        finally:  # Even an interrupt must not leave an incomplete file.
            with suppress(BackupError):  # A failure to close must not hide an earlier error.
                self.close(handle)

    def open(self, path: str) -> int:
        """Open a file for reading, and return its handle for `read_from` and `close`."""
        target = self._root / path
        with file_errors(target):
            try:
                return self._register(_OpenFile(target.open("rb"), target))
            except FileNotFoundError:
                raise missing_file_error(f"{target}") from None

    def create(self, path: str) -> int:
        """Create a file under a hidden temporary name, and return its handle. `complete` gives it its final name."""
        target = self._root / path
        incomplete = target.with_name(f".{target.name}{INCOMPLETE_SUFFIX}")
        with file_errors(target):
            self._make_folder(target.parent)
            self.remove_abandoned(f"{target.parent.relative_to(self._root)}")
            file = open(incomplete, "xb", opener=partial(os.open, mode=0o600))  # noqa: SIM115 - `close` closes it
            handle = self._register(_OpenFile(file, target, incomplete))
            _try_lock(file)  # If the file system has no locks, abandoned files are recognised by their age.
            if os.path.lexists(target):  # only the run that created the incomplete file may create the target
                self.close(handle)
                raise existing_file_error(f"{target}")
            return handle

    def _register(self, opened: _OpenFile) -> int:
        handle = time.monotonic_ns()  # Unlike a counter, the time is not repeated by a later child process.
        self._files[handle] = opened
        return handle

    def read_from(self, handle: int, size: int) -> bytes:
        """Return the next bytes of a file."""
        file, target, _ = self._files[handle]
        with file_errors(target):
            return file.read(size)

    def write_to(self, handle: int, data: bytes) -> None:
        """Add data to a file, and wait until they are on the disk."""
        file, target, _ = self._files[handle]
        with file_errors(target):
            if len(data) >= PART_BYTES:  # The end of an archive and its manifest may use the reserve.
                check_reserve(f"{target}", _free_bytes(target.parent), len(data))
            file.write(data)
            file.flush()
            os.fsync(file.fileno())

    def complete(self, handle: int) -> None:
        """Rename a fully written file to its final name, and sync its folder."""
        opened = self._files[handle]
        with file_errors(opened.target):
            if opened.incomplete:
                opened.incomplete.rename(opened.target)
                self._files[handle] = opened._replace(incomplete=None)
            private_files.sync_folder(opened.target.parent)

    def close(self, handle: int) -> None:
        """Close a file, if it is open. If it is incomplete, remove it."""
        if opened := self._files.pop(handle, None):
            with suppress(OSError):
                if opened.incomplete:
                    opened.incomplete.unlink(missing_ok=True)
            with suppress(OSError):  # On a full disk, closing fails to flush the data. `write_to` has reported that.
                opened.file.close()

    def close_all(self) -> None:
        """Close all files."""
        for handle in tuple(self._files):
            self.close(handle)

    def put(self, path: str, content: bytes) -> None:
        """Write a small file, atomically replacing any file with that path."""
        target = self._root / path
        with file_errors(target):
            self._make_folder(target.parent)
            private_files.write_private_file(target, content)

    def remove(self, path: str) -> None:
        """Remove a file, if it exists."""
        with file_errors(self._root / path):
            (self._root / path).unlink(missing_ok=True)

    def remove_abandoned(self, folder: str) -> None:
        """Remove the incomplete files that interrupted runs left in a folder."""
        with file_errors(self._root / folder):
            for path in (self._root / folder).glob(f".*{INCOMPLETE_SUFFIX}"):
                with suppress(FileNotFoundError):
                    if _is_abandoned(path):
                        path.unlink()

    def space_note(self, removed: str) -> str:  # noqa: ARG002 - as in Store
        """Return "", because a folder keeps no versions."""
        return ""

    def _make_folder(self, folder: Path) -> None:
        """Create a folder. Make Git ignore the store or the folder if it is new, because backups contain Secrets."""
        new_folder = next((path for path in (self._root, folder) if not path.exists()), None)
        private_files.make_private_folder(folder)
        if new_folder:
            private_files.write_gitignore(new_folder)


class _BufferedFile:
    """A file object for a handle of a `FolderStore`. It buffers writes until a part is full."""

    def __init__(self, store: FolderStore, handle: int) -> None:
        self._store = store
        self.handle = handle
        self._unwritten = bytearray()

    def read(self, size: int, /) -> bytes:
        """Return the next bytes."""
        return self._store.read_from(self.handle, size)

    def write(self, data: bytes | memoryview, /) -> int:
        """Buffer the data, and write the buffer to the disk once it has `PART_BYTES`."""
        self._unwritten += data
        if len(self._unwritten) >= PART_BYTES:
            self.flush()
        return len(data)

    def flush(self) -> None:
        """Write the buffered data to the disk."""
        if self._unwritten:
            self._store.write_to(self.handle, bytes(self._unwritten))
            self._unwritten.clear()


def serve_steps(descriptor: int, root: str) -> None:
    """Run the child process of a `WatchedFolder`: execute its method calls until it closes the socket."""
    store = FolderStore(Path(root))
    with suppress(EOFError, OSError), Connection(descriptor) as connection:
        while True:
            method, arguments = connection.recv()
            try:
                connection.send((getattr(store, method)(*arguments), None, None))
            except BackupError as error:
                connection.send((None, error, error.__cause__))
    store.close_all()


@contextmanager
def file_errors(path: Path) -> Iterator[None]:
    """Convert an OSError or PkiError in the block to a BackupError that names the file."""
    try:
        yield
    except PkiError as error:
        raise BackupError(error.thing, expected=error.expected, found=error.found, remedy=error.remedy) from error
    except OSError as error:
        raise BackupError(f"{path}", found=error.strerror or str(error)) from error


def _free_bytes(folder: Path) -> int | None:
    """Return the free bytes in a folder; None if its file system reports no size, as some of FUSE do."""
    system = os.statvfs(folder)
    return system.f_bavail * system.f_frsize if system.f_blocks else None


def check_reserve(target: str, free: int | None, size: int) -> None:
    """Raise BackupError if adding this many bytes to a file would leave less than the reserve."""
    if free is not None and free < size + RESERVE_BYTES:
        problem = f"the disk is almost full, and a backup must leave {RESERVE_BYTES // 2**20} MiB free"
        raise BackupError(target, found=problem, remedy=NO_SPACE_REMEDY)


def _names_in(folder: Path, is_listed: Callable[[os.DirEntry[str]], bool]) -> tuple[str, ...]:
    """Return the sorted names of the entries in a folder that `is_listed` accepts. Hidden entries are skipped."""
    with file_errors(folder), suppress(FileNotFoundError), os.scandir(folder) as entries:
        return tuple(sorted(entry.name for entry in entries if entry.name[0] != "." and is_listed(entry)))
    return ()


def _is_abandoned(incomplete: Path) -> bool:
    """Return whether a killed run left this file behind. A live run holds a lock on it, which ends with the process."""
    age = time.time() - incomplete.stat().st_mtime
    if age < _MIN_IDLE_SECONDS:  # The file may be new, and not locked yet.
        return False
    with incomplete.open("r+b") as file:  # NFS only locks files that are open for writing
        return age > ABANDONED_SECONDS or _try_lock(file)


def _try_lock(file: BinaryIO) -> bool:
    """Lock a file, and return whether that was possible."""
    with suppress(OSError):
        fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
        return True
    return False
