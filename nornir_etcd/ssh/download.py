"""Reads large files on a host in chunks, each with a separate script. If a session breaks, a new one continues."""

import gzip
import hashlib
from collections.abc import Iterator
from contextlib import suppress
from functools import partial
from typing import NamedTuple

from nornir.core.configuration import Config
from nornir.core.inventory import Host

from nornir_etcd.exceptions import CommandFailed, ConnectionLost
from nornir_etcd.ssh.deadline import UNTIL_STALLED
from nornir_etcd.ssh.run import run_script
from nornir_etcd.util.shell_scripts import shell_call

DOWNLOAD_CHUNK_BYTES = 8 * 1024 * 1024
"""The size of one downloaded chunk, which is half of the output that `run_script` accepts."""
MAX_BROKEN_SESSIONS = 4
"""The number of consecutive broken SSH sessions without progress after which a copy fails."""

_PIECE_FUNCTION = 'piece() { { tail -c +"$(($2 + 1))" | head -c "$3"; } <"$1"; }'


class RemoteFile(NamedTuple):
    """A file to download from a host.

    Attributes:
        path: the path on the host.
        size: the expected size in bytes.
        sha256: the expected SHA-256, in hexadecimal; empty if it is unknown.
    """

    path: str
    size: int
    sha256: str = ""


def download(host: Host, config: Config, file: RemoteFile, *, purpose: str) -> Iterator[bytes]:
    """Yield the content of a file on a host. If a session breaks, a new one is opened.

    Args:
        host: a host of the inventory.
        config: Nornir's configuration.
        file: the file.
        purpose: a short description, for errors.

    Raises:
        CommandFailed: the file cannot be read, or has another size or SHA-256. The latter is known only at its end.
        RemoteError: see `run_script`.
    """
    read = partial(read_part, host, config, file.path, purpose=purpose)
    changed_error = partial(
        CommandFailed, f"failed to {purpose}: {file.path} has changed", host=host.name, remedy="run again"
    )
    digest = hashlib.sha256()
    offset = 0
    while offset < file.size:
        size = min(DOWNLOAD_CHUNK_BYTES, file.size - offset)
        chunk = read(offset, size)
        offset += len(chunk)
        if len(chunk) != size:
            raise changed_error(expected=f"{file.size} bytes", found=f"{offset} bytes")
        digest.update(chunk)
        yield chunk
    if file.sha256 and digest.hexdigest() != file.sha256:
        raise changed_error(expected=f"SHA-256 {file.sha256}", found=digest.hexdigest())


def read_part(  # noqa: PLR0913 - host, part of a file, and how
    host: Host, config: Config, path: str, start: int, size: int, *, purpose: str, packed: bool = False
) -> bytes:
    """Read a byte range of a file on a host. The result is shorter if the file ends first.

    Args:
        host: a host of the inventory.
        config: Nornir's configuration.
        path: the file's path on the host.
        start: the offset of the first byte.
        size: the number of bytes, at most `DOWNLOAD_CHUNK_BYTES`.
        purpose: a short description, for errors.
        packed: whether to compress the bytes for the transfer, which helps with files that are mostly empty.

    Raises:
        RemoteError: see `run_script`.
    """
    run = partial(run_script, host, config, deadline=UNTIL_STALLED, purpose=purpose)
    script = f"{_PIECE_FUNCTION}\n{shell_call('piece', path, str(start), str(size))}{' | gzip -1' if packed else ''}"
    for _ in range(MAX_BROKEN_SESSIONS - 1):
        with suppress(ConnectionLost):
            content = run(script).stdout
            break
    else:
        content = run(script).stdout
    return gzip.decompress(content) if packed else content
