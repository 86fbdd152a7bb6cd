"""Parts of an archive, identified by their SHA-256. They are read in chunks, so they need little memory."""

import hashlib
import io
import posixpath
import tarfile
import zlib
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from functools import cached_property
from pathlib import Path

from nornir_etcd.exceptions import ImageError

CHUNK_BYTES = 1024 * 1024
GZIP_MAGIC = b"\x1f\x8b"
MAX_FILES = 20_000
"""Maximum number of files in an archive. An image with 127 layers in the oldest format has about 400."""
MAX_HEADER_BYTES = 32 * CHUNK_BYTES
"""Maximum bytes of all headers in an archive. tarfile keeps them in memory."""
_MAX_LINK_DEPTH = 8
_COMPRESSION_BY_MAGIC = {GZIP_MAGIC: "gzip", b"\x28\xb5\x2f\xfd": "zstd", b"\xfd7zXZ\x00": "xz", b"BZh": "bzip2"}
_TAR_ERRORS = (tarfile.TarError, ValueError, OverflowError, EOFError, LookupError, RecursionError)


def sha256(pieces: Iterable[bytes]) -> str:
    """Return the SHA-256 of data in chunks, in hexadecimal."""
    digest = hashlib.sha256()
    for piece in pieces:
        digest.update(piece)
    return digest.hexdigest()


@dataclass(frozen=True)
class Blob:
    """A byte range of a file on the controller, such as a layer in an image archive.

    Args:
        archive: the file.
        name: the blob's name in the archive, for errors.
        offset: the position of the blob's first byte in the file.
        size: the blob's size in bytes.
    """

    archive: Path
    name: str
    offset: int
    size: int

    def pieces(self, start: int = 0, stop: int | None = None) -> Iterator[bytes]:
        """Yield the bytes from `start` to `stop` (None for the end), in chunks of one MiB.

        Raises:
            ImageError: the file cannot be read, or has become shorter.
        """
        missing = (self.size if stop is None else stop) - start
        try:
            with self.archive.open("rb") as stream:
                stream.seek(self.offset + start)
                while missing > 0:
                    piece = stream.read(min(CHUNK_BYTES, missing))
                    if not piece:
                        expected = f"{self.size} bytes of {self.name}"
                        actual = f"{missing} bytes fewer"
                        remedy = "copy the archive again"
                        raise ImageError(str(self.archive), expected=expected, found=actual, remedy=remedy)
                    missing -= len(piece)
                    yield piece
        except OSError as error:
            raise unreadable_file_error(self.archive, error) from error

    def read(self) -> bytes:
        """Return the whole content of the blob. Use this only for small blobs."""
        return b"".join(self.pieces())

    @cached_property
    def sha256(self) -> str:
        """The SHA-256 of the blob, in hexadecimal."""
        return sha256(self.pieces())

    @property
    def digest(self) -> str:
        """The digest of the blob, in the form `sha256:...`."""
        return f"sha256:{self.sha256}"

    @property
    def is_gzipped(self) -> bool:
        """Whether the blob is compressed with gzip."""
        return b"".join(self.pieces(0, min(len(GZIP_MAGIC), self.size))) == GZIP_MAGIC

    @cached_property
    def unpacked_digest(self) -> str:
        """The digest of the uncompressed content, `sha256:...`.

        Raises:
            ImageError: it is incomplete.
        """
        return f"sha256:{sha256(self._decompress())}" if self.is_gzipped else self.digest

    def _decompress(self) -> Iterator[bytes]:
        unpacker = zlib.decompressobj(wbits=31)  # With wbits=31, zlib expects gzip's header and trailer.
        try:
            for piece in self.pieces():
                packed = piece
                # Decompress one MiB at a time, because a file of zeros expands a thousandfold.
                while packed and not unpacker.eof:
                    yield unpacker.decompress(packed, CHUNK_BYTES)
                    packed = unpacker.unconsumed_tail
            yield unpacker.flush()
        except zlib.error as error:
            expected = f"{self.name} compressed by gzip"
            raise ImageError(str(self.archive), expected=expected, found=str(error), remedy="copy it again") from error


