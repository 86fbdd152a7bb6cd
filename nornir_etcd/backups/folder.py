"""Backups in a folder on the controller."""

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

from nornir_etcd.backups.files import ABANDONED, Input, Output, existing_file, missing_file, read_small
from nornir_etcd.exceptions import BackupError, PkiError
from nornir_etcd.signers import private_files

_INCOMPLETE = ".incomplete"
PART = 4 * 1024 * 1024
"""Bytes to write in one step. Otherwise a slow disk would write everything in the last step."""
_PAUSE = 10.0
"""Seconds without new data after which an incomplete file may be abandoned."""


class _OpenFile(NamedTuple):
    """A file that is being read or written."""

    file: BinaryIO
    target: Path
    incomplete: Path | None = None  # its path until all data are written; None if it is being read


class FolderStore:
    """A folder on the controller. Only its owner can read what is written.

    Each method but `read`, `reading` and `writing` is one step, which `WatchedFolder` leaves to another process.

    Args:
        root: the folder; created when the first file is written.
    """

    def __init__(self, root: Path) -> None:
        self._root = root.absolute()  # the working directory may change
        self._files: dict[int, _OpenFile] = {}

    @property
    def place(self) -> str:
        """Its path."""
        return str(self._root)

    def names(self, folder: str) -> tuple[str, ...]:
        """See Store."""
        return _names_in(self._root / folder, os.DirEntry.is_file)

    def folders(self) -> tuple[str, ...]:
        """See Store."""
        return _names_in(self._root, os.DirEntry.is_dir)

    def room(self, folder: str) -> int | None:
        """See Store."""
        with file_errors(self._root):
            existing = next(path for path in (self._root / folder, self._root, *self._root.parents) if path.exists())
            if not existing.is_dir() or not os.access(existing, os.W_OK | os.X_OK, effective_ids=True):
                raise BackupError(self.place, found=f"{existing} is not a folder that this user can write to")
            system = os.statvfs(existing)
            return system.f_bavail * system.f_frsize

    def read(self, path: str) -> bytes:
        """See Store."""
        with self.reading(path) as file:
            return read_small(file, f"{self._root / path}")

    @contextmanager
    def reading(self, path: str) -> Iterator[Input]:
        """See Store."""
        with self._closing(self.open(path)) as file:
            yield file

    @contextmanager
    def writing(self, path: str) -> Iterator[Output]:
        """See Store."""
        with self._closing(self.create(path)) as file:
            yield file
            file.flush()
            self.complete(file.number)

    @contextmanager
    def _closing(self, number: int) -> Iterator[_File]:
        try:
            yield _File(self, number)
        finally:  # also an interrupt must leave nothing
            with suppress(BackupError):  # the error before is known
                self.close(number)

    def open(self, path: str) -> int:
        """Open a file for reading, and return its number for the other methods."""
        target = self._root / path
        with file_errors(target):
            try:
                return self._add(_OpenFile(target.open("rb"), target))
            except FileNotFoundError:
                raise missing_file(f"{target}") from None

    def create(self, path: str) -> int:
        """Create a file, and return its number. It only appears when it is complete."""
        target = self._root / path
        incomplete = target.with_name(f".{target.name}{_INCOMPLETE}")
        with file_errors(target):
            self._make_folder(target.parent)
            self.remove_abandoned(f"{target.parent.relative_to(self._root)}")
            file = open(incomplete, "xb", opener=partial(os.open, mode=0o600))  # noqa: SIM115 - `close` closes it
            number = self._add(_OpenFile(file, target, incomplete))
            _lock(file)  # a file system without locks: its abandoned files are known by their age
            if os.path.lexists(target):  # only the run that created the incomplete file may create the target
                self.close(number)
                raise existing_file(f"{target}")
            return number

    def _add(self, opened: _OpenFile) -> int:
        number = time.monotonic_ns()  # no later process uses it again
        self._files[number] = opened
        return number

    def read_from(self, number: int, size: int) -> bytes:
        """Return the next bytes of a file."""
        file, target, _ = self._files[number]
        with file_errors(target):
            return file.read(size)

    def write_to(self, number: int, data: bytes) -> None:
        """Add data to a file, and wait until they are on the disk."""
        file, target, _ = self._files[number]
        with file_errors(target):
            file.write(data)
            file.flush()
            os.fsync(file.fileno())

    def complete(self, number: int) -> None:
        """Let a file appear that has all its data."""
        opened = self._files[number]
        with file_errors(opened.target):
            if opened.incomplete:
                opened.incomplete.rename(opened.target)
                self._files[number] = opened._replace(incomplete=None)
            private_files.sync(opened.target.parent)

    def close(self, number: int) -> None:
        """Close a file, if it is open. If it is incomplete, remove it."""
        if opened := self._files.pop(number, None):
            with suppress(OSError):
                if opened.incomplete:
                    opened.incomplete.unlink(missing_ok=True)
            with suppress(OSError):  # a full disk: the data were not flushed, and the error is known
                opened.file.close()

    def close_all(self) -> None:
        """Close all files."""
        for number in tuple(self._files):
            self.close(number)

    def put(self, path: str, content: bytes) -> None:
        """See Store."""
        target = self._root / path
        with file_errors(target):
            self._make_folder(target.parent)
            private_files.write_private_file(target, content)

    def remove(self, path: str) -> None:
        """See Store."""
        with file_errors(self._root / path):
            (self._root / path).unlink(missing_ok=True)

    def remove_abandoned(self, folder: str) -> None:
        """See Store."""
        with file_errors(self._root / folder):
            for path in (self._root / folder).glob(f".*{_INCOMPLETE}"):
                with suppress(FileNotFoundError):
                    if _is_abandoned(path):
                        path.unlink()

    def _make_folder(self, folder: Path) -> None:
        """Create a folder. Git ignores what is new, the store or the folder in it: backups contain Secrets."""
        new = next((path for path in (self._root, folder) if not path.exists()), None)
        private_files.make_private_folder(folder)
        if new:
            private_files.ignore(new)


