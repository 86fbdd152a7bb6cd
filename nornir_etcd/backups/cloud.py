"""Stores backups in a cloud's bucket through fsspec. `azure.py` and `google.py` add what differs between the clouds.

Both clouds take a file in parts, and show it only after a last request, which fails if the name exists. They also
delete the parts of an upload that was never finished, after a week.
"""

import logging
import re
from abc import ABC, abstractmethod
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from functools import partial
from http import HTTPStatus
from io import BytesIO
from typing import Any, NamedTuple

from nornir_etcd.backups.files import (
    PartReader,
    ReadableFile,
    WritableFile,
    existing_file_error,
    missing_file_error,
    read_small,
)
from nornir_etcd.exceptions import BackupDamaged, BackupError
from nornir_etcd.report.figures import plural
from nornir_etcd.util.escape import printable

PART_BYTES = 8 * 1024 * 1024
"""Bytes that one request sends or fetches. Azure allows 50,000 parts, which is 390 GiB."""
CONNECT_SECONDS = 10
"""Seconds to wait for a connection."""
READ_SECONDS = 30
"""Seconds to wait for an answer."""
REQUEST_SECONDS = 300
"""Time limit for a whole request, because aiohttp has no other for sending. A part needs 28 kB/s to stay within it."""
NETWORK_REMEDY = "check etcd_backup_endpoint and the network, then run again"
FILE_SYSTEM_OPTIONS = {"skip_instance_cache": True, "use_listings_cache": False}
"""Other runs change the store too, so fsspec must not remember what it has listed."""

_MAX_REASON_LENGTH = 300

# Without a handler, these libraries would print their warnings and tracebacks to stderr (logging.lastResort).
for _library in ("adlfs", "azure", "gcsfs", "google"):
    logging.getLogger(_library).addHandler(logging.NullHandler())


class Failure(NamedTuple):
    """What an exception of a cloud's library means."""

    reason: str
    remedy: str = ""
    status: int | None = None  # The status of the HTTP response, if there was one.


