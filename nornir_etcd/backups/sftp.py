"""Stores backups in a folder of an SFTP server.

As in a folder on the controller, a file is written under a hidden name, synced, and then renamed. SFTP's own rename
fails if the new name exists. SFTP has no locks, so the file of a killed run is only recognised by its age.

The login is that of the hosts (`nornir_etcd.ssh`), with the user's ssh config, agent, keys and known_hosts. fsspec's
SFTP would need a login of its own that reads no ssh config, and its rename replaces files.
"""

import posixpath
import re
import secrets
import stat
import threading
import time
import weakref
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from typing import cast
from urllib.parse import urlsplit

import paramiko

from nornir_etcd.backups.files import (
    ABANDONED_SECONDS,
    INCOMPLETE_SUFFIX,
    PartReader,
    ReadableFile,
    WritableFile,
    existing_file_error,
    missing_file_error,
    read_small,
)
from nornir_etcd.backups.folder import PART_BYTES, check_reserve
from nornir_etcd.exceptions import (
    AuthenticationFailed,
    BackupError,
    HostKeyUnknown,
    HostUnreachable,
    InventoryError,
    RemoteError,
)
from nornir_etcd.ssh.known_hosts import USER_KNOWN_HOSTS, HostKeyCheck
from nornir_etcd.ssh.netmiko_session import NetmikoSession
from nornir_etcd.ssh.options import DEFAULT_SSH_CONFIG, look_up_destination
from nornir_etcd.ssh.sftp import SftpClient
from nornir_etcd.util.escape import printable

TIMEOUT_SECONDS = 60.0
"""Seconds for which the server may be silent. A sleeping drive may need half of this time to wake up."""
FOLDER_MODE = 0o700

_NETWORK_REMEDY = "check etcd_backup_store, the server and the network, then run again"
_LOGIN_REMEDIES = {
    HostKeyUnknown: "compare it with `ssh-keygen -lf` on the server, then connect once with `sftp` to add it",
    AuthenticationFailed: "authorize your key on the server, or set IdentityFile for it in your ssh config",
    HostUnreachable: _NETWORK_REMEDY,
}
"""The remedies that differ from those for a host, because the server is not in the inventory."""
_CONNECTION_ERRORS = (paramiko.SSHException, paramiko.SFTPError, EOFError, TimeoutError, ConnectionError)


