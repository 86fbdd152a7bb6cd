"""Reads all keys of a running member in small pages, with pauses. It needs no quorum, and works under any alarm."""

from __future__ import annotations

import re
import time
from bisect import bisect_left
from collections.abc import Callable, Iterator, Sequence
from typing import TYPE_CHECKING, Any

from nornir_etcd.etcd.encryption import header_of
from nornir_etcd.etcd.keys import StoredKey
from nornir_etcd.etcd.pages import MOST_KEYS, Page
from nornir_etcd.etcd.prefixes import SAMPLE_BYTES, Prefixes
from nornir_etcd.etcd_client.errors import COMPACTED, is_refusal
from nornir_etcd.etcd_client.rpc import call_etcd
from nornir_etcd.exceptions import EtcdRefused

if TYPE_CHECKING:
    from etcd3 import MultiEndpointEtcd3Client

PAUSE = 2
"""After each answer, the member rests this many times as long as it worked. So a busy member is asked less often."""
LONGEST_PAUSE = 1.0
ATTEMPTS = 5
"""Compactions while one page is read. An API server compacts every five minutes."""
TOO_LARGE = r"RESOURCE_EXHAUSTED .*larger than max \((\d+) vs"
"""gRPC takes answers of up to 4 MiB."""


class Scan:
    """The keys of a member at one revision. If a compaction removes that one, the rest is read at the newest.

    Args:
        client: `connection` of the plugin `etcd`; if authentication is on, its user may read all keys.
        timeout: seconds for each request.
        tell: called with the bytes that have been read.

    Attributes:
        revision: at which the first keys are read.
        last_revision: at which the last keys were read.
        compact_revision: the oldest one that the member keeps; 0 if it was never compacted.
        prefixes: those of API servers, for the keys that were yielded.

    Raises:
        EtcdError: one of its subclasses.
    """

    def __init__(self, client: MultiEndpointEtcd3Client, *, timeout: float, tell: Callable[[int], None]) -> None:
        self._client = client
        self._timeout = timeout
        self._tell = tell
        self._round_trip = timeout
        self.last_revision = 0
        self.prefixes = Prefixes()
        self._folder = b""
        self._find_revisions()
        self.revision = self.last_revision

    def __iter__(self) -> Iterator[StoredKey]:
        """Yield the keys in order. A former revision is taken to be as large as the newest one."""
        page: Page | None = Page()
        done = 0
        while page:
            page, keys, count = self._read_again(page)
            yield from keys
            size = sum(key[1] for key in keys)
            done += size
            self._tell(done)
            page = page.next_page([key[0] for key in keys], size, count)

    def _read_again(self, page: Page) -> tuple[Page, list[StoredKey], int]:
        for _ in range(ATTEMPTS):
            try:
                return self._read(page)
            except EtcdRefused as error:  # noqa: PERF203 - a retry
                if not is_refusal(error, COMPACTED):
                    raise
                self._find_revisions()
        raise EtcdRefused(
            f"etcd at {self._client.endpoint_in_use.netloc}",
            found=f"a compaction interrupted each of {ATTEMPTS} attempts to read a page of keys",
            remedy="compact less often, or count the keys in a backup",
        )

    def _read(self, page: Page) -> tuple[Page, list[StoredKey], int]:
        """Return the page as it was read, its keys, and the number of keys in its range."""
        request = {"key": page.key, "range_end": page.range_end, "limit": page.limit, "revision": self.last_revision}
        value_size = 0
        try:
            answer = self._range(**request)
        except EtcdRefused as error:
            if not (too_large := re.match(TOO_LARGE, error.found)):
                raise
            if page.limit > 1:
                return self._read(page._replace(limit=1))
            answer = self._range(**request, keys_only=True)  # --max-request-bytes allows larger values
            value_size = int(too_large[1]) - answer.ByteSize()
        pairs = list(answer.kvs)
        oldest = self.compact_revision
        versions = self._versions([pair.key for pair in pairs if pair.create_revision <= oldest < pair.mod_revision])
        keys = []
        for pair in pairs:
            key = pair.key
            size = pair.ByteSize() + value_size
            if (folder := key.rpartition(b"/")[0]) != self._folder:
                self._folder = folder
                self.prefixes.learn(key, pair.value[:SAMPLE_BYTES])
            former = 0 if pair.mod_revision <= oldest else pair.version - versions.get(key, 1)
            keys.append((key, size, former + 1, former * size, None if value_size else header_of(pair.value)))
        return page, keys, answer.count

    def _versions(self, keys: Sequence[bytes]) -> dict[bytes, int]:
        """Return how often keys had been written when etcd was compacted. All later revisions are kept."""
        versions: dict[bytes, int] = {}
        while keys:
            ends = {"key": keys[0], "range_end": keys[-1] + b"\0"}
            answer = self._range(**ends, limit=MOST_KEYS, revision=self.compact_revision, keys_only=True)
            then = {pair.key: pair.version for pair in answer.kvs}
            versions |= {key: then[key] for key in keys if key in then}
            keys = [key for key in keys if answer.more and key > answer.kvs[-1].key]
        return versions

    def _find_revisions(self) -> None:
        """Find the oldest revision, and one to read. HashKV would tell the oldest, but reads the whole database."""
        newest = self._range(key=b"health", count_only=True).header.revision
        oldest = bisect_left(range(newest), True, lo=1, key=self._is_kept)
        self.compact_revision = oldest if oldest > 1 else 0
        if self.last_revision < oldest:
            self.last_revision = newest

    def _is_kept(self, revision: int) -> bool:
        try:
            self._range(key=b"health", count_only=True, revision=revision)
        except EtcdRefused as error:
            if not is_refusal(error, COMPACTED):
                raise
            return False
        return True

    def _range(self, **fields: Any) -> Any:
        start = time.monotonic()
        try:
            return call_etcd(self._client, "KV/Range", self._timeout, serializable=True, **fields)
        finally:
            seconds = time.monotonic() - start
            self._round_trip = min(self._round_trip, seconds)  # a distant member is not a busy one
            time.sleep(min(LONGEST_PAUSE, PAUSE * (seconds - self._round_trip)))
