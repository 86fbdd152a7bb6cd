"""Reads former revisions from a running member.

A watch from the oldest revision would show every deletion. But etcd then reads its whole history into memory, again
for each 1000 revisions, while writes wait (syncWatchers in mvcc/watchable_store.go). So this asks at single revisions,
and mostly for counts, which etcd answers from its index.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Iterable, Iterator, Sequence
from functools import partial
from itertools import islice
from typing import TYPE_CHECKING, Any

from nornir_etcd.etcd.pages import Page
from nornir_etcd.etcd_client.errors import COMPACTED, is_refusal
from nornir_etcd.etcd_client.keys import with_leases
from nornir_etcd.etcd_client.rpc import call_etcd
from nornir_etcd.exceptions import EtcdRefused
from nornir_etcd.objects.source import Version

if TYPE_CHECKING:
    from etcd3 import MultiEndpointEtcd3Client

NAME = "etcd's history"
TOGETHER = 64
"""Questions in one transaction (--max-txn-ops is 128 by default), and keys in a page: etcd also reads their values."""
FINE = 100
COARSE = 10
"""The search finds a key that existed for this fraction of the revisions since its deletion: one by name, or any."""


def probes(newest: int, oldest: int, *fractions: int) -> list[int]:
    """Return revisions from the newest to the oldest: at first each one, then at distances that grow."""
    revisions = {oldest}
    for fraction in fractions:
        distance = 0
        while newest - distance > oldest:
            revisions.add(newest - distance)
            distance += max(1, (distance - TOGETHER) // fraction)
    return sorted(revisions, reverse=True)


class History:
    """A `Source`: the revisions that a member has kept. Thread-safe.

    Args:
        client: `connection` of the plugin `etcd`; if authentication is on, its user may read all keys.
        timeout: seconds for each request.

    Raises:
        EtcdError: one of its subclasses, also if etcd is compacted meanwhile.
    """

    name = NAME
    is_remote = True

    def __init__(self, client: MultiEndpointEtcd3Client, timeout: float) -> None:
        self._client = client
        self._timeout = timeout
        self.revision: int = call_etcd(client, "KV/Range", timeout, key=b"health", count_only=True).header.revision
        self.oldest = bisect_left(range(self.revision), True, lo=1, key=self._is_kept)

    def last_alive(self, key: bytes, until: int) -> int:
        """See `Source`."""
        revisions = probes(self.revision, self.oldest, FINE, COARSE)  # it must find what `former_keys` has
        revisions = [until, *(revision for revision in revisions if revision < until)] if until >= self.oldest else []
        alive = 0
        while revisions:
            counts = self._counts({"key": key, "revision": revision} for revision in revisions)
            position = next((position for position, count in enumerate(counts) if count), None)
            if position is None:
                break
            alive = revisions[position]
            last = revisions[position - 1] - 1 if position else alive
            revisions = list(range(last, alive, -1 - (last - alive) // TOGETHER)) if position else []
            revisions += [alive] if revisions else []
        return alive

    def version(self, key: bytes, revision: int) -> Version | None:
        """See `Source`."""
        pairs = self._call("KV/Range", key=key, revision=revision).kvs if revision >= self.oldest else ()
        versions = (Version(pair.create_revision, pair.mod_revision, pair.value) for pair in pairs if not pair.lease)
        return next(versions, None)

    def keys(self, prefix: bytes, revision: int) -> Iterator[bytes]:
        """See `Source`."""
        page: Page | None = Page(prefix, len(prefix), TOGETHER)
        while page and page.key.startswith(prefix):
            page = page._replace(depth=max(page.depth, len(prefix)), limit=TOGETHER)
            ends = {"key": page.key, "range_end": min(page.range_end, _end_of(prefix))}
            answer = self._call("KV/Range", **ends, limit=TOGETHER, revision=revision, keys_only=True)
            pairs = with_leases(partial(self._call, "KV/Range"), answer, revision)
            yield from (pair.key for pair in pairs if not pair.lease)
            page = page.following([pair.key for pair in answer.kvs], 1, answer.count)

    def former_keys(self, prefix: bytes) -> set[bytes]:
        """See `Source`. Keys are only read at the oldest revision, and where their number has gone down."""
        revisions = probes(self.revision, self.oldest, COARSE)
        ends = {"key": prefix, "range_end": _end_of(prefix)}
        counts = list(self._counts({**ends, "revision": revision} for revision in revisions))
        peaks = {revisions[older] for older in range(1, len(revisions)) if counts[older] > counts[older - 1]}
        peaks |= {self.oldest} if counts[-1] else set()
        return {key for revision in peaks for key in self.keys(prefix, revision)}

    def existing(self, keys: Sequence[bytes]) -> set[bytes]:
        """Return those of some keys that exist now."""
        counts = self._counts({"key": key} for key in keys)
        return {key for key, count in zip(keys, counts, strict=True) if count}

    def _counts(self, ranges: Iterable[dict[str, Any]]) -> Iterator[int]:
        remaining = iter(ranges)
        while batch := list(islice(remaining, TOGETHER)):
            requests = [{"request_range": {**fields, "count_only": True, "serializable": True}} for fields in batch]
            yield from (response.response_range.count for response in self._call("KV/Txn", success=requests).responses)

    def _is_kept(self, revision: int) -> bool:
        try:
            call_etcd(self._client, "KV/Range", self._timeout, key=b"health", count_only=True, revision=revision)
        except EtcdRefused as error:
            if not is_refusal(error, COMPACTED):
                raise
            return False
        return True

    def _call(self, method: str, **fields: Any) -> Any:
        if method == "KV/Range":
            fields["serializable"] = True
        try:
            return call_etcd(self._client, method, self._timeout, **fields)
        except EtcdRefused as error:
            if not is_refusal(error, COMPACTED):
                raise
            raise EtcdRefused(f"{NAME} was compacted while it was read", remedy="run the same command again") from error


def _end_of(prefix: bytes) -> bytes:
    """Return the first key after those in a folder, whose name ends with a slash."""
    return prefix[:-1] + b"0"
