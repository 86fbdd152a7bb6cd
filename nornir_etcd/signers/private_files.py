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
"""The pattern for snapshot files at the top of a backup store, whose folder may also hold other files."""

_OTHER_USERS = stat.S_IRWXG | stat.S_IRWXO


def check_folder(folder: Path) -> None:
    """Check that a folder, if it exists, is not a link, belongs to this user and is inaccessible to other users.

    Raises:
        PkiError: the folder fails one of these checks.
    """
    try:
        state = folder.lstat()
    except FileNotFoundError:
        return
    except OSError as error:
        raise _file_error("checked", folder, error) from error
    if not stat.S_ISDIR(state.st_mode):
        raise PkiError(f"{folder}", expected="a folder", found=_file_type(state), remedy="name the folder itself")
    _check_private(folder, state, expected_mode=0o700)


def write_private_files(*files: tuple[Path, bytes]) -> None:
    """Replace files with mode 0600 in the given order, each by one rename. All data is on disk before any rename.

    Args:
        files: the path and the content of each file.

    Raises:
        PkiError: a file cannot be written.
    """
    try:
        for path, content in files:
            _stage(path, content)
        for path, _ in files:
            staging_path(path).replace(path)
            sync_folder(path.parent)
    except OSError as error:
        # Remove the staged files only if nothing was renamed yet. Otherwise they hold the rest of a partial update.
        if staging_path(files[0][0]).exists():
            for unused, _ in files:
                staging_path(unused).unlink(missing_ok=True)
        raise _file_error("written", path, error) from error


def write_private_file(path: Path, content: bytes) -> None:
    """Replace one file atomically, with mode 0600. A failure raises PkiError."""
    write_private_files((path, content))


def staging_path(path: Path) -> Path:
    """Return the temporary path to which a file's new content is written before the rename."""
    return path.with_name(f".{path.name}.new")


def make_private_folder(folder: Path) -> None:
    """Create a folder and its missing parents with mode 0700."""
    for missing in reversed([path for path in (folder, *folder.parents) if not path.exists()]):
        missing.mkdir(mode=0o700, exist_ok=True)


def write_gitignore(folder: Path, files: bytes = IGNORE_ALL) -> None:
    """Write a .gitignore with the patterns `files` into a folder, unless the folder already has one.

    Raises:
        PkiError: the rules cannot be written.
    """
    if folder.is_dir() and not os.path.lexists(folder / GIT_IGNORE):
        try:
            textfile.write(folder / GIT_IGNORE, files, 0o600)  # Other runs may write the same file at this moment.
        except OSError as error:
            raise _file_error("written", folder / GIT_IGNORE, error) from error


@contextmanager
def lock_for_writing(*folders: Path) -> Iterator[None]:
    """Create private folders, give the first folder a .gitignore, and lock it for the `with` block.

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
        raise _file_error("written", folders[0], error) from error
    try:
        _lock(lock, folders[0])
        try:
            write_gitignore(folders[0])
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
        raise _file_error("locked", folder, error) from error


def read_private_file(path: Path, *, secret: bool = False) -> bytes | None:
    """Return the content of a regular file, or None if the file does not exist.

    Args:
        path: the path of the file.
        secret: whether the file holds a private key or a passphrase. Then it must not be a link, must belong to this
            user, and must be inaccessible to other users.

    Raises:
        PkiError: the file cannot be read, or breaks a rule for secret files.
    """
    try:
        # Without O_NONBLOCK, opening a named pipe would block.
        with _open_descriptor(path, os.O_RDONLY | os.O_NONBLOCK | (os.O_NOFOLLOW if secret else 0)) as descriptor:
            state = os.fstat(descriptor)  # Check the opened file, because the path may have been replaced since.
            if not stat.S_ISREG(state.st_mode):
                raise PkiError(f"{path}", expected="a file", found=_file_type(state))
            if secret:
                _check_private(path, state, expected_mode=0o600)
            return textfile.read_descriptor(descriptor)
    except FileNotFoundError:
        return None
    except OSError as error:
        if secret and path.is_symlink():
            raise PkiError(f"{path}", expected="a file", found="a link", remedy="put the key itself there") from error
        raise _file_error("read", path, error) from error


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
    # This run holds the lock, so an existing staged file was left by an interrupted run.
    staging_path(path).unlink(missing_ok=True)
    with create_private_file(staging_path(path)) as file:
        file.write(content)


@contextmanager
def create_private_file(path: Path) -> Iterator[BinaryIO]:
    """Create a file that only this user can read. When the block ends, all data is on disk."""
    with open(path, "xb", opener=partial(os.open, mode=0o600)) as file:
        yield file
        file.flush()
        os.fsync(file.fileno())


def sync_folder(folder: Path) -> None:
    """Flush a folder to disk, so that a rename in it survives a crash."""
    with _open_descriptor(folder, os.O_RDONLY | os.O_DIRECTORY) as descriptor:
        os.fsync(descriptor)


@contextmanager
def _open_descriptor(path: Path, flags: int) -> Iterator[int]:
    descriptor = os.open(path, flags | os.O_CLOEXEC)
    try:
        yield descriptor
    finally:
        os.close(descriptor)


def _file_type(state: os.stat_result) -> str:
    kinds = {stat.S_IFLNK: "a link", stat.S_IFDIR: "a folder", stat.S_IFREG: "a file"}
    return kinds.get(stat.S_IFMT(state.st_mode), "a device, pipe or socket")


def _file_error(participle: str, path: Path, error: OSError) -> PkiError:
    return PkiError(f"{path} cannot be {participle}", found=error.strerror or str(error))
