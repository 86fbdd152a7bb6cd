"""Uploads a large file to a host as one compressed stream. An interrupted upload is resumed.

A file must not change while it is copied. On the host, an upload is named after its SHA-256, in a folder that only root
can access. The upload is used only when it is complete and has that SHA-256.
"""

import hashlib
import re
from collections.abc import Callable
from functools import partial

from nornir.core.configuration import Config
from nornir.core.inventory import Host

from nornir_etcd.exceptions import CommandFailed, ConnectionLost
from nornir_etcd.ssh.deadline import UNTIL_STALLED, ProgressDeadline
from nornir_etcd.ssh.download import MAX_BROKEN_SESSIONS
from nornir_etcd.ssh.frames import FIND_DECOMPRESSOR, UploadSource, choose_codec, frames
from nornir_etcd.ssh.result import CompletedScript
from nornir_etcd.ssh.run import run_script
from nornir_etcd.util.shell_scripts import load_scripts, shell_call

UPLOAD_FOLDER = "/var/lib/nornir-etcd-images"
"""The folder on a host for incomplete uploads. Other users cannot write to it, and it usually has enough space."""
STALE_DAYS = 7
"""The number of days without growth after which the next upload removes an incomplete file."""

_PART_STATE = rb"([0-9]{1,18}) ([0-9]{1,18}) ([0-9a-f]*)\n([a-z]+)\n"
"""The bytes uploaded so far, the free KiB, the SHA-256 of these bytes, and the program that can decompress."""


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
        report_progress: a callback that gets how many bytes of the file have been sent, counted uncompressed.

    Returns:
        The path of the complete file. `use_upload` checks its SHA-256.

    Raises:
        CommandFailed: the host does not have enough space, or cannot write.
        RemoteError: see `run_script`.
    """
    run = partial(run_script, host, config, deadline=UNTIL_STALLED, purpose=purpose)
    failures = 0
    highest_offset = -1
    while True:
        try:
            offset, program = _prepare_upload(host.name, run, source, room, purpose)
            if offset > highest_offset:
                failures = 0
                highest_offset = offset
            if offset < source.size:
                codec = choose_codec(program, source)
                script = _build_script(source, "receive", offset, codec.command)
                run(script, payload=frames(source, codec, offset, report_progress))
            report_progress(source.size)
            return upload_path(source.sha256)
        except ConnectionLost:
            failures += 1
            if failures >= MAX_BROKEN_SESSIONS:
                raise


def use_upload(  # noqa: PLR0913 - host, file, script and its limits
    host: Host,
    config: Config,
    source: UploadSource,
    script: str,
    *,
    deadline: float,
    purpose: str,
    own_checksum: bytes = b"",
) -> CompletedScript:
    """Run a script that uses an uploaded file, remove the file, and return the script's result.

    Args:
        host: a host of the inventory.
        config: Nornir's configuration.
        source: the file. If the upload does not have its SHA-256, it is removed.
        script: POSIX sh. If it fails, the file stays for the next attempt.
        deadline: seconds for the script, and again whenever it prints something. The checksum's time does not count.
        purpose: a short description, for errors.
        own_checksum: the last 32 bytes of the file, if they are the SHA-256 of the rest and the script verifies that
            before it uses the data. The host then need not hash the file twice.

    Raises:
        CommandFailed: the file has a different SHA-256, or the script failed.
        RemoteError: see `run_script`.
    """
    call = ("use_snapshot", script, hashlib.sha256(own_checksum).hexdigest()) if own_checksum else ("use", script)
    return run_script(host, config, _build_script(source, *call), deadline=ProgressDeadline(deadline), purpose=purpose)


def _prepare_upload(
    host: str, run: Callable[..., CompletedScript], source: UploadSource, room: int, purpose: str
) -> tuple[int, str]:
    """Create the upload folder and check its free space. Return the offset at which to resume, and the decompressor."""
    answer = run(f"{_build_script(source, 'prepare', STALE_DAYS)}\n{FIND_DECOMPRESSOR}").stdout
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
    is_intact = 0 < size <= source.size and _sha256_to(source, size) == state[3].decode()
    return size if is_intact else 0, state[4].decode()


def _sha256_to(source: UploadSource, stop: int) -> str:
    """Return the SHA-256 of the bytes before `stop`, in hexadecimal."""
    if stop == source.size:
        return source.sha256
    digest = hashlib.sha256()
    for piece in source.pieces(0, stop):
        digest.update(piece)
    return digest.hexdigest()


def format_megabytes(size: int) -> str:
    """Format a number of bytes as MB, rounded up."""
    return f"{-(-size // 1_000_000)} MB"


def _build_script(source: UploadSource, function: str, *arguments: object) -> str:
    """Return a script that calls a function in upload.sh."""
    values = {"folder": UPLOAD_FOLDER, "part": upload_path(source.sha256), "size": source.size, "sha256": source.sha256}
    functions = load_scripts("ssh/failing.sh", "ssh/progress.sh", "ssh/upload.sh", work="load", **values)
    return f"{functions}\n{shell_call(function, *map(str, arguments))}"
