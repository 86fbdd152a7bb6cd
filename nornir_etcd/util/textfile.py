"""Reads users' text files, and writes files safely.

Text is UTF-8, with or without a byte-order mark. YAML and JSON may also have the other encodings of their standards.
Writes are atomic, and never follow another user's symlink. All code reads users' files through this module, so that
every file has the same limits (docs/reference/limits.md), encodings and errors.
"""

from __future__ import annotations

import errno
import os
import select
import stat
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from difflib import get_close_matches
from pathlib import Path

from nornir_etcd.exceptions import InventoryError

MIB = 2**20
MAX_BYTES = 16 * MIB
"""The default limit for the size of a file that is read."""
STDIN = Path("/dev/stdin")

_WRITER_SECONDS = 5
"""How long to wait for a writer to open a named pipe. A writer that has opened it may take any time."""
_COMPRESSION_MAGIC = {b"\x1f\x8b": "gzip", b"PK\x03\x04": "zip", b"\x28\xb5\x2f\xfd": "zstd", b"\xfd7zXZ\0": "xz"}
"""The name of each compression format, by the first bytes of its files."""
_MAX_LINKS = 40
"""The maximum number of symlinks to follow in one path, as in the kernel (path_resolution(7))."""
_STREAMS = {"/dev/stdout": 1, "/dev/stderr": 2}
"""The descriptors of this process's output streams, by path.

After `> report.json` in a shell, a stream is a regular file, but must still be written from its current position.
"""


def decode_text(content: bytes, source: object, encoding: str = "utf-8-sig") -> str:
    """Decode a user's file, and convert all line endings to newlines.

    Args:
        content: the bytes of the file.
        source: the file's name in messages, such as its path.
        encoding: the file's encoding, if its format or the configuration defines one.

    Raises:
        InventoryError: the file is compressed or has another encoding. The message never quotes the text, which may be
            a password.
    """
    if compression := next((name for magic, name in _COMPRESSION_MAGIC.items() if content.startswith(magic)), ""):
        raise InventoryError(f"{source}: expected text, found a file compressed with {compression}; unpack it")
    try:
        text = content.decode(encoding)
    except UnicodeDecodeError as error:
        raise encoding_error(source, error.object.count(b"\n", 0, error.start) + 1, encoding) from None
    if (position := text.find("\0")) >= 0:  # UTF-16 without a byte-order mark can be valid UTF-8.
        raise encoding_error(source, text.count("\n", 0, position) + 1, encoding)
    return text.replace("\r\n", "\n").replace("\r", "\n")


def encoding_error(source: object, line: int, encoding: str = "utf-8") -> InventoryError:
    """Return the error for a file that does not have the expected encoding, from this line on."""
    name = encoding.upper().removesuffix("-SIG")
    return InventoryError(f"{source}: line {line}: expected {name} text, found another encoding; save it as {name}")


def read(path: Path, encoding: str = "utf-8-sig") -> str:
    """Read and decode a user's text file (see `decode_text`).

    Raises:
        InventoryError: the file cannot be read.
    """
    with convert_read_errors(path):
        return decode_text(read_bytes(path), path, encoding)


@contextmanager
def convert_read_errors(path: Path) -> Iterator[None]:
    """Turn a failure to read a file in the `with` block into a one-line error that names the path.

    Raises:
        InventoryError: the file cannot be read.
    """
    try:
        yield
    except FileNotFoundError:
        raise InventoryError(f"{path}: no such file{similar_file_hint(path)}") from None
    except OSError as error:
        raise InventoryError(f"{path}: cannot be read: {error.strerror}") from error
    except MemoryError:
        raise InventoryError(f"{path}: cannot be read: not enough memory") from None


def read_bytes(path: Path, limit: int = MAX_BYTES) -> bytes:
    """Return the content of a user's file, which may be a pipe or `STDIN`.

    Raises:
        OSError: the file cannot be read, has more bytes than the limit, or is an empty pipe. `strerror` is the cause.
    """
    # If stdin is a socket, as under ssh, it cannot be opened again. Without O_NONBLOCK, opening a pipe may never end.
    descriptor = os.dup(0) if path == STDIN else os.open(path, os.O_RDONLY | os.O_NONBLOCK | os.O_CLOEXEC)
    try:
        return read_descriptor(descriptor, limit)
    finally:
        os.close(descriptor)


def read_descriptor(descriptor: int, limit: int = MAX_BYTES) -> bytes:
    """Read an open file to its end and leave it open. The limit and the errors are as in `read_bytes`."""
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


