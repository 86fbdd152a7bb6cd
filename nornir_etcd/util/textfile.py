"""Text files of users: reads them as people save them, and writes them atomically and through no link of others.

All code reads such files here, so that each has the same limits (docs/reference/limits.md), encodings and errors.
"""

from __future__ import annotations

import codecs
import errno
import os
import select
import stat
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from typing import Any

from nornir_etcd.exceptions import InventoryError

MIB = 2**20
MAX_BYTES = 16 * MIB
"""The limit for a file, unless its reader has another."""
STDIN = Path("/dev/stdin")

_WRITER_SECONDS = 5
"""How long a named pipe may be without a writer. One that is there may take any time."""
_MARKS = {
    codecs.BOM_UTF8: "utf-8",
    codecs.BOM_UTF32_LE: "utf-32-le",  # it begins like the next but one
    codecs.BOM_UTF32_BE: "utf-32-be",
    codecs.BOM_UTF16_LE: "utf-16-le",
    codecs.BOM_UTF16_BE: "utf-16-be",
}
"""Byte-order marks: Windows Notepad saves UTF-8 with one, and `>` in Windows PowerShell writes UTF-16."""
_PACKED = {b"\x1f\x8b": "gzip", b"PK\x03\x04": "zip", b"\x28\xb5\x2f\xfd": "zstd", b"\xfd7zXZ\0": "xz"}
"""How compressed files begin."""
_MAX_LINKS = 40
"""The same limit as in the kernel (path_resolution(7))."""
_STREAMS = {"/dev/stdout": 1, "/dev/stderr": 2}
"""This process's own streams. With `> report.json` in a shell they are files, which are written from their current
position."""


def decoded(content: bytes, source: object, encoding: str = "utf-8") -> str:
    """Return a user's text as a clean file has it: without a byte-order mark, and with a newline at each line's end.

    Args:
        content: the bytes of the file.
        source: what a message calls the file, such as its path.
        encoding: the file's encoding if it has no byte-order mark.

    Raises:
        InventoryError: it has another encoding; with the line. The text is not shown, because it may be a password.
    """
    if packed := next((name for magic, name in _PACKED.items() if content.startswith(magic)), ""):
        raise InventoryError(f"{source}: expected text, found a file compressed with {packed}; unpack it")
    mark = byte_order_mark(content)
    encoding = _MARKS.get(mark, encoding)
    remedy = "save the file as UTF-8"
    try:
        text = str(memoryview(content)[len(mark) :], encoding)
    except UnicodeDecodeError as error:
        line = error.object.count(b"\n", 0, error.start) + 1
        byte = f"the byte 0x{error.object[error.start]:02x}"
        raise InventoryError(f"{source}: line {line}: expected {encoding} text, found {byte}; {remedy}") from None
    return _clean(text, source)


def _clean(text: str, source: object) -> str:
    if (at := text.find("\0")) >= 0:
        line = text.count("\n", 0, at) + 1
        problem = "expected text, found a NUL character, as in UTF-16; save the file as UTF-8"
        raise InventoryError(f"{source}: line {line}: {problem}")
    return text.replace("\r\n", "\n").replace("\r", "\n")


def byte_order_mark(content: bytes) -> bytes:
    """Return the byte-order mark with which a file begins; empty if there is none."""
    return next((mark for mark in _MARKS if content.startswith(mark)), b"")


def output_text(content: bytes, source: object) -> str:
    """Return the saved output of a program, like `decoded`, however a shell has encoded it or a crash has ended it.

    This guesses the encoding, so it is only for text in which nothing depends on characters outside of ASCII.

    Raises:
        InventoryError: it is no text.
    """
    mark = byte_order_mark(content)
    # Without a mark, the first character shows UTF-16: it is ASCII.
    without_mark = "utf-16-le" if content[1:2] == b"\0" else "utf-16-be" if content[:1] == b"\0" else "utf-8"
    encoding = _MARKS.get(mark, without_mark)
    if content.startswith(tuple(_PACKED)):
        return decoded(content, source)
    try:
        text = codecs.getincrementaldecoder(encoding)().decode(content)  # it leaves out a character that is cut off
    except UnicodeDecodeError:  # Set-Content in Windows PowerShell writes the code page of the system
        text = content[len(mark) :].decode("cp1252" if encoding == "utf-8" else encoding, "replace")
    # Each of several joined files has its own mark. After a crash, a file may end with blocks of zeros.
    return _clean(text.replace("\ufeff", "").rstrip("\0"), source)


