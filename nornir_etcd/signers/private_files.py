"""Files that only their owner can read. Reading checks the permissions, and writing replaces whole files."""

import fcntl
import os
import stat
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from typing import BinaryIO

from nornir_etcd.exceptions import PkiError
from nornir_etcd.util import textfile

GIT_IGNORE = ".gitignore"
IGNORE_ALL = b"*\n"
SNAPSHOTS = "etcd-*.db"
"""Snapshots in the root of a store, which may be a folder with other files."""

_OTHER_USERS = stat.S_IRWXG | stat.S_IRWXO


def check_folder(folder: Path) -> None:
    """Check that a folder, if it exists, is not a link, belongs to this user and is inaccessible to others.

    Raises:
        PkiError: it is not.
    """
    try:
        state = folder.lstat()
    except FileNotFoundError:
        return
    except OSError as error:
        raise _cannot("checked", folder, error) from error
    if not stat.S_ISDIR(state.st_mode):
        raise PkiError(f"{folder}", expected="a folder", found=_kind(state), remedy="name the folder itself")
    _check_private(folder, state, expected_mode=0o700)


def write_private_files(*files: tuple[Path, bytes]) -> None:
    """Replace files in the given order, each by one rename. All data is on disk before the first rename.

    Args:
        files: path and content of each.

    Raises:
        PkiError: they cannot be written.
    """
    try:
        for path, content in files:
            _stage(path, content)
        for path, _ in files:
            staging_path(path).replace(path)
            sync(path.parent)
    except OSError as error:
        # Before the first rename, nothing is replaced. After it, the staged files have what is still to be replaced.
        if staging_path(files[0][0]).exists():
            for unused, _ in files:
                staging_path(unused).unlink(missing_ok=True)
        raise _cannot("written", path, error) from error


def write_private_file(path: Path, content: bytes) -> None:
    """Replace one file, see `write_private_files`."""
    write_private_files((path, content))


def staging_path(path: Path) -> Path:
    """Return the path of a file's new content until it replaces the file."""
    return path.with_name(f".{path.name}.new")


def make_private_folder(folder: Path) -> None:
    """Create a folder and those above it, as far as they are missing. Only this user can enter them."""
    for missing in reversed([path for path in (folder, *folder.parents) if not path.exists()]):
        missing.mkdir(mode=0o700, exist_ok=True)


def ignore(folder: Path, files: bytes = IGNORE_ALL) -> None:
    """Make Git ignore the files in a folder, if it has no such rules yet.

    Raises:
        PkiError: the rules cannot be written.
    """
    if folder.is_dir() and not os.path.lexists(folder / GIT_IGNORE):
        try:
            textfile.write(folder / GIT_IGNORE, files, 0o600)  # other runs may do the same at this moment
        except OSError as error:
            raise _cannot("written", folder / GIT_IGNORE, error) from error


@contextmanager
def writing(*folders: Path) -> Iterator[None]:
    """Create folders with mode 0700, and lock the first one while files are written. Git ignores the first one.

    The kernel releases the lock if the process is killed.

    Raises:
        PkiError: a folder cannot be created or used, or another run holds the lock.
    """
    try:
        for folder in folders:
            folder.mkdir(mode=stat.S_IRWXU, parents=True, exist_ok=True)
            check_folder(folder)
        lock = os.open(folders[0] / ".lock", os.O_RDWR | os.O_CREAT | os.O_NOFOLLOW | os.O_CLOEXEC, 0o600)
    except OSError as error:
        raise _cannot("written", folders[0], error) from error
    try:
        _lock(lock, folders[0])
        try:
            ignore(folders[0])
            yield
        finally:
            # Closing is not enough: a child that another thread is just starting has a copy of the descriptor.
            fcntl.flock(lock, fcntl.LOCK_UN)
    finally:
        os.close(lock)


def _lock(descriptor: int, folder: Path) -> None:
    try:
        fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        remedy = "wait until it ends, then run again"
        raise PkiError(f"{folder}", found="another run is writing there", remedy=remedy) from None
    except OSError as error:
        raise _cannot("locked", folder, error) from error


def read_private_file(path: Path, *, secret: bool = False) -> bytes | None:
    """Return the content of a file, or None if there is none.

    Args:
        path: path of the file.
        secret: whether it has a private key or a passphrase. Then it must belong to this user and be inaccessible to
            others.

    Raises:
        PkiError: it cannot be read; with `secret`, also if it is a link, belongs to another user, or is accessible to
            others.
    """
    try:
        # Without O_NONBLOCK, opening a named pipe would block.
        with _opened(path, os.O_RDONLY | os.O_NONBLOCK | (os.O_NOFOLLOW if secret else 0)) as descriptor:
            state = os.fstat(descriptor)  # state of the opened file, even if the path was replaced
            if not stat.S_ISREG(state.st_mode):
                raise PkiError(f"{path}", expected="a file", found=_kind(state))
            if secret:
                _check_private(path, state, expected_mode=0o600)
            return textfile.content_of(descriptor)
    except FileNotFoundError:
        return None
    except OSError as error:
        if secret and path.is_symlink():
            raise PkiError(f"{path}", expected="a file", found="a link", remedy="put the key itself there") from error
        raise _cannot("read", path, error) from error


def _check_private(path: Path, state: os.stat_result, *, expected_mode: int) -> None:
    user = os.geteuid()
    owner = state.st_uid
    mode = stat.S_IMODE(state.st_mode)
    if owner != user:
        remedy = f"chown {user} {path}, or run as its owner"
        raise PkiError(f"{path}", expected=f"owner {user}", found=f"owner {owner}", remedy=remedy)
    if mode & _OTHER_USERS:
        expected = f"mode {expected_mode:04o}"
        remedy = f"chmod {expected_mode:o} {path}"
        raise PkiError(f"{path} is open to other users", expected=expected, found=f"mode {mode:04o}", remedy=remedy)


def _stage(path: Path, content: bytes) -> None:
    staging_path(path).unlink(missing_ok=True)  # left by an interrupted run: this run holds the lock
    with created(staging_path(path)) as file:
        file.write(content)


@contextmanager
def created(path: Path) -> Iterator[BinaryIO]:
    """Create a file that only this user can read. When the block ends, all data is on disk."""
    with open(path, "xb", opener=partial(os.open, mode=0o600)) as file:
        yield file
        file.flush()
        os.fsync(file.fileno())


def sync(folder: Path) -> None:
    """Flush the rename itself to the disk."""
    with _opened(folder, os.O_RDONLY | os.O_DIRECTORY) as descriptor:
        os.fsync(descriptor)


@contextmanager
def _opened(path: Path, flags: int) -> Iterator[int]:
    descriptor = os.open(path, flags | os.O_CLOEXEC)
    try:
        yield descriptor
    finally:
        os.close(descriptor)


def _kind(state: os.stat_result) -> str:
    kinds = {stat.S_IFLNK: "a link", stat.S_IFDIR: "a folder", stat.S_IFREG: "a file"}
    return kinds.get(stat.S_IFMT(state.st_mode), "a device, pipe or socket")


def _cannot(participle: str, path: Path, error: OSError) -> PkiError:
    return PkiError(f"{path} cannot be {participle}", found=error.strerror or str(error))