def local_file(path: Path, name: str = "the file") -> Blob:
    """Return a blob that covers a whole file on the controller."""
    return Blob(path, name, 0, path.stat().st_size)


def unreadable_file_error(path: Path, error: OSError) -> ImageError:
    """Return the error for a file that cannot be read."""
    return ImageError(str(path), found=f"cannot be read: {error.strerror or type(error).__name__}")


def list_blobs(path: Path) -> dict[str, Blob]:
    """Return the files in an archive by name, without reading their content. A link counts as its target.

    Args:
        path: the archive.

    Raises:
        ImageError: it cannot be read, is truncated, or is not an uncompressed tar.
    """
    try:
        _refuse_other_types(path)
        files, links = _files_and_links(path)
    except OSError as error:
        raise unreadable_file_error(path, error) from error
    except _TAR_ERRORS as error:
        actual = "a truncated one" if "unexpected end" in str(error) else f"no tar: {error}"
        expected = "a complete tar of images"
        remedy = "copy the archive again"
        raise ImageError(str(path), expected=expected, found=actual, remedy=remedy) from error
    for _ in range(_MAX_LINK_DEPTH):  # A link may point to another link.
        files |= {name: files[target] for name, target in links.items() if target in files}
    return files


def _refuse_other_types(path: Path) -> None:
    """Reject files with a known signature of another type, with a better message than `no tar`."""
    with path.open("rb") as stream:
        beginning = stream.read(512)
    if not beginning:
        actual = "an empty file"
        remedy = "copy the archive again"
    elif beginning.lstrip()[:1] == b"<":
        actual = "HTML"
        remedy = "a web page was saved instead: download the archive again"
    elif names := [name for magic, name in _COMPRESSION_BY_MAGIC.items() if beginning.startswith(magic)]:
        actual = f"one compressed by {names[0]}"
        remedy = "unpack it first"
    else:
        return
    raise ImageError(str(path), expected="a tar of images", found=actual, remedy=remedy)


class _TarHeaderReader(io.FileIO):
    """A tar file that limits how many bytes of headers tarfile may read.

    The limit is needed because tarfile reads a long file name into memory at once, whatever size its header claims.
    """

    _allowed_bytes = MAX_HEADER_BYTES

    def read(self, size: int | None = -1, /) -> bytes:
        if size is None or not 0 <= size <= self._allowed_bytes:
            raise tarfile.ReadError(f"more than the limit of {MAX_HEADER_BYTES // CHUNK_BYTES} MiB in its headers")
        self._allowed_bytes -= size
        return super().read(size)


def _files_and_links(path: Path) -> tuple[dict[str, Blob], dict[str, str]]:
    """Return the files of a tar, and the targets of its links."""
    files: dict[str, Blob] = {}
    links: dict[str, str] = {}
    size = path.stat().st_size
    with _TarHeaderReader(path) as file, tarfile.open(fileobj=file, mode="r:") as tar:
        for count, member in enumerate(tar):
            if count >= MAX_FILES:
                raise ImageError(str(path), found=f"it has more than {MAX_FILES} files, so it is not an image")
            if member.size < 0:  # tarfile would go back, and read the same files again
                raise tarfile.ReadError("a negative size")
            name = posixpath.normpath(member.name)
            if member.issym():
                links[name] = posixpath.normpath(posixpath.join(posixpath.dirname(name), member.linkname))
            elif member.islnk():
                links[name] = posixpath.normpath(member.linkname)
            elif member.isreg() and not member.issparse():
                if member.offset_data + member.size > size:
                    raise tarfile.ReadError("unexpected end of data")
                files[name] = Blob(path, name, member.offset_data, member.size)
    return files, links
