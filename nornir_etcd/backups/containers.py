"""Reads the formats that can wrap a snapshot, as streams: compression, age, tar and zip.

The file names in an archive are never used as paths on this machine.
"""

import os
import tarfile
import zipfile
from collections.abc import Callable, Generator, Iterator, Sequence
from compression.zstd import DecompressionParameter, ZstdFile
from contextlib import contextmanager
from functools import partial
from gzip import GzipFile
from typing import Any, BinaryIO, NamedTuple, cast

from nornir_etcd.backups import encryption
from nornir_etcd.backups.files import ReadableFile
from nornir_etcd.backups.stream import CHUNK_BYTES, Stream, over_limit_error, truncated_archive_error, unpacking_errors
from nornir_etcd.exceptions import BackupDamaged, BackupError
from nornir_etcd.util.escape import printable
from nornir_etcd.util.threads import ThreadPool

MAX_FILES = 10_000
"""Maximum number of files in a folder, or in all nested archives together. A data directory has about 15."""
MAX_TAR_HEADER_BYTES = 32 * CHUNK_BYTES
"""Maximum size of all headers of a tar, which tarfile keeps in memory. A file with a long name needs 1.5 KiB."""
_MAX_ZIP_DIRECTORY_BYTES = 4 * CHUNK_BYTES
"""Maximum size of a zip's central directory. zipfile reads the directory into memory, whatever size it claims."""
_MAX_PADDING_BYTES = 16 * CHUNK_BYTES
"""Maximum size of the padding after the end of a tar. By default, tar pads to a multiple of 10 KiB."""
_ZSTD_OPTIONS: dict[int, int] = {DecompressionParameter.window_log_max: 31}
"""Decompression options that also accept the output of `zstd --long=31`."""
_ENCRYPTED_FLAG = 1
"""Bit 0 of the flags of a file in a zip (APPNOTE.TXT, 4.4.4)."""


class PackedFile(NamedTuple):
    """A file in an archive. Its content can only be read until the iteration moves on to the next file."""

    path: str
    size: int
    content: Stream


def open_compressed(stream: Stream, compression: str) -> Stream:
    """Return the content of a stream in gzip, bzip2, xz or zstd, which may consist of several frames."""
    source = cast("BinaryIO", stream)
    with unpacking_errors(stream.name, compression):
        content: ReadableFile
        if compression == "gzip":
            content = GzipFile(fileobj=source, mode="rb")
        elif compression == "bzip2":
            from bz2 import BZ2File  # noqa: PLC0415 - Python can be built without it

            content = BZ2File(source)
        elif compression == "xz":
            from lzma import LZMAFile  # noqa: PLC0415 - Python can be built without it

            content = LZMAFile(source)  # noqa: SIM115 - it holds no file descriptor
        else:
            content = ZstdFile(source, options=_ZSTD_OPTIONS)
    return Stream(content, stream.name, compression)


@contextmanager
def open_encrypted(stream: Stream, identities: Sequence[Any]) -> Iterator[Stream]:
    """Yield the decrypted content of a stream in the age format.

    pyrage can only write its output to a stream, so it runs in a thread and writes into a pipe. A temporary file would
    put the private keys that a backup contains on the disk.
    """
    read_end, write_end = os.pipe()

    def decrypt() -> None:
        with os.fdopen(write_end, "wb") as pipe:
            try:
                encryption.decrypt(iter(partial(stream.read, CHUNK_BYTES), b""), pipe, identities)
            except BackupDamaged as error:
                if error.thing != encryption.UNDECRYPTABLE:
                    raise
                thing = f"{stream.name} cannot be decrypted"
                raise BackupDamaged(thing, found=error.found, remedy=error.remedy) from error

    # The pipe is closed first, which ends a thread that has not written everything.
    with ThreadPool(1, "decrypt") as pool, os.fdopen(read_end, "rb") as pipe:
        yield Stream(_PipeReader(pipe, pool.submit(decrypt).result), stream.name, "age")


class _PipeReader(NamedTuple):
    """Reads a thread's output from a pipe. If the thread failed, its error is raised at the end of the output."""

    pipe: BinaryIO
    join: Callable[[], None]

    def read(self, size: int, /) -> bytes:
        data = self.pipe.read(size)
        if not data:
            self.join()
        return data


