"""Reads and replaces a user's file on a host. Its content travels on a script's stdin, and may have any size."""

import hashlib
import re
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import NamedTuple

from nornir.core.task import Task

from nornir_etcd.exceptions import CommandFailed, InventoryError
from nornir_etcd.plan.file_change import MAX_DIFF_BYTES, Account, ExpectedFile, FileChange, FileContent, PresentFile
from nornir_etcd.ssh.deadline import UNTIL_STALLED
from nornir_etcd.ssh.obstacles import write_failure_remedy
from nornir_etcd.ssh.result import last_lines
from nornir_etcd.ssh.run import run_script, start_script
from nornir_etcd.util.shell_scripts import PLACING, load_scripts, shell_call
from nornir_etcd.util.textfile import convert_read_errors

_WORK = "put_file"
_DESCRIPTION = (
    rb"(?s)(?P<new_uid>\d{0,10}):(?P<new_gid>\d{0,10})\n(?P<obstacle>[^\n]*)\n"
    rb"(?:(?P<sha256>[0-9a-f]{64}):(?P<size>\d{1,18}):(?P<mode>[0-7]{1,4})"
    rb":(?P<uid>\d{1,10}):(?P<owner>[^:\n]*):(?P<gid>\d{1,10}):(?P<group>[^:\n]*)\n(?P<start>.*))?"
)
"""The output of `describe` in file.sh."""


class FileDestination(NamedTuple):
    """What a host knows about a file that is to be written.

    Attributes:
        present: the file as it is; None if it is missing.
        expected: the file as it should be, with the IDs that its owner and its group have on this host.
        obstacle: why it cannot be written; empty if it can.
    """

    present: PresentFile | None
    expected: ExpectedFile
    obstacle: str


def content_of(source: bytes | Path) -> FileContent:
    """Return the size, the digest and the beginning of some bytes, or of a file on the controller.

    Raises:
        InventoryError: the file cannot be read.
    """
    digest = hashlib.sha256()
    size = 0
    start = b""
    for piece in _pieces(source):
        digest.update(piece)
        size += len(piece)
        start = start or piece
    return FileContent(size, digest.hexdigest(), start)


def _pieces(source: bytes | Path) -> Iterator[bytes]:
    if isinstance(source, bytes):
        yield from (source[start : start + MAX_DIFF_BYTES] for start in range(0, len(source), MAX_DIFF_BYTES))
        return
    with convert_read_errors(source):
        if source.exists() and not source.is_file():
            raise InventoryError(f"{source}: expected a regular file; for a folder, put each of its files")
        with source.open("rb") as stream:
            while piece := stream.read(MAX_DIFF_BYTES):
                yield piece


def _announced_pieces(source: bytes | Path, size: int) -> Iterator[bytes]:
    """Yield the content. If the file has shrunk, raise an error, because the host would wait for the rest."""
    for piece in _pieces(source):
        size -= len(piece)
        yield piece
    if size > 0:
        raise InventoryError("file: it has changed while it was copied; run again")


def read_destination(task: Task, expected: ExpectedFile) -> FileDestination:
    """Read a file on the task's host, and change nothing. The content of a secret file stays on the host.

    Raises:
        RemoteError: the host cannot be read, or the path is a directory, a symlink or a device.
    """
    names = [account.name if account else "" for account in (expected.owner, expected.group)]
    shown_bytes = 0 if expected.secret else MAX_DIFF_BYTES
    script = _script(expected.path, "describe", *names, expected.content.size, shown_bytes)
    purpose = f"read {expected.path}"
    with _plain_errors():
        output = run_script(task.host, task.nornir.config, script, deadline=UNTIL_STALLED, purpose=purpose).stdout
    fields = re.fullmatch(_DESCRIPTION, output)
    if fields is None:
        raise CommandFailed(f"failed to {purpose}: unexpected output of stat or getent", host=task.host.name)
    present = None
    if fields["sha256"]:
        present = PresentFile(
            FileContent(int(fields["size"]), fields["sha256"].decode(), fields["start"]),
            int(fields["mode"], 8),
            _present_account(fields["owner"], fields["uid"]),
            _present_account(fields["group"], fields["gid"]),
        )
    owner = _with_id(expected.owner, fields["new_uid"])
    group = _with_id(expected.group, fields["new_gid"])
    return FileDestination(present, expected._replace(owner=owner, group=group), last_lines(fields["obstacle"]))


def _present_account(name: bytes, number: bytes) -> Account:
    return Account(last_lines(number if name == b"UNKNOWN" else name), int(number))


def _with_id(account: Account | None, number: bytes) -> Account | None:
    return account._replace(id=int(number)) if account and number else account


def replace_file(task: Task, expected: ExpectedFile, change: FileChange, source: bytes | Path) -> None:
    """Give a file its content, mode and owner with one rename.

    Raises:
        RemoteError: the file cannot be written.
        InventoryError: the file on the controller can no longer be read.
    """
    content = expected.content
    ids = [account.id if account else "" for account in (change.owner, change.group)]
    with _plain_errors():
        channel, _ = start_script(
            task.host,
            task.nornir.config,
            _script(expected.path, "replace", content.size, content.sha256, f"{change.mode:04o}", *ids),
            deadline=UNTIL_STALLED,
            purpose=f"write {expected.path}",
            payload=_announced_pieces(source, content.size),
        )
    channel.close()


def _script(path: str, function: str, *arguments: object) -> str:
    scripts = (*PLACING, "ssh/obstacles.sh", "ssh/progress.sh", "ssh/push.sh", "apply/hosts/file.sh")
    return f"{load_scripts(*scripts, work=_WORK, path=path)}\n{shell_call(function, *map(str, arguments))}"


@contextmanager
def _plain_errors() -> Iterator[None]:
    """Reduce a script's failure to the line of `fail`, which names the path, and add a remedy."""
    try:
        yield
    except CommandFailed as error:
        if cause := error.found.partition(f"{_WORK}: ")[2]:
            raise CommandFailed(cause, host=error.host, remedy=write_failure_remedy(cause)) from error
        raise
