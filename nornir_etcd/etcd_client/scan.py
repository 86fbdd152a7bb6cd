"""Reads all keys of a running member in small pages, with pauses. A scan needs no quorum, and works under any alarm."""

from __future__ import annotations

import re
import time
from bisect import bisect_left
from collections.abc import Callable, Iterator, Sequence
from typing import TYPE_CHECKING, Any

from nornir_etcd.etcd.encryption import header_of
from nornir_etcd.etcd.keys import StoredKey
from nornir_etcd.etcd.pages import MAX_PAGE_KEYS, Page
from nornir_etcd.etcd.prefixes import SAMPLE_BYTES, Prefixes
from nornir_etcd.etcd_client.errors import COMPACTED, is_refusal
from nornir_etcd.etcd_client.rpc import call_etcd
from nornir_etcd.exceptions import EtcdRefused

if TYPE_CHECKING:
    from etcd3 import MultiEndpointEtcd3Client

PAUSE_FACTOR = 2
"""The pause after a response, as a multiple of the time that the member took. A busy member is asked less often."""
MAX_PAUSE_SECONDS = 1.0
MAX_ATTEMPTS = 5
"""The number of attempts to read a page if compactions interrupt it. An API server compacts every five minutes."""
TOO_LARGE_PATTERN = r"RESOURCE_EXHAUSTED .*larger than max \((\d+) vs"
"""The pattern of gRPC's error for a response of more than 4 MiB. Its group captures the size of the response."""


class KeyScan:
    """Iterates over all keys of a member at one revision.

    If a compaction removes that revision, the remaining keys are read at the newest revision.

    Args:
        client: the client of the connection plugin `etcd`; if authentication is on, its user must be allowed to read
            all keys.
        timeout: the time limit in seconds for each request.
        report_progress: a callback that gets the number of bytes read so far.

    Attributes:
        revision: the revision at which the first keys are read.
        last_revision: the revision at which the latest keys were read.
        compact_revision: the oldest revision that the member keeps; 0 if it was never compacted.
        prefixes: the key prefixes of Kubernetes API servers, as recognised in the keys so far.

    Raises:
        EtcdError: a call failed; the subclass shows why.
    """

    def __init__(
        self, client: MultiEndpointEtcd3Client, *, timeout: float, report_progress: Callable[[int], None]
    ) -> None:
        self._client = client
        self._timeout = timeout
        self._report_progress = report_progress
        self._round_trip_seconds = timeout
        self.last_revision = 0
        self.prefixes = Prefixes()
        self._folder = b""
        self._find_revisions()
        self.revision = self.last_revision

    def __iter__(self) -> Iterator[StoredKey]:
        """Yield the keys in order. Each earlier revision of a key is assumed to be as large as its newest revision."""
        page: Page | None = Page()
        bytes_read = 0
        while page:
            page, keys, count = self._read_with_retries(page)
            yield from keys
            size = sum(key[1] for key in keys)
            bytes_read += size
            self._report_progress(bytes_read)
            page = page.next_page([key[0] for key in keys], size, count)

    def _read_with_retries(self, page: Page) -> tuple[Page, list[StoredKey], int]:
        for _ in range(MAX_ATTEMPTS):
            try:
                return self._read(page)
            except EtcdRefused as error:
                if not is_refusal(error, COMPACTED):
                    raise
                self._find_revisions()
        raise EtcdRefused(
            f"etcd at {self._client.endpoint_in_use.netloc}",
            found=f"a compaction interrupted each of {MAX_ATTEMPTS} attempts to read a page of keys",
            remedy="compact less often, or count the keys in a backup",
        )

    def _read(self, page: Page) -> tuple[Page, list[StoredKey], int]:
        """Read a page; return the page (with a limit of 1 if it was too large), its keys, and its range's key count."""
        request = {"key": page.key, "range_end": page.range_end, "limit": page.limit, "revision": self.last_revision}
        value_size = 0
        try:
            answer = self._range(**request)
        except EtcdRefused as error:
            if not (too_large := re.match(TOO_LARGE_PATTERN, error.found)):
                raise
            if page.limit > 1:
                return self._read(page._replace(limit=1))
            # With a high --max-request-bytes, a single value can exceed gRPC's message limit.
            answer = self._range(**request, keys_only=True)
            value_size = int(too_large[1]) - answer.ByteSize()
        pairs = list(answer.kvs)
        oldest = self.compact_revision
        versions = self._read_old_versions(
            [pair.key for pair in pairs if pair.create_revision <= oldest < pair.mod_revision]
        )
        keys = []
        for pair in pairs:
            key = pair.key
            size = pair.ByteSize() + value_size
            if (folder := key.rpartition(b"/")[0]) != self._folder:
                self._folder = folder
                self.prefixes.learn(key, pair.value[:SAMPLE_BYTES])
            old_revisions = 0 if pair.mod_revision <= oldest else pair.version - versions.get(key, 1)
            keys.append(
                (key, size, old_revisions + 1, old_revisions * size, None if value_size else header_of(pair.value))
            )
        return page, keys, answer.count

    def _read_old_versions(self, keys: Sequence[bytes]) -> dict[bytes, int]:
        """Read the version that each key had at the compacted revision. etcd still keeps all later versions."""
        versions: dict[bytes, int] = {}
        while keys:
            key_range = {"key": keys[0], "range_end": keys[-1] + b"\0"}
            answer = self._range(**key_range, limit=MAX_PAGE_KEYS, revision=self.compact_revision, keys_only=True)
            at_compaction = {pair.key: pair.version for pair in answer.kvs}
            versions |= {key: at_compaction[key] for key in keys if key in at_compaction}
            keys = [key for key in keys if answer.more and key > answer.kvs[-1].key]
        return versions

    def _find_revisions(self) -> None:
        """Find the compacted revision by bisection, and move `last_revision` to the newest if it is no longer kept.

        HashKV would report the compacted revision, but it reads the whole database.
        """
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
            # The fastest response approximates the network's latency, which must not count as load on the member.
            self._round_trip_seconds = min(self._round_trip_seconds, seconds)
            time.sleep(min(MAX_PAUSE_SECONDS, PAUSE_FACTOR * (seconds - self._round_trip_seconds)))