def read(path: Path, encoding: str = "utf-8") -> str:
    """Return a user's text from a file, see `decoded`.

    Raises:
        InventoryError: it cannot be read.
    """
    with errors_named(path):
        return decoded(read_bytes(path), path, encoding)


@contextmanager
def errors_named(path: Path) -> Iterator[None]:
    """Convert the errors of reading a file to one line with its path.

    Raises:
        InventoryError: the file cannot be read.
    """
    try:
        yield
    except FileNotFoundError:
        raise InventoryError(f"{path}: no such file{nearest(path)}") from None
    except OSError as error:
        raise InventoryError(f"{path}: cannot be read: {error.strerror}") from error
    except MemoryError:
        raise InventoryError(f"{path}: cannot be read: not enough memory") from None


def read_bytes(path: Path, limit: int = MAX_BYTES) -> bytes:
    """Return the content of a user's file, which may be a pipe or `STDIN`.

    Raises:
        OSError: it cannot be read, has more bytes than the limit, or is an empty pipe. `strerror` is the cause.
    """
    # If stdin is a socket, as under ssh, it cannot be opened again. Without O_NONBLOCK, opening a pipe may never end.
    descriptor = os.dup(0) if path == STDIN else os.open(path, os.O_RDONLY | os.O_NONBLOCK | os.O_CLOEXEC)
    try:
        return content_of(descriptor, limit)
    finally:
        os.close(descriptor)


def content_of(descriptor: int, limit: int = MAX_BYTES) -> bytes:
    """Return the rest of an open file, which stays open. See `read_bytes`."""
    state = os.fstat(descriptor)
    if state.st_size > limit:
        raise OSError(errno.EFBIG, f"{-(-state.st_size // MIB):,} MiB, and the limit is {limit // MIB} MiB")
    is_pipe = stat.S_ISFIFO(state.st_mode)
    if is_pipe:
        writer = select.poll()
        writer.register(descriptor, select.POLLIN)
        writer.poll(_WRITER_SECONDS * 1000)
    os.set_blocking(descriptor, True)
    chunks: list[bytes] = []
    size = 0
    while chunk := os.read(descriptor, max(state.st_size - size, 2**16)):
        chunks.append(chunk)
        size += len(chunk)
        if size > limit:
            raise OSError(errno.EFBIG, f"more than the limit of {limit // MIB} MiB")
    if is_pipe and not size:
        raise OSError(errno.ENODATA, "a pipe to which nothing was written")
    return b"".join(chunks)


def nearest(path: Path) -> str:
    """Return a hint with the most similar file beside a missing one, for the end of a message; empty if there is none.

    Notepad, for example, saves `hosts.yaml.txt`.
    """
    from difflib import get_close_matches  # noqa: PLC0415 - only for this message

    names = []
    with suppress(OSError):
        names = [beside.name for beside in path.parent.iterdir() if beside.is_file()]
    similar = get_close_matches(path.name, names, 1, 0.75)
    return f"; nearest is {similar[0]}" if similar else ""


def read_yaml(path: Path, encoding: str = "utf-8", kind: str = "safe") -> Any:
    """Return the content of a user's YAML file.

    Args:
        path: the file.
        encoding: see `decoded`.
        kind: ruamel's `typ`: safe, or rt to keep tags.

    Raises:
        InventoryError: it cannot be read; with the line and the cause, but without values, because they may be secrets.
    """
    from nornir_etcd.util.yaml_document import load  # noqa: PLC0415 - `--help` does not need it

    return load(read(path, encoding), path, kind)


