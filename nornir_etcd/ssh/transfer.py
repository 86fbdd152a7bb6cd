"""Copies large files to and from a host in chunks, each with a separate script. Interrupted copies are resumed.

A file must not change while it is copied. On the host, an upload is named after its SHA-256, in a folder that only root
can access. The upload is used only when it is complete and has that SHA-256.
"""

import gzip
import hashlib
import re
from collections.abc import Callable, Iterator
from contextlib import suppress
from functools import partial
from typing import NamedTuple, Protocol

from nornir.core.configuration import Config
from nornir.core.inventory import Host

from nornir_etcd.exceptions import CommandFailed, ConnectionLost
from nornir_etcd.ssh.result import CompletedScript
from nornir_etcd.ssh.run import run_script
from nornir_etcd.util.shell_scripts import load_scripts, shell_call

UPLOAD_FOLDER = "/var/lib/nornir-etcd-images"
"""The folder on a host for incomplete uploads. Other users cannot write to it, and it usually has enough space."""
STALE_DAYS = 7
"""The number of days without growth after which the next upload removes an incomplete file."""
DOWNLOAD_CHUNK_BYTES = 8 * 1024 * 1024
"""The size of one downloaded chunk, which is half of the output that `run_script` accepts."""
UPLOAD_CHUNK_BYTES = 4 * 1024 * 1024
"""The size of one uploaded chunk, which a script reads from stdin."""
CHUNK_SECONDS = 300.0
"""The time limit for copying one chunk. A link of 28 KB/s is fast enough to meet it."""
CHECKSUM_SECONDS = 120.0
"""The time limit for a host to compute the SHA-256 of an incomplete upload."""
MAX_BROKEN_SESSIONS = 4
"""The number of consecutive broken SSH sessions without progress after which a copy fails."""

_PIECE_FUNCTION = 'piece() { { tail -c +"$(($2 + 1))" | head -c "$3"; } <"$1"; }'
_PART_STATE = rb"([0-9]{1,18}) ([0-9]{1,18}) (\S*)\n"
"""The output of `prepare` in upload.sh: the bytes uploaded so far, the free KiB, and the SHA-256 of these bytes."""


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
    run = partial(run_script, host, config, deadline=CHUNK_SECONDS, purpose=purpose)
    script = f"{_PIECE_FUNCTION}\n{shell_call('piece', path, str(start), str(size))}{' | gzip -1' if packed else ''}"
    for _ in range(MAX_BROKEN_SESSIONS - 1):
        with suppress(ConnectionLost):
            content = run(script).stdout
            break
    else:
        content = run(script).stdout
    return gzip.decompress(content) if packed else content


class UploadSource(Protocol):
    """The content to upload. Every read must return the same bytes."""

    @property
    def size(self) -> int:
        """The size of the content in bytes."""

    @property
    def sha256(self) -> str:
        """The SHA-256 of the whole content, in hexadecimal."""

    def sha256_to(self, stop: int) -> str:
        """Return the SHA-256 of the bytes before `stop`, in hexadecimal."""

    def pieces(self, start: int, stop: int) -> Iterator[bytes]:
        """Yield the bytes from `start` to `stop`."""


def upload_path(sha256: str) -> str:
    """Return the path on a host to which the file with this SHA-256 is uploaded."""
    return f"{UPLOAD_FOLDER}/{sha256}.part"


def upload(  # noqa: PLR0913 - host, content, free space and progress
    host: Host, config: Config, source: UploadSource, *, room: int, purpose: str, report_progress: Callable[[int], None]
) -> str:
    """Upload a file to a host, or resume an earlier upload. If the SSH session breaks, a new one is opened.

    Args:
        host: a host of the inventory.
        config: Nornir's configuration.
        source: the file.
        room: required free space in bytes, including the part that the host already has.
        purpose: a short description, for errors.
        report_progress: a callback that gets the number of bytes uploaded so far.

    Returns:
        The path of the complete file. `use_upload` checks its SHA-256.

    Raises:
        CommandFailed: the host does not have enough space, or cannot write.
        RemoteError: see `run_script`.
    """
    run = partial(run_script, host, config, purpose=purpose)
    failures = 0
    highest_offset = -1
    while True:
        try:
            offset = _prepare_upload(host.name, run, source, room, purpose)
            while True:
                if offset > highest_offset:
                    failures = 0
                    highest_offset = offset
                report_progress(offset)
                if offset == source.size:
                    return upload_path(source.sha256)
                offset = _append_chunk(run, source, offset)
        except ConnectionLost:  # noqa: PERF203 - a retry
            failures += 1
            if failures >= MAX_BROKEN_SESSIONS:
                raise


def use_upload(  # noqa: PLR0913 - host, file, script and its limits
    host: Host, config: Config, sha256: str, script: str, *, deadline: float, purpose: str
) -> CompletedScript:
    """Run a script that uses an uploaded file, remove the file, and return the script's result.

    Args:
        host: a host of the inventory.
        config: Nornir's configuration.
        sha256: the file's SHA-256, which is checked first. If it does not match, the file is removed.
        script: POSIX sh. If it fails, the file stays for the next attempt.
        deadline: time limit in seconds.
        purpose: a short description, for errors.

    Raises:
        CommandFailed: the file has a different SHA-256, or the script failed.
        RemoteError: see `run_script`.
    """
    return run_script(host, config, _build_script(sha256, "use", script), deadline=deadline, purpose=purpose)


def _prepare_upload(
    host: str, run: Callable[..., CompletedScript], source: UploadSource, room: int, purpose: str
) -> int:
    """Create the upload folder, check its free space, and return the offset at which to resume the upload."""
    answer = run(_build_script(source.sha256, "prepare", STALE_DAYS), deadline=CHECKSUM_SECONDS).stdout
    if (state := re.fullmatch(_PART_STATE, answer)) is None:
        problem = f"failed to {purpose}: unexpected output instead of the sizes in {UPLOAD_FOLDER}"
        raise CommandFailed(problem, host=host, found=repr(answer[:80]))
    size = int(state[1])
    free = int(state[2]) * 1024
    if free + size < room:
        raise CommandFailed(
            f"failed to {purpose}: not enough space in {UPLOAD_FOLDER}",
            host=host,
            expected=f"{format_megabytes(room)} free, for the file and what is unpacked from it",
            found=format_megabytes(free + size),
            remedy="free space on that file system",
        )
    return size if 0 < size <= source.size and source.sha256_to(size).encode() == state[3] else 0


def format_megabytes(size: int) -> str:
    """Format a number of bytes as MB, rounded up."""
    return f"{-(-size // 1_000_000)} MB"


def _append_chunk(run: Callable[..., CompletedScript], source: UploadSource, offset: int) -> int:
    stop = min(offset + UPLOAD_CHUNK_BYTES, source.size)
    script = _build_script(source.sha256, "append", offset, stop - offset, stop)
    run(script, payload=b"".join(source.pieces(offset, stop)), deadline=CHUNK_SECONDS)
    return stop


def _build_script(sha256: str, function: str, *arguments: object) -> str:
    """Return a script that calls a function in upload.sh."""
    values = {"work": "load", "folder": UPLOAD_FOLDER, "part": upload_path(sha256), "sha256": sha256}
    return "\n".join(
        [load_scripts("ssh/failing.sh", "ssh/upload.sh", **values), shell_call(function, *map(str, arguments))]
    )
