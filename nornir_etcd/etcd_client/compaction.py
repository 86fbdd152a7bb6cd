"""Reads the key in which Kubernetes API servers record their compactions, and the hashes that etcd keeps of those."""

from __future__ import annotations

import time
from typing import TYPE_CHECKING

from nornir_etcd.etcd.answers import HashKv
from nornir_etcd.etcd_client.errors import COMPACTED, is_refusal
from nornir_etcd.etcd_client.lease import read_key
from nornir_etcd.etcd_client.revisions import is_compacted
from nornir_etcd.etcd_client.rpc import call_etcd, hash_kv
from nornir_etcd.exceptions import EtcdRefused

if TYPE_CHECKING:
    from etcd3 import MultiEndpointEtcd3Client

COMPACTED_KEY = b"compact_rev_key"
"""The key to which an API server writes a revision before it compacts etcd up to that revision.

The first value is 0, and no compaction follows it (staging/src/k8s.io/apiserver/pkg/storage/etcd3/compact.go).
"""
SECONDS_TO_COMPACT = 1.0
"""The time that an API server is given between writing `COMPACTED_KEY` and compacting."""
MAX_RECORDS = 3
"""The versions of `COMPACTED_KEY` to read: one whose compaction is about to begin, the last one, and the one before."""


def is_compacted_by_apiserver(client: MultiEndpointEtcd3Client, compacted: int, *, timeout: float) -> bool:
    """Return whether an API server has written a revision to `COMPACTED_KEY`, and etcd is compacted up to it.

    Args:
        client: the client of the connection plugin `etcd`.
        compacted: a revision up to which etcd is known to be compacted; 0 if there is none.
        timeout: the time limit in seconds for each request.

    Raises:
        EtcdError: a call failed; the subclass shows why.
    """
    record = read_key(client, COMPACTED_KEY, timeout=timeout)
    if record is None or (revision := _recorded_revision(record.value)) is None:
        return False
    if revision <= compacted:
        return True
    if revision > record.mod_revision:  # An API server cannot have seen a revision later than its own write.
        return False
    time.sleep(SECONDS_TO_COMPACT)
    return is_compacted(client, revision - 1, timeout=timeout)


def read_kept_hash(client: MultiEndpointEtcd3Client, revision: int, *, timeout: float) -> HashKv | None:
    """Return the hash that a member has kept from its compaction at a revision; None if it has none. It never scans.

    From 3.5.5 on, a member remembers the hashes of its last ten compactions until it stops (hashStorage in
    server/storage/mvcc/hash.go). It refuses any other compacted revision, but scans for one that it can still read.

    Raises:
        EtcdError: a call failed; the subclass shows why.
    """
    if not is_compacted(client, revision, timeout=timeout):
        return None
    try:
        return hash_kv(client, revision=revision, timeout=timeout)._replace(is_kept=True)
    except EtcdRefused as error:
        if is_refusal(error, COMPACTED):
            return None
        raise


def find_past_compaction(client: MultiEndpointEtcd3Client, *, timeout: float) -> int | None:
    """Return the newest revision in the history of `COMPACTED_KEY` that can no longer be read; None if there is none.

    This is usually the previous value, because the revision of the last compaction itself can still be read.

    Raises:
        EtcdError: a call failed; EtcdRefused if that history is compacted, or the client may not read the key.
    """
    read_at = 0
    for _ in range(MAX_RECORDS):
        records = call_etcd(client, "KV/Range", timeout, key=COMPACTED_KEY, revision=read_at, serializable=True).kvs
        revision = _recorded_revision(records[0].value) if records else None
        if not revision or revision > records[0].mod_revision:
            return None
        if is_compacted(client, revision, timeout=timeout):
            return revision
        read_at = records[0].mod_revision - 1
    return None


def _recorded_revision(value: bytes) -> int | None:
    return int(value) if value.isdigit() and len(value) <= len(str(2**63)) else None
