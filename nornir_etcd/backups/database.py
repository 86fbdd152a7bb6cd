"""Takes the database out of the archive of a backup, into a temporary file without a name."""

import sys
import tarfile
import tempfile
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from functools import partial
from typing import Any, BinaryIO

from nornir_etcd.backups import encryption
from nornir_etcd.backups.archive import CHUNK
from nornir_etcd.backups.files import Input
from nornir_etcd.backups.manifest import DATABASE
from nornir_etcd.backups.unpack import damaged
from nornir_etcd.exceptions import BackupError

if sys.version_info >= (3, 14):
    from compression.zstd import ZstdDecompressor, ZstdError
else:
    from backports.zstd import ZstdDecompressor, ZstdError

ZSTD, AGE = b"\x28\xb5\x2f\xfd", b"age-"
"""How an archive begins, and an encrypted one."""


@contextmanager
def unpacked_database(
    archive: Input, name: str, keys: Sequence[Any], tell: Callable[[int], None]
) -> Iterator[BinaryIO]:
    """Yield the snapshot in an archive. Only this process can read it, and it is gone however the process ends.

    Args:
        archive: the archive.
        name: what it is, for errors.
        keys: the private keys if it is encrypted, see `identities_in`.
        tell: called with the bytes of the archive that have been read.

    Raises:
        BackupError: the archive is damaged, the key is wrong, or TMPDIR is full.
    """

    def chunks() -> Iterator[bytes]:
        done = 0
        for chunk in iter(partial(archive.read, CHUNK), b""):
            done += len(chunk)
            tell(done)
            yield chunk

    with tempfile.TemporaryFile(buffering=0) as file:
        target = _FirstFile(file, name)
        if keys:
            encryption.decrypt(chunks(), target, keys)
        else:
            for chunk in chunks():
                target.write(chunk)
        if target.missing != 0:
            raise damaged(name, f"all of {DATABASE}", "a truncated archive")
        yield file


def no_room(reason: str) -> BackupError:
    """Return the error for a temporary file that cannot be written."""
    remedy = "free space there, or set TMPDIR to a folder on another disk"
    return BackupError(tempfile.gettempdir(), expected="room for temporary files", found=reason, remedy=remedy)


class _FirstFile:
    """Takes a compressed tar piece by piece, and keeps its first file. The others may be private keys."""

    def __init__(self, file: BinaryIO, name: str) -> None:
        self.missing: int | None = None
        self._file, self._name, self._header, self._zstd = file, name, b"", ZstdDecompressor()

    def write(self, data: bytes, /) -> int:
        try:
            unread = data
            while self.missing != 0 and not self._zstd.eof and (unread or not self._zstd.needs_input):
                self._keep(self._zstd.decompress(unread, CHUNK))
                unread = b""
        except (ZstdError, tarfile.TarError) as error:
            raise damaged(self._name, "a tar compressed with zstd", "other data") from error
        except OSError as error:
            raise no_room(error.strerror or str(error)) from error
        return len(data)

    def _keep(self, data: bytes) -> None:
        if self.missing is None:
            self._header += data
            if len(self._header) < tarfile.BLOCKSIZE:
                return
            entry = tarfile.TarInfo.frombuf(self._header[: tarfile.BLOCKSIZE], "utf-8", "replace")
            if entry.name != DATABASE or entry.size < 0:
                raise BackupError(self._name, expected=f"an archive that begins with {DATABASE}", found="another")
            self.missing, data = entry.size, self._header[tarfile.BLOCKSIZE :]
        unwritten = memoryview(data)[: self.missing]
        self.missing -= len(unwritten)
        while unwritten:
            unwritten = unwritten[self._file.write(unwritten) :]