@contextmanager
def folder_of(path: Path) -> Iterator[tuple[int, str]]:
    """Open a file's folder and yield it with the file's name. Only follows links that belong to root or this user.

    The kernel has the same rule for links in folders that all users can write to (protected_symlinks in proc(5)). Here
    it applies to every link. The folder stays open, because another user could replace a part of the path after the
    check.

    Raises:
        PermissionError: another user has created a link in the path.
        OSError: there are too many links, for example a link to itself, or a folder is missing.
    """
    links = 0
    ahead = list(reversed(path.absolute().parts[1:]))
    with ExitStack() as opened:

        def look(name: str, folder: int | None = None) -> int:
            descriptor = os.open(name, os.O_PATH | os.O_NOFOLLOW | os.O_CLOEXEC, dir_fd=folder)
            opened.callback(os.close, descriptor)
            return descriptor

        folder = root = look("/")
        while len(ahead) > 1 or (ahead and _is_link(ahead[0], folder)):
            part = ahead.pop()
            found = look(part, folder)
            state = os.fstat(found)
            owner = state.st_uid
            if not stat.S_ISLNK(state.st_mode):
                folder = found
                continue
            if owner not in {0, os.geteuid()}:
                raise PermissionError(None, f"it leads through a link that user {owner} created: {part}", str(path))
            links += 1
            if links > _MAX_LINKS:
                raise OSError(errno.ELOOP, os.strerror(errno.ELOOP), str(path))
            to = os.readlink("", dir_fd=found)
            folder = root if to.startswith("/") else folder
            ahead += filter(None, reversed(to.split("/")))
        yield folder, ahead[0] if ahead else "."


def make_folder(path: Path) -> None:
    """Create a folder and its missing parents, for this user only.

    Raises:
        OSError: see `folder_of`; or a folder cannot be created.
    """
    for ancestor in (*reversed(path.parents), path):
        with folder_of(ancestor) as (folder, name), suppress(FileExistsError):
            os.mkdir(name, 0o700, dir_fd=folder)


def _is_link(name: str, folder: int) -> bool:
    try:
        return stat.S_ISLNK(os.stat(name, dir_fd=folder, follow_symlinks=False).st_mode)
    except FileNotFoundError:
        return False


def is_device(path: Path) -> bool:
    """Return whether it is a device such as /dev/stdout. A rename would replace it with a file."""
    return str(path) in _STREAMS or (path.exists() and not path.is_file() and not path.is_dir())


def opened(path: Path, flags: int, mode: int = 0o666) -> int:
    """Return a file descriptor, like `os.open`.

    Without O_NONBLOCK in the flags, opening a pipe without a reader blocks forever.

    Raises:
        OSError: see `folder_of`; or the file cannot be opened.
    """
    if stream := _STREAMS.get(str(path)):
        return os.dup(stream)
    with folder_of(path) as (folder, name):
        # If /dev/stdout is a link to a pipe, the pipe has no name in the link's folder.
        if Path(f"/proc/self/fd/{folder}").readlink().is_relative_to("/proc"):
            return os.open(path, (flags & ~os.O_CREAT) | os.O_CLOEXEC)
        return os.open(name, flags | os.O_NOFOLLOW | os.O_CLOEXEC, mode, dir_fd=folder)


def write(path: Path, text: str | bytes, mode: int | None = None, owner: tuple[int, int] | None = None) -> None:
    """Replace or create a file. Readers never see an incomplete one.

    Args:
        path: path of the file; if it is a link, the link stays.
        text: the whole content. Characters that UTF-8 cannot encode are escaped, as in JSON.
        mode: mode of the file; None to use the umask.
        owner: user and group of the file; None for this process's own.

    Raises:
        OSError: it cannot be written; no partial file is left.
    """
    with folder_of(path) as (folder, name):
        staged = f".{name}.{os.urandom(4).hex()}"
        content = text if isinstance(text, bytes) else text.encode(errors="backslashreplace")
        limited = 0o666 if mode is None else mode & 0o600
        descriptor = os.open(staged, os.O_WRONLY | os.O_CREAT | os.O_EXCL | os.O_CLOEXEC, limited, dir_fd=folder)
        try:
            with os.fdopen(descriptor, "wb") as stream:
                stream.write(content)
                if mode is not None:
                    os.fchmod(descriptor, mode)
                if owner is not None:
                    os.fchown(descriptor, *owner)
            os.replace(staged, name, src_dir_fd=folder, dst_dir_fd=folder)
        except BaseException:
            with suppress(FileNotFoundError):
                os.unlink(staged, dir_fd=folder)
            raise