class SftpStore:
    """A backup store on an SFTP server. Only the user who logs in can read the files that it writes.

    It logs in when it is first used, and again if the session has ended.

    Args:
        url: sftp://USER@HOST:PORT/FOLDER. A folder that begins with /~ is in the user's home directory.
        ssh_config: the ssh config file; None for the user's own.
    """

    def __init__(self, url: str, ssh_config: str | None = None) -> None:
        self._url = url
        self._ssh_config = ssh_config or DEFAULT_SSH_CONFIG
        path = urlsplit(url).path
        self._root = "." + path.removeprefix("/~") if path.startswith("/~") else path
        self._lock = threading.RLock()
        self._client: SftpClient | None = None
        self._disconnect: Callable[[], object] = lambda: None

    @property
    def place(self) -> str:
        """The URL of the store, for messages."""
        return self._url

    def names(self, folder: str) -> tuple[str, ...]:
        """Return the names of the complete files in a folder; empty if the folder does not exist."""
        return self._names(folder, stat.S_ISREG)

    def folders(self) -> tuple[str, ...]:
        """Return the names of the store's folders, one for each cluster."""
        return self._names("", stat.S_ISDIR)

    def room(self, folder: str) -> int | None:
        """Return the free bytes on a folder's file system; None if the server does not show them."""
        with self._session(folder) as client:
            path = self._path(folder)
            while path not in {"", "/"}:
                with suppress(FileNotFoundError):
                    return client.free_bytes(path)
                path = posixpath.dirname(path)
        return None

    def read(self, path: str) -> bytes:
        """Return the content of a small file, such as a manifest."""
        with self.reading(path) as file:
            return read_small(file, f"{self._url}/{path}")

    @contextmanager
    def reading(self, path: str) -> Iterator[ReadableFile]:
        """Open a file for reading, and close it after the block."""
        with self._session(path) as client:
            try:
                handle = client.open_for_reading(self._path(path))
            except FileNotFoundError:
                raise missing_file_error(f"{self._url}/{path}") from None
            file_size = client.size(handle)

        def fetch(offset: int, size: int) -> bytes:
            with self._using(client, path):
                return client.read_at(handle, offset, size if file_size is None else min(size, file_size - offset))

        try:
            yield PartReader(fetch, PART_BYTES)
        finally:
            with suppress(BackupError), self._using(client, path):
                client.close_file(handle)

    @contextmanager
    def writing(self, path: str) -> Iterator[WritableFile]:
        """Create a file, which gets its final name when the block ends without an error."""
        self.remove_abandoned(posixpath.dirname(path))
        self._refuse_existing(path)
        with self._staging(path, self._rename_new) as file:
            yield file

    def put(self, path: str, content: bytes) -> None:
        """Write a small file, atomically replacing any file with that path."""
        with self._staging(path, lambda client, hidden, path: client.replace(hidden, self._path(path))) as file:
            file.write(content)

    def remove(self, path: str) -> None:
        """Remove a file, if it exists."""
        with self._session(path) as client, suppress(FileNotFoundError):
            client.remove(self._path(path))

    def remove_abandoned(self, folder: str) -> None:
        """Remove the incomplete files in a folder that have not changed for a day."""
        oldest = time.time() - ABANDONED_SECONDS
        for entry in self._entries(folder):
            is_incomplete = entry.filename.startswith(".") and entry.filename.endswith(INCOMPLETE_SUFFIX)
            if is_incomplete and entry.st_mtime is not None and entry.st_mtime < oldest:
                with suppress(BackupError):  # A server that allows no deletion must still take backups.
                    self.remove(posixpath.join(folder, entry.filename))

    def space_note(self, removed: str) -> str:  # noqa: ARG002 - as in Store
        """Return "", because SFTP shows no versions."""
        return ""

    def _path(self, path: str) -> str:
        return f"{self._root}/{path}".rstrip("/")

    def _entries(self, folder: str) -> list[paramiko.SFTPAttributes]:
        with self._session(folder) as client, suppress(FileNotFoundError):
            return client.listdir_attr(self._path(folder))
        return []

    def _names(self, folder: str, is_listed: Callable[[int], bool]) -> tuple[str, ...]:
        """Return the sorted names in a folder whose mode `is_listed` accepts. Hidden entries are skipped."""
        modes = {entry.filename: entry.st_mode or 0 for entry in self._entries(folder)}
        for link in [name for name, mode in modes.items() if stat.S_ISLNK(mode)]:
            with self._session(folder) as client, suppress(FileNotFoundError):
                modes[link] = client.stat(self._path(posixpath.join(folder, link))).st_mode or 0
        return tuple(sorted(name for name, mode in modes.items() if is_listed(mode) and not name.startswith(".")))

    def _refuse_existing(self, path: str) -> None:
        with self._session(path) as client, suppress(FileNotFoundError):
            client.lstat(self._path(path))
            raise existing_file_error(f"{self._url}/{path}")

    def _rename_new(self, client: SftpClient, hidden: str, path: str) -> None:
        self._refuse_existing(path)  # Some servers replace the file, although the protocol forbids it.
        client.rename(hidden, self._path(path))

    @contextmanager
    def _staging(self, path: str, publish: Callable[[SftpClient, str, str], None]) -> Iterator[WritableFile]:
        """Write a file under a hidden name. After the block, `publish` gets the client, that name and `path`."""
        folder, name = posixpath.split(self._path(path))
        hidden = f"{folder}/.{name}.{secrets.token_hex(4)}{INCOMPLETE_SUFFIX}"
        with self._session(path) as client:
            _make_folder(client, folder)
            handle = client.create(hidden)

        def send(offset: int, data: bytes) -> None:
            with self._using(client, path):
                if len(data) >= PART_BYTES:  # The end of an archive and its manifest may use the reserve.
                    check_reserve(f"{self._url}/{path}", client.free_bytes(folder), len(data))
                client.write_at(handle, offset, data)

        file = _Upload(send)
        is_open = True
        try:
            yield file
            file.flush()
            with self._using(client, path):
                is_open = False
                client.close_file(handle)
                publish(client, hidden, path)
        except BaseException:  # If the session has ended, a later run removes the file.
            with suppress(BackupError), self._using(client, path):
                if is_open:
                    client.close_file(handle)
            with suppress(BackupError), self._using(client, path):
                client.remove(hidden)
            raise

    @contextmanager
    def _session(self, path: str) -> Iterator[SftpClient]:
        """Yield the session for requests about a path, and convert their errors. Log in if there is no session."""
        with self._lock:
            if self._client is None or self._client.sock.closed:
                self._disconnect()
                self._client = self._log_in()
            with self._using(self._client, path):
                yield self._client

    @contextmanager
    def _using(self, client: SftpClient, path: str) -> Iterator[None]:
        """Convert the errors of requests in this session. An open file only exists in the session that opened it."""
        with self._lock:
            try:
                yield
            except (*_CONNECTION_ERRORS, OSError, NotImplementedError, UnicodeError) as error:
                if isinstance(error, _CONNECTION_ERRORS) or client.sock.closed:
                    if client is self._client:
                        self._disconnect()
                    raise self._connection_error(error) from None
                raise _file_error(f"{self._url}/{path}".rstrip("/"), error) from None
            except KeyboardInterrupt:  # It may have cut a packet in two, so the session cannot be used again.
                self._disconnect()
                raise

    def _connection_error(self, error: Exception) -> BackupError:
        is_silent = isinstance(error, TimeoutError)
        reason = f"no answer within {TIMEOUT_SECONDS:g} s" if is_silent else "the connection was lost"
        return BackupError(self._url, found=reason, remedy=_NETWORK_REMEDY)

    def _log_in(self) -> SftpClient:
        url = urlsplit(self._url)
        host = re.sub(r":[0-9]+$", "", url.netloc.rpartition("@")[2]).strip("[]")  # An alias may have capitals.
        try:
            destination = look_up_destination(host, url.port, url.username, self._ssh_config)
            host_key_check = HostKeyCheck(USER_KNOWN_HOSTS.expanduser())
            session = NetmikoSession(destination, host_key_check, use_keys=True, allow_agent=True)
        except InventoryError as error:
            raise BackupError(self._url, found=str(error)) from None
        except RemoteError as error:
            problem, expected, found, remedy = error.parts
            remedy = _LOGIN_REMEDIES.get(type(error), remedy)
            raise BackupError(f"{self._url}: {problem}", expected=expected, found=found, remedy=remedy) from None
        self._disconnect = weakref.finalize(self, session.disconnect)
        # paramiko waits without a limit for the server to start SFTP, but stops when the session is closed.
        watchdog = threading.Timer(TIMEOUT_SECONDS, self._disconnect)
        watchdog.daemon = True
        watchdog.start()
        try:
            client = cast("SftpClient", SftpClient.from_transport(cast("paramiko.Transport", session.transport)))
        except (*_CONNECTION_ERRORS, OSError):
            self._disconnect()
            remedy = "check `Subsystem sftp` in the server's sshd_config, and that the user's shell prints nothing"
            raise BackupError(self._url, found="the server does not start SFTP", remedy=remedy) from None
        finally:
            watchdog.cancel()
        client.sock.settimeout(TIMEOUT_SECONDS)
        return client


