"""Reads large files on a host in chunks, each with a separate script. If a session breaks, a new one continues."""

import gzip
from contextlib import suppress
from functools import partial

from nornir.core.configuration import Config
from nornir.core.inventory import Host

from nornir_etcd.exceptions import ConnectionLost
from nornir_etcd.ssh.deadline import UNTIL_STALLED
from nornir_etcd.ssh.run import run_script
from nornir_etcd.util.shell_scripts import shell_call

DOWNLOAD_CHUNK_BYTES = 8 * 1024 * 1024
"""The size of one downloaded chunk, which is half of the output that `run_script` accepts."""
MAX_BROKEN_SESSIONS = 4
"""The number of consecutive broken SSH sessions without progress after which a copy fails."""

_PIECE_FUNCTION = 'piece() { { tail -c +"$(($2 + 1))" | head -c "$3"; } <"$1"; }'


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


def read_file(host: Host, config: Config, path: str, size: int, *, purpose: str) -> bytes:
    """Download a file into memory, and accept that it may be shorter than `size`.

    While etcd starts, it briefly truncates the empty end of its WAL (ZeroToEnd in wal.go).
    """
    content = bytearray()
    while len(content) < size:
        expected = min(DOWNLOAD_CHUNK_BYTES, size - len(content))
        part = read_part(host, config, path, len(content), expected, purpose=purpose, packed=True)
        content += part
        if len(part) < expected:
            break
    return bytes(content)
