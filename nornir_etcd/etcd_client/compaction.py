"""Checks the key in which Kubernetes API servers record their last compaction of etcd."""

from __future__ import annotations

import time
from typing import TYPE_CHECKING

from nornir_etcd.etcd_client.errors import COMPACTED, is_refusal
from nornir_etcd.etcd_client.lease import read_key
from nornir_etcd.etcd_client.rpc import call_etcd
from nornir_etcd.exceptions import EtcdRefused

if TYPE_CHECKING:
    from etcd3 import MultiEndpointEtcd3Client

COMPACTED_KEY = b"compact_rev_key"
"""The key to which an API server writes a revision before it compacts etcd up to that revision.

The first value is 0, and no compaction follows it (staging/src/k8s.io/apiserver/pkg/storage/etcd3/compact.go).
"""
SECONDS_TO_COMPACT = 1.0
"""The time that an API server is given between writing `COMPACTED_KEY` and compacting."""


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
    if record is None or not record.value.isdigit() or len(record.value) > len(str(2**63)):
        return False
    revision = int(record.value)
    if revision <= compacted:
        return True
    if revision > record.mod_revision:  # An API server cannot have seen a revision later than its own write.
        return False
    time.sleep(SECONDS_TO_COMPACT)
    try:
        call_etcd(client, "KV/Range", timeout, key=COMPACTED_KEY, revision=revision - 1)
    except EtcdRefused as error:
        if is_refusal(error, COMPACTED):
            return True
        raise
    return False
