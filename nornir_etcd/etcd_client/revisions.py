"""Finds the revisions that a member can still read. HashKV reports them too, but reads the whole database."""

from __future__ import annotations

from bisect import bisect_left
from typing import TYPE_CHECKING

from nornir_etcd.etcd_client.errors import COMPACTED, is_refusal
from nornir_etcd.etcd_client.rpc import call_etcd
from nornir_etcd.exceptions import EtcdRefused

if TYPE_CHECKING:
    from etcd3 import MultiEndpointEtcd3Client

_ANY_KEY = b"health"


def newest_revision(client: MultiEndpointEtcd3Client, *, timeout: float) -> int:
    """Return the cluster's current revision. Raise EtcdError if the member does not answer."""
    return int(call_etcd(client, "KV/Range", timeout, key=_ANY_KEY, count_only=True).header.revision)


def is_compacted(client: MultiEndpointEtcd3Client, revision: int, *, timeout: float) -> bool:
    """Return whether this member refuses to read at a revision, because it is compacted. This needs no quorum."""
    try:
        call_etcd(client, "KV/Range", timeout, key=_ANY_KEY, revision=revision, count_only=True, serializable=True)
    except EtcdRefused as error:
        if is_refusal(error, COMPACTED):
            return True
        raise
    return False


def oldest_revision(client: MultiEndpointEtcd3Client, *, timeout: float) -> int:
    """Return the revision of the last compaction, or 1 if there was none.

    The search begins at the newest revision, so it needs only a few requests just after a restore.

    Raises:
        EtcdError: a request has failed, or took more than `timeout` seconds.
    """

    def is_readable(revision: int) -> bool:
        return not is_compacted(client, revision, timeout=timeout)

    newest = newest_revision(client, timeout=timeout)
    distance = 1
    while distance < newest and is_readable(newest - distance):
        distance *= 2
    candidates = range(max(1, newest - distance + 1), newest)
    return candidates.start + bisect_left(candidates, 1, key=is_readable)
