"""Compresses a file for its way to hosts.

Each block of the file becomes a frame of its own. gzip and zstd read a series of frames as one stream, so a transfer
can start at any byte, and hosts that get the same file at the same time can share the frames.
"""

import gzip
import threading
from collections.abc import Callable, Iterator
from compression import zstd
from dataclasses import dataclass, field
from functools import lru_cache, partial
from typing import NamedTuple, Protocol
from weakref import WeakValueDictionary

from nornir_etcd.util.zstd import ZSTD_OPTIONS

BLOCK_BYTES = 4 * 1024 * 1024
"""The uncompressed size of a frame."""
SHARED_FRAMES = 16
"""The number of frames that are kept for other hosts. For a host that lags further behind, they are made again."""
MIN_SAVING = 0.1
"""The share of its size that compression must save. Otherwise a file is sent as it is."""
_SAMPLES = 32
_SAMPLE_BYTES = 256 * 1024


class UploadSource(Protocol):
    """The content to upload. Every read must return the same bytes."""

    @property
    def size(self) -> int:
        """The size of the content in bytes."""

    @property
    def sha256(self) -> str:
        """The SHA-256 of the whole content, in hexadecimal."""

    def pieces(self, start: int, stop: int) -> Iterator[bytes]:
        """Yield the bytes from `start` to `stop`. Errors are raised as NornirEtcdError."""


class Codec(NamedTuple):
    """A format for the transfer.

    Attributes:
        compress: returns the frame for a block.
        command: the host's command that reads frames from stdin and prints their content.
    """

    compress: Callable[[bytes], bytes]
    command: str


ZSTD = Codec(partial(zstd.compress, options=ZSTD_OPTIONS), "zstd -dcq")
GZIP = Codec(partial(gzip.compress, compresslevel=2), "GZIP='' gzip -dc")
"""On a database, level 2 takes as long as level 1, and its result is 8 % smaller."""
UNCOMPRESSED = Codec(bytes, "cat")

FIND_DECOMPRESSOR = (
    'for program in zstd gzip cat; do "$program" </dev/null >/dev/null 2>&1 && break; done; echo "$program"'
)
"""A script that prints the best program for `choose_codec` that works on a host."""


def choose_codec(program: str, source: UploadSource) -> Codec:
    """Return the format in which to send a file to a host, on which `FIND_DECOMPRESSOR` has printed `program`."""
    if estimate_compressed_size(source) >= (1 - MIN_SAVING) * source.size:
        return UNCOMPRESSED
    return {"zstd": ZSTD, "gzip": GZIP}.get(program, UNCOMPRESSED)


def estimate_compressed_size(source: UploadSource) -> int:
    """Return about how many bytes a file has with zstd, from evenly spaced samples."""
    read = compressed = 0
    for start in range(0, source.size, max(_SAMPLE_BYTES, source.size // _SAMPLES)):
        sample = b"".join(source.pieces(start, min(start + _SAMPLE_BYTES, source.size)))
        read += len(sample)
        compressed += len(ZSTD.compress(sample))
    return source.size * min(compressed, read) // max(read, 1)


@dataclass
class _Frame:
    """A frame, which the first thread that needs it makes while the others wait."""

    lock: threading.Lock = field(default_factory=threading.Lock)
    content: bytes = field(default=b"", repr=False)


_CACHES: WeakValueDictionary[tuple[str, Codec], Callable[[int], _Frame]] = WeakValueDictionary()
"""The recent frames by their offset, for each file and format. A cache ends with the last transfer of its file."""


def frames(source: UploadSource, codec: Codec, start: int, report_progress: Callable[[int], None]) -> Iterator[bytes]:
    """Yield the frames of a file from the offset `start`. Before each frame, report its offset in the file."""
    frame_at = _CACHES.setdefault((source.sha256, codec), lru_cache(SHARED_FRAMES)(lambda _: _Frame()))
    while start < source.size:
        report_progress(start)
        stop = min(start - start % BLOCK_BYTES + BLOCK_BYTES, source.size)
        frame = _Frame() if codec is UNCOMPRESSED else frame_at(start)
        with frame.lock:
            frame.content = frame.content or codec.compress(b"".join(source.pieces(start, stop)))
        yield frame.content
        start = stop