class CloudStore(ABC):
    """A backup store in a bucket, optionally below a prefix.

    Args:
        url: SCHEME://BUCKET/PREFIX.
        endpoint: URL of the server, if it is not the one that the cloud's library would choose.
    """

    def __init__(self, url: str, endpoint: str | None) -> None:
        self._url = url
        self._endpoint = endpoint
        self._root = url.partition("://")[2]
        self._bucket, _, prefix = self._root.partition("/")
        self._prefix = f"{prefix}/" if prefix else ""
        with self._converting_errors():
            self._files = self._connect()

    @abstractmethod
    def _connect(self) -> Any:
        """Return fsspec's file system for this cloud, with its credentials and our time limits."""

    @abstractmethod
    def _require_bucket(self, key: str) -> None:
        """List the objects that begin with this key, and raise BackupError if the bucket does not exist.

        fsspec raises the same error for a missing bucket as for a missing file. A listing shows the difference without
        the permission to read the bucket's settings.
        """

    @abstractmethod
    def _explain(self, error: Exception) -> Failure:
        """Return the meaning of an exception of the cloud's library."""

    @abstractmethod
    def _kept_note(self, key: str, rule_prefix: str) -> str:
        """Return a note if the bucket still keeps a removed object. A lifecycle rule should cover `rule_prefix`."""

    @property
    def place(self) -> str:
        """The URL of the store, for messages."""
        return self._url

    def names(self, folder: str) -> tuple[str, ...]:
        """Return the names of the objects directly in a folder."""
        return self._list(folder, "file")

    def folders(self) -> tuple[str, ...]:
        """Return the names of the store's folders, one for each cluster."""
        return self._list("", "directory")

    def room(self, folder: str) -> int | None:  # noqa: ARG002 - as in Store
        """Return None, because a bucket has no known limit on its free space."""
        return None

    def read(self, path: str) -> bytes:
        """Return the content of a small object, such as a manifest."""
        with self.reading(path) as file:
            return read_small(file, f"{self._url}/{path}")

    @contextmanager
    def reading(self, path: str) -> Iterator[ReadableFile]:
        """Open an object for reading. Each part is a request of its own, which is repeated if its connection breaks."""
        yield PartReader(partial(self._fetch, path), PART_BYTES)

    @contextmanager
    def writing(self, path: str) -> Iterator[WritableFile]:
        """Upload a new object, which appears when the block ends without an error."""
        folder, _, name = path.rpartition("/")
        if name in self.names(folder):  # The cloud would only refuse it after the whole upload.
            raise existing_file_error(f"{self._url}/{path}")
        file = self._write(path, self._files.open, f"{self._root}/{path}", "xb", PART_BYTES)

        def send(data: bytes) -> int:
            written: int = self._write(path, file.write, data)
            if not file.buffer.tell():
                file.buffer = _Buffer()
            return written

        try:
            file.buffer = _Buffer()
            yield _Upload(send)
            self._write(path, file.close)
        finally:
            # fsspec completes an open file when it is garbage-collected, which would publish half a backup.
            file.closed = True

    def put(self, path: str, content: bytes) -> None:
        """Write a small object, replacing any object with that path."""
        self._write(path, self._files.pipe_file, f"{self._root}/{path}", content)

    def remove(self, path: str) -> None:
        """Remove an object, if it exists."""
        with suppress(BackupDamaged), self._accessing(path):
            self._files.rm_file(f"{self._root}/{path}")

    def remove_abandoned(self, folder: str) -> None:  # noqa: B027 - there is nothing to do for any of these clouds
        """Do nothing, because the cloud removes unfinished uploads itself."""

    def space_note(self, removed: str) -> str:
        """Return a note if the bucket shows that it still keeps this removed object."""
        with suppress(BackupError), self._converting_errors():
            return self._kept_note(self._prefix + removed, self._prefix or f"{removed.partition('/')[0]}/")
        return ""

    def _list(self, folder: str, kind: str) -> tuple[str, ...]:
        parent = f"{self._root}/{folder}".rstrip("/")
        with suppress(BackupDamaged), self._accessing(f"{folder}/".lstrip("/")):
            entries = self._files.ls(parent, detail=True)
            paths = (entry["name"].rpartition("/") for entry in entries if entry["type"] == kind)
            return tuple(sorted({name for start, _, name in paths if start == parent and name}))
        return ()

    def _fetch(self, path: str, offset: int, size: int) -> bytes:
        with self._accessing(path):
            try:
                return bytes(self._files.cat_file(f"{self._root}/{path}", start=offset, end=offset + size))
            except Exception as error:  # The libraries have no common class for an HTTP error.
                if self._explain(error).status == HTTPStatus.RANGE_NOT_SATISFIABLE:  # The file ends at this offset.
                    return b""
                raise

    def _write(self, path: str, step: Callable[..., Any], *arguments: object) -> Any:
        """Carry out one step of writing a file, and return its result."""
        try:
            with self._accessing(path):
                return step(*arguments)
        except BackupDamaged:
            raise BackupError(f"{self._url}/{path}", found="the upload was dropped", remedy="run again") from None

    @contextmanager
    def _accessing(self, path: str) -> Iterator[None]:
        """Convert the errors of a request for a path. BackupDamaged means that the bucket exists, but not the path."""
        with self._converting_errors():
            try:
                yield
            except FileExistsError:
                raise existing_file_error(f"{self._url}/{path}") from None
            except FileNotFoundError:
                self._require_bucket(self._prefix + path)
                raise missing_file_error(f"{self._url}/{path}") from None

    @contextmanager
    def _converting_errors(self) -> Iterator[None]:
        """Convert any error of the libraries to a BackupError.

        The new error has no cause, because Nornir logs the causes, and their URLs may contain a token.
        """
        try:
            yield
        except BackupError:
            raise
        except TimeoutError:
            raise self._error("no answer in time", NETWORK_REMEDY) from None
        except Exception as error:  # noqa: BLE001 - the libraries have no common class, and many raise RuntimeError
            reason, remedy, _ = self._explain(error)
            raise self._error(reason or type(error).__name__, remedy) from None

    def _error(self, reason: str, remedy: str) -> BackupError:
        """Return an error in one line. The queries of URLs are removed, because they may contain a token."""
        line = " ".join(re.sub(r"\?[^\s'\"]+", "", reason).split())[:_MAX_REASON_LENGTH].rstrip(".")
        place = f"{self._url} at {self._endpoint}" if self._endpoint else self._url
        return BackupError(place, found=printable(line, "?"), remedy=remedy)


class _Buffer(BytesIO):
    """The buffer of a part. After a failed request, gcsfs still has a view of it, so that it cannot be closed."""

    def close(self) -> None:
        """Do nothing. Otherwise, the garbage collector would print a traceback when it tries."""


class _Upload(NamedTuple):
    """A file that can only be written to. Unlike fsspec's own, it cannot be completed by closing it."""

    send: Callable[[bytes], int]

    def write(self, data: bytes, /) -> int:
        """Buffer the data, and upload each part that is full."""
        return self.send(data)


def soft_delete_note(place: str, days: int) -> str:
    """Return the note for a bucket that keeps removed files for a fixed time. No lifecycle rule can shorten it."""
    return f"{place} has soft delete, so the space of the removed files is freed in {plural(days, 'day')}"