def similar_file_hint(path: Path) -> str:
    """Return "; nearest is NAME" if a missing file's folder has a file with a similar name; otherwise empty.

    Notepad, for example, saves `hosts.yaml.txt`.
    """
    names = []
    with suppress(OSError):
        names = [sibling.name for sibling in path.parent.iterdir() if sibling.is_file()]
    similar = get_close_matches(path.name, names, 1, 0.75)
    return f"; nearest is {similar[0]}" if similar else ""


@contextmanager
def open_parent_folder(path: Path) -> Iterator[tuple[int, str]]:
    """Yield a descriptor of a file's folder and the file's name, following only symlinks of root or this user.

    The kernel has the same rule for links in folders that all users can write to (protected_symlinks in proc(5)). Here
    it applies to every link. The folder stays open, because another user could replace a part of the path after the
    check.

    Raises:
        PermissionError: another user has created a link in the path.
        OSError: there are too many links, for example a link to itself, or a folder is missing.
    """
    links = 0
    remaining_parts = list(reversed(path.absolute().parts[1:]))
    with ExitStack() as stack:

        def open_part(name: str, folder: int | None = None) -> int:
            descriptor = os.open(name, os.O_PATH | os.O_NOFOLLOW | os.O_CLOEXEC, dir_fd=folder)
            stack.callback(os.close, descriptor)
            return descriptor

        folder = root = open_part("/")
        while len(remaining_parts) > 1 or (remaining_parts and _is_link(remaining_parts[0], folder)):
            part = remaining_parts.pop()
            entry = open_part(part, folder)
            state = os.fstat(entry)
            owner = state.st_uid
            if not stat.S_ISLNK(state.st_mode):
                folder = entry
                continue
            if owner not in {0, os.geteuid()}:
                raise PermissionError(None, f"it leads through a link that user {owner} created: {part}", str(path))
            links += 1
            if links > _MAX_LINKS:
                raise OSError(errno.ELOOP, os.strerror(errno.ELOOP), str(path))
            target = os.readlink("", dir_fd=entry)
            folder = root if target.startswith("/") else folder
            remaining_parts += filter(None, reversed(target.split("/")))
        yield folder, remaining_parts[0] if remaining_parts else "."


def make_folder(path: Path) -> None:
    """Create a folder and its missing parents, for this user only.

    Raises:
        OSError: see `open_parent_folder`; or a folder cannot be created.
    """
    for ancestor in (*reversed(path.parents), path):
        with open_parent_folder(ancestor) as (folder, name), suppress(FileExistsError):
            os.mkdir(name, 0o700, dir_fd=folder)


def _is_link(name: str, folder: int) -> bool:
    try:
        return stat.S_ISLNK(os.stat(name, dir_fd=folder, follow_symlinks=False).st_mode)
    except FileNotFoundError:
        return False


def is_device(path: Path) -> bool:
    """Return whether a path is a device or a pipe, such as /dev/stdout, which a rename would replace with a file."""
    return str(path) in _STREAMS or (path.exists() and not path.is_file() and not path.is_dir())


def open_safely(path: Path, flags: int, mode: int = 0o666) -> int:
    """Open a file like `os.open` and return its descriptor, but never follow another user's symlink.

    Without O_NONBLOCK in the flags, opening a pipe without a reader blocks forever.

    Raises:
        OSError: see `open_parent_folder`; or the file cannot be opened.
    """
    if stream := _STREAMS.get(str(path)):
        return os.dup(stream)
    with open_parent_folder(path) as (folder, name):
        # If /dev/stdout is a link to a pipe, the pipe has no name in the link's folder.
        if Path(f"/proc/self/fd/{folder}").readlink().is_relative_to("/proc"):
            return os.open(path, (flags & ~os.O_CREAT) | os.O_CLOEXEC)
        return os.open(name, flags | os.O_NOFOLLOW | os.O_CLOEXEC, mode, dir_fd=folder)


def write(path: Path, text: str | bytes, mode: int | None = None, owner: tuple[int, int] | None = None) -> None:
    """Replace or create a file atomically, so that readers never see partial content.

    Args:
        path: path of the file; if it is a link, the link stays.
        text: the whole content. Characters that UTF-8 cannot encode are escaped, as in JSON.
        mode: mode of the file; None to use the umask.
        owner: user and group of the file; None for this process's own.

    Raises:
        OSError: the file cannot be written; no partial file is left.
    """
    with open_parent_folder(path) as (folder, name):
        staged = f".{name}.{os.urandom(4).hex()}"
        content = text if isinstance(text, bytes) else text.encode(errors="backslashreplace")
        initial_mode = 0o666 if mode is None else mode & 0o600
        descriptor = os.open(staged, os.O_WRONLY | os.O_CREAT | os.O_EXCL | os.O_CLOEXEC, initial_mode, dir_fd=folder)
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
