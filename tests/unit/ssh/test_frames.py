"""A file is compressed once for all hosts, from any offset, in bounded memory."""

import gzip
import random
from collections.abc import Iterator
from unittest.mock import patch

import pytest
from hypothesis import given
from hypothesis import strategies as st

from nornir_etcd.ssh import frames as module
from nornir_etcd.ssh.frames import (
    GZIP,
    SHARED_FRAMES,
    UNCOMPRESSED,
    ZSTD,
    choose_codec,
    estimate_compressed_size,
    frames,
)


class CountingSource:
    def __init__(self, content: bytes) -> None:
        self.content = content
        self.size = len(content)
        self.sha256 = str(hash(content))
        self.read = 0

    def pieces(self, start: int, stop: int) -> Iterator[bytes]:
        self.read += stop - start
        yield self.content[start:stop]


@given(st.binary(min_size=1, max_size=40), st.integers(0, 39), st.integers(4, 50))
def test_the_frames_from_any_offset_are_the_rest_of_the_file(content: bytes, start: int, block: int) -> None:
    start %= len(content)
    with patch.object(module, "BLOCK_BYTES", block):
        for codec, decompress in ((ZSTD, module.zstd.decompress), (GZIP, gzip.decompress), (UNCOMPRESSED, bytes)):
            assert decompress(b"".join(frames(CountingSource(content), codec, start, int))) == content[start:]


def test_hosts_share_the_recent_frames_until_the_last_transfer_ends(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(module, "BLOCK_BYTES", 1)
    source = CountingSource(bytes(range(3 * SHARED_FRAMES)))
    first, second, late = (frames(source, ZSTD, 0, int) for _ in range(3))
    next(late)
    assert all(one is other for one, other in zip(first, second, strict=True))
    assert source.read == source.size
    assert module.zstd.decompress(b"".join(late)) == source.content[1:]
    assert source.read > source.size, "old frames are not kept"
    assert (source.sha256, ZSTD) not in module._CACHES


def test_only_what_shrinks_is_compressed() -> None:
    noise = random.Random(1).randbytes(2**18)  # noqa: S311 - the same data in every run
    assert choose_codec("gzip", CountingSource(noise)) is UNCOMPRESSED
    half = CountingSource(noise + bytes(len(noise)))
    assert estimate_compressed_size(half) == pytest.approx(len(noise), rel=0.01)
    assert [choose_codec(program, half) for program in ("zstd", "gzip", "reboot")] == [ZSTD, GZIP, UNCOMPRESSED]
