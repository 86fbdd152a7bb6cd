"""Opens the snapshot of a member as a stream of large chunks. The member serves its clients meanwhile."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from itertools import chain
from typing import TYPE_CHECKING, Any

from nornir_etcd.etcd_client import rpc
from nornir_etcd.exceptions import BackupError, argument

if TYPE_CHECKING:
    from etcd3 import MultiEndpointEtcd3Client

CHECKSUM_BYTES = 32
"""Size of the SHA-256 checksum that follows the database in a snapshot."""
_BLOBS_PER_CHUNK = 32
"""etcd sends 32 KiB at a time. Hashing and compressing a MiB at once saves a seventh of the CPU time."""


@contextmanager
def snapshot_chunks(
    client: MultiEndpointEtcd3Client, *, timeout: float, db_size: int, report_progress: Callable[[int, int], None]
) -> Iterator[tuple[int, Iterator[bytes]]]:
    """Yield the size of a member's snapshot, and its chunks. By then, etcd has fixed its content.

    Args:
        client: the member's client; if authentication is on, its user needs the role root.
        timeout: seconds to wait for the next data.
        db_size: the approximate size of the database in bytes.
        report_progress: called with the bytes that have arrived, and their total.

    Raises:
        EtcdError: the member does not answer, or the stream ends early.
        BackupError: the member cannot read its database.
    """
    with closing(rpc.snapshot(client, timeout=timeout, size=db_size)) as stream:
        first = next(stream)
        size = len(first.blob) + first.remaining_bytes + CHECKSUM_BYTES
        yield size, _read_chunks(chain([first], stream), size, client.endpoint_in_use.netloc, report_progress)


def _read_chunks(
    answers: Iterator[Any], size: int, endpoint: str, report_progress: Callable[[int, int], None]
) -> Iterator[bytes]:
    """Yield the bytes of etcd's snapshot responses, and report the progress to `report_progress`."""
    arrived = 0
    blobs: list[bytes] = []
    for answer in answers:
        # If etcd cannot read its database to the end, it sends empty chunks forever: see rpc.snapshot.
        if not (blob := answer.blob):
            raise BackupError(
                f"the database of etcd at {endpoint}",
                found=f"the member can read only {arrived} of its {size} bytes",
                remedy=f"check its disk, and read another member with {argument('hosts')}",
            )
        arrived += len(blob)
        report_progress(arrived, size)
        blobs.append(blob)
        if len(blobs) == _BLOBS_PER_CHUNK:
            yield b"".join(blobs)
            blobs.clear()
    yield b"".join(blobs)
