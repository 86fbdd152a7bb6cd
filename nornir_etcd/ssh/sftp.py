"""An SFTP client that creates files with their mode, and reads and writes without waiting for each packet.

paramiko's own files get their mode only after they exist. They keep all that they read ahead in memory, and can lose
the error of a write that was not waited for. OpenSSH's file PROTOCOL describes the extensions that are used here.
"""

import errno
from collections.abc import Sequence
from contextlib import suppress
from typing import Any

import paramiko
from paramiko import sftp
from paramiko.message import Message

FILE_MODE = 0o600
PACKET_BYTES = 32 * 1024
"""Bytes of data in one request. Every server must accept this size."""
_UNAVAILABLE = (NotImplementedError, PermissionError)
"""The errors for an extension that a server does not have. OpenSSH denies one that its configuration switches off."""


class _Replies(dict[int, tuple[int, Message]]):
    """The type and the content of each reply, by the number of its request. A server may answer in any order."""

    def _async_response(self, kind: int, message: Message, number: int) -> None:
        self[number] = kind, message


class SftpClient(paramiko.SFTPClient):
    """An SFTP session for one thread at a time. Its methods raise OSError, or paramiko's errors if it breaks."""

    def create(self, path: str) -> bytes:
        """Create a file that only its owner can read, and return its handle. It fails if the file exists."""
        attributes = paramiko.SFTPAttributes()
        attributes.st_mode = FILE_MODE
        flags = sftp.SFTP_FLAG_WRITE | sftp.SFTP_FLAG_CREATE | sftp.SFTP_FLAG_EXCL
        return self._ask(sftp.CMD_OPEN, path, flags, attributes).get_binary()

    def open_for_reading(self, path: str) -> bytes:
        """Open a file, and return its handle."""
        return self._ask(sftp.CMD_OPEN, path, sftp.SFTP_FLAG_READ, paramiko.SFTPAttributes()).get_binary()

    def close_file(self, handle: bytes) -> None:
        """Close a file. Some file systems report a failed write only now."""
        self._ask(sftp.CMD_CLOSE, handle)

    def size(self, handle: bytes) -> int | None:
        """Return the size of an open file; None if the server does not show it."""
        ((kind, message),) = self._exchange([(sftp.CMD_FSTAT, handle)])
        has_size = kind == sftp.CMD_ATTRS and message.get_int() & paramiko.SFTPAttributes.FLAG_SIZE
        return message.get_int64() if has_size else None

    def read_at(self, handle: bytes, offset: int, size: int) -> bytes:
        """Return this many bytes of a file, or fewer if it ends before."""
        data = bytearray()
        with suppress(EOFError):
            while len(data) < size:
                sizes = {start: min(PACKET_BYTES, size - start) for start in range(len(data), size, PACKET_BYTES)}
                requests = [(sftp.CMD_READ, handle, sftp.int64(offset + start), sizes[start]) for start in sizes]
                for expected, reply in zip(sizes.values(), self._exchange(requests), strict=True):
                    packet = self._checked(*reply).get_binary()
                    if not packet:
                        raise paramiko.SFTPError("the server has sent an empty packet")
                    data += packet
                    if len(packet) != expected:  # A server may send less, so the following packets would leave a gap.
                        break
        return bytes(data)

    def write_at(self, handle: bytes, offset: int, data: bytes) -> None:
        """Write data to a file, and wait until they are on the server's disk, if it can sync files."""
        requests = [
            (sftp.CMD_WRITE, handle, sftp.int64(offset + start), data[start : start + PACKET_BYTES])
            for start in range(0, len(data), PACKET_BYTES)
        ]
        for reply in self._exchange(requests):
            self._checked(*reply)
        with suppress(*_UNAVAILABLE):
            self._ask(sftp.CMD_EXTENDED, "fsync@openssh.com", handle)

    def free_bytes(self, path: str) -> int | None:
        """Return the free bytes on the file system of a path; None if the server does not show them."""
        try:
            message = self._ask(sftp.CMD_EXTENDED, "statvfs@openssh.com", path)
        except FileNotFoundError, TimeoutError:
            raise
        except NotImplementedError, OSError:
            return None
        _, block_size, blocks, _, available = (message.get_int64() for _ in range(5))
        return available * block_size if blocks else None

    def replace(self, source: str, target: str) -> None:
        """Rename a file, even if the target exists. Without OpenSSH's extension, it is missing for a moment."""
        try:
            self._ask(sftp.CMD_EXTENDED, "posix-rename@openssh.com", source, target)
        except _UNAVAILABLE:
            with suppress(FileNotFoundError):
                self.remove(target)
            self.rename(source, target)

    def _ask(self, *request: Any) -> Message:
        return self._checked(*self._exchange([request])[0])

    def _exchange(self, requests: Sequence[tuple[Any, ...]]) -> list[tuple[int, Message]]:
        """Send all requests, and then wait for all replies, so that they cost one round trip."""
        replies = _Replies()
        numbers = [self._async_request(replies, *request) for request in requests]  # type: ignore[attr-defined]
        while len(replies) < len(numbers):
            self._read_response()  # type: ignore[attr-defined]
        return [replies[number] for number in numbers]

    @staticmethod
    def _checked(kind: int, message: Message) -> Message:
        """Return a reply's content, or raise the error that it reports."""
        if kind != sftp.CMD_STATUS or (status := message.get_int()) == sftp.SFTP_OK:
            return message
        text = message.get_string().decode(errors="replace")
        if status == sftp.SFTP_EOF:
            raise EOFError(text)
        if status == sftp.SFTP_OP_UNSUPPORTED:
            raise NotImplementedError(text)
        numbers = {sftp.SFTP_NO_SUCH_FILE: errno.ENOENT, sftp.SFTP_PERMISSION_DENIED: errno.EACCES}
        raise OSError(numbers.get(status, errno.EIO), text)