def tar_files(stream: Stream) -> Generator[PackedFile]:
    """Yield the regular files in a tar. Then read the rest of the stream, so the compression's checksum is verified.

    Raises:
        BackupError: it is truncated or damaged, or exceeds a limit.
    """
    source = _ForwardReader(stream)
    with (
        unpacking_errors(stream.name, "tar"),
        tarfile.open(fileobj=cast("BinaryIO", source), mode="r:") as tar,
    ):
        for count, entry in enumerate(tar):
            if count >= MAX_FILES:
                raise too_many_files_error(stream.name)
            if entry.isreg() and (content := tar.extractfile(entry)):
                name = f"{shown_path(entry.name)} in {stream.name}"
                source.is_in_file = True
                yield PackedFile(entry.name, entry.size, Stream(content, name, "tar"))
                source.is_in_file = False
        # tarfile treats any header that it cannot read as the end of the archive.
        if source.last_read.strip(b"\0"):
            raise EOFError if len(source.last_read) < tarfile.BLOCKSIZE else tarfile.ReadError("invalid header")
    source.seek(stream.position + _MAX_PADDING_BYTES)
    if stream.peek(1):
        raise over_limit_error(stream.name, f"{_MAX_PADDING_BYTES // CHUNK_BYTES} MiB after the end of a tar")


class _ForwardReader:
    """A file-like view of a stream for tarfile. It only seeks forward, so the entries must be read in order."""

    def __init__(self, stream: Stream) -> None:
        self._stream = stream
        self._header_bytes = 0
        self.is_in_file = False
        self.last_read = b""

    def read(self, size: int) -> bytes:
        self._header_bytes += 0 if self.is_in_file else size
        if size < 0 or self._header_bytes > MAX_TAR_HEADER_BYTES:
            raise over_limit_error(
                self._stream.name, f"{MAX_TAR_HEADER_BYTES // CHUNK_BYTES} MiB in the headers of a tar"
            )
        self.last_read = self._stream.read(size)
        return self.last_read

    def tell(self) -> int:
        return self._stream.position

    def seek(self, position: int) -> None:
        while (missing := position - self.tell()) > 0 and self._stream.read(min(missing, CHUNK_BYTES)):
            pass

    def seekable(self) -> bool:
        return True


def zip_files(file: BinaryIO, name: str, report_progress: Callable[[int], None]) -> Generator[PackedFile]:
    """Yield the files in a zip.

    Raises:
        BackupError: it is truncated or damaged, has a password or an unusual compression, or exceeds a limit.
    """
    source = _LimitedZipReader(file, name, report_progress)
    if not zipfile.is_zipfile(source):  # The file begins like a zip, but has no central directory at its end.
        raise truncated_archive_error(name, "zip")
    with unpacking_errors(name, "zip"), zipfile.ZipFile(cast("BinaryIO", source)) as archive:
        if len(archive.infolist()) > MAX_FILES:
            raise too_many_files_error(name)
        for entry in archive.infolist():
            if not entry.is_dir():
                _check_readable(entry, name)
                with archive.open(entry) as content:
                    stream = Stream(content, f"{shown_path(entry.filename)} in {name}", "zip")
                    yield PackedFile(entry.filename, entry.file_size, stream)


def _check_readable(entry: zipfile.ZipInfo, name: str) -> None:
    """Raise BackupError if a zip entry has a password, or a compression method other than stored or deflate.

    zipfile lacks some of the other methods, and unpacks the remaining methods without a limit on memory.
    """
    if entry.flag_bits & _ENCRYPTED_FLAG:
        found = "a password-protected zip"
    elif entry.compress_type not in {zipfile.ZIP_STORED, zipfile.ZIP_DEFLATED}:
        found = f"one compressed with {zipfile.compressor_names.get(entry.compress_type, 'another method')}"  # type: ignore[attr-defined]  # missing in typeshed
    else:
        return
    remedy = "unpack it with unzip or 7z, and pass the snapshot"
    raise BackupError(name, expected="a zip with deflate and without a password", found=found, remedy=remedy)


class _LimitedZipReader:
    """A view of a zip file that reports progress and rejects huge reads, so its directory cannot fill the memory."""

    def __init__(self, file: BinaryIO, name: str, report_progress: Callable[[int], None]) -> None:
        self._file = file
        self._name = name
        self._report_progress = report_progress
        self._bytes_read = 0
        self.seek = file.seek
        self.tell = file.tell
        self.seekable = file.seekable

    def read(self, size: int = -1, /) -> bytes:
        if size > _MAX_ZIP_DIRECTORY_BYTES:
            raise over_limit_error(
                self._name, f"{_MAX_ZIP_DIRECTORY_BYTES // CHUNK_BYTES} MiB in the directory of a zip"
            )
        data = self._file.read(size)
        self._bytes_read += len(data)
        self._report_progress(self._bytes_read)
        return data


def too_many_files_error(name: str) -> BackupError:
    """Return the error for a folder or archive with more than `MAX_FILES` files."""
    return over_limit_error(name, f"{MAX_FILES:,} files")


def shown_path(path: str) -> str:
    """Return the path of a file in an archive or a folder, for a message."""
    return printable(path[-200:], "?")