class _File:
    """Reads or writes a file in the store."""

    def __init__(self, store: FolderStore, number: int) -> None:
        self._store = store
        self.number = number
        self._unwritten = bytearray()

    def read(self, size: int, /) -> bytes:
        """Return the next bytes."""
        return self._store.read_from(self.number, size)

    def write(self, data: bytes | memoryview, /) -> int:
        """Add data."""
        self._unwritten += data
        if len(self._unwritten) >= PART:
            self.flush()
        return len(data)

    def flush(self) -> None:
        """Write what is missing to the disk."""
        if self._unwritten:
            self._store.write_to(self.number, bytes(self._unwritten))
            self._unwritten.clear()


def serve_steps(descriptor: int, root: str) -> None:
    """Carry out the steps of a `WatchedFolder` in this process, until the other end closes the socket."""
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
    """Turn errors of a file into one line that names it."""
    try:
        yield
    except PkiError as error:
        raise BackupError(error.thing, expected=error.expected, found=error.found, remedy=error.remedy) from error
    except OSError as error:
        raise BackupError(f"{path}", found=error.strerror or str(error)) from error


def _names_in(folder: Path, is_listed: Callable[[os.DirEntry[str]], bool]) -> tuple[str, ...]:
    """Return some of the names in a folder, without hidden ones."""
    with file_errors(folder), suppress(FileNotFoundError), os.scandir(folder) as entries:
        return tuple(sorted(entry.name for entry in entries if entry.name[0] != "." and is_listed(entry)))
    return ()


def _is_abandoned(incomplete: Path) -> bool:
    """Return whether a killed run left this file. A running one has locked it, and the lock ends with its process."""
    age = time.time() - incomplete.stat().st_mtime
    if age < _PAUSE:  # it may be new, and not locked yet
        return False
    with incomplete.open("r+b") as file:  # NFS only locks files that are open for writing
        return age > ABANDONED or _lock(file)


def _lock(file: BinaryIO) -> bool:
    """Lock a file, and return whether that was possible."""
    with suppress(OSError):
        fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
        return True
    return False