class _Upload:
    """A file that buffers its data until a part is full. `send` takes the offset and the data of a part."""

    def __init__(self, send: Callable[[int, bytes], None]) -> None:
        self._send = send
        self._offset = 0
        self._unsent = bytearray()

    def write(self, data: bytes, /) -> int:
        """Buffer the data, and send each part that is full."""
        self._unsent += data
        while len(self._unsent) >= PART_BYTES:
            self.flush()
        return len(data)

    def flush(self) -> None:
        """Send the next part, even if it is not full."""
        part = bytes(memoryview(self._unsent)[:PART_BYTES])
        self._send(self._offset, part)
        self._offset += len(part)
        del self._unsent[:PART_BYTES]


def _make_folder(client: SftpClient, folder: str) -> None:
    """Create a folder and its missing parents. Another run may do the same at this moment."""
    with suppress(FileNotFoundError):
        client.stat(folder)
        return
    if (parent := posixpath.dirname(folder)) not in {"", "/"}:
        _make_folder(client, parent)
    try:
        client.mkdir(folder, FOLDER_MODE)
    except OSError as error:
        try:
            client.stat(folder)
        except FileNotFoundError:
            raise error from None


def _file_error(url: str, error: Exception) -> BackupError:
    """Return the error for a request that the server has refused. Most causes only have the text "Failure"."""
    reason = printable(" ".join(str(getattr(error, "strerror", None) or error).split()), "?")
    remedy = "check the folder, its permissions and the free space on the server"
    return BackupError(url, found=f"the server has refused the request: {reason}", remedy=remedy)
