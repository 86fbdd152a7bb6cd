"""Reads the history of the running cluster, as a snapshot of one member.

A snapshot has every deletion since the last compaction, and cannot be compacted while it is searched. Requests for
single revisions would miss objects that existed only briefly. A watch from the oldest revision would not, but etcd then
reads its whole history again for each 1000 revisions, while writes wait (syncWatchers in mvcc/watchable_store.go).
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import ExitStack, closing, contextmanager
from typing import TYPE_CHECKING, Any

from nornir_etcd.apply.undelete.search.saved import ProgressStarter
from nornir_etcd.apply.undelete.search.source import ObjectSource
from nornir_etcd.backups.folder import file_errors
from nornir_etcd.backups.snapshot import unpack_snapshot
from nornir_etcd.backups.stored_values import StoredValues
from nornir_etcd.etcd_client import rpc

if TYPE_CHECKING:
    from etcd3 import MultiEndpointEtcd3Client

NAME = "etcd's history"


class _SnapshotStream:
    """A file-like reader for the gRPC messages of a snapshot."""

    def __init__(self, messages: Iterator[Any]) -> None:
        first = next(messages)
        self.size: int = len(first.blob) + first.remaining_bytes
        self._messages = messages
        self._unread = bytearray(first.blob)

    def read(self, size: int, /) -> bytes:
        """Return the next bytes. A member that cannot read its database sends empty messages, which end the file."""
        while len(self._unread) < size and (message := next(self._messages, None)) and message.blob:
            self._unread += message.blob
        content = bytes(self._unread[:size])
        del self._unread[:size]
        return content


@contextmanager
def open_history(
    client: MultiEndpointEtcd3Client, timeout: float, prefix: bytes, begin: ProgressStarter
) -> Iterator[ObjectSource]:
    """Download a member's snapshot into an unnamed temporary file, and yield it as a source to search.

    Args:
        client: the member's client; if authentication is on, its user needs the role root.
        timeout: seconds to wait for the next data.
        prefix: --etcd-prefix, between slashes.
        begin: the function that starts a progress report.

    Raises:
        EtcdError: the member does not send the snapshot.
        BackupError: the snapshot is damaged, or TMPDIR is full.
    """
    name = f"the database of etcd at {client.endpoint_in_use.netloc}"
    size = rpc.member_status(client, timeout=timeout).db_size
    with ExitStack() as stack:
        with closing(rpc.snapshot(client, timeout=timeout, size=size)) as messages:
            download = _SnapshotStream(messages)
            snapshot = stack.enter_context(unpack_snapshot(download, name, list, begin(download.size)))
        with file_errors(snapshot.path):
            values = stack.enter_context(StoredValues(snapshot, begin(snapshot.size)))
        yield ObjectSource(NAME, values, prefix)
