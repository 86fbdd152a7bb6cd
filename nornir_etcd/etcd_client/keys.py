"""Lists keys with their leases, and without their values."""

from collections.abc import Callable
from typing import Any

_BY_VALUE = 4
"""RangeRequest.SortTarget.VALUE in etcd's rpc.proto."""


def with_leases(read_range: Callable[..., Any], answer: Any) -> list[Any]:
    """Return the keys of an answer to a request with `keys_only`, each with its lease.

    From 3.7 on, etcd answers such a request from its index, which has no leases, unless it has to sort by value
    (FastKeysOnly in server/etcdserver/txn/range.go). That order would change which keys a limit selects, so the keys of
    the answer are read a second time. Asking for the release instead would also take a request, and may need root.

    Args:
        read_range: calls KV/Range with the fields of a request.
        answer: the answer, sorted by key.
    """
    pairs = list(answer.kvs)
    if not pairs or any(pair.lease for pair in pairs):
        return pairs
    ends = {"key": pairs[0].key, "range_end": pairs[-1].key + b"\0" if pairs[1:] else b""}
    again = read_range(**ends, revision=answer.header.revision, keys_only=True, sort_target=_BY_VALUE)
    return sorted(again.kvs, key=lambda pair: pair.key)
