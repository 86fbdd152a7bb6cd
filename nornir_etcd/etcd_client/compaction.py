"""Checks the note that the API servers of Kubernetes keep about their last compaction."""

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
"""An API server notes a revision here, and then compacts (staging/src/k8s.io/apiserver/pkg/storage/etcd3/compact.go).
Its first note is 0, without a compaction."""
SECONDS_TO_COMPACT = 1.0
"""Time for an API server between its two requests."""


def has_noted_compaction(client: MultiEndpointEtcd3Client, compacted: int, *, timeout: float) -> bool:
    """Return whether an API server has noted a revision, and etcd is compacted up to it.

    Args:
        client: `connection` of the plugin `etcd`.
        compacted: a revision up to which etcd is known to be compacted; 0 if there is none.
        timeout: seconds for each request.

    Raises:
        EtcdError: one of its subclasses.
    """
    note = read_key(client, COMPACTED_KEY, timeout=timeout)
    if note is None or not note.value.isdigit() or len(note.value) > len(str(2**63)):
        return False
    revision = int(note.value)
    if revision <= compacted:
        return True
    if revision > note.mod_revision:  # no API server has seen that revision
        return False
    time.sleep(SECONDS_TO_COMPACT)
    try:
        call_etcd(client, "KV/Range", timeout, key=COMPACTED_KEY, revision=revision - 1)
    except EtcdRefused as error:
        if is_refusal(error, COMPACTED):
            return True
        raise
    return False
