"""Lists keys with their leases, and without their values."""

from collections.abc import Callable
from typing import Any

_SORT_BY_VALUE = 4
"""RangeRequest.SortTarget.VALUE in etcd's rpc.proto."""


def read_key_leases(read_range: Callable[..., Any], answer: Any) -> list[Any]:
    """Return the keys of a `keys_only` Range response with their leases, which may take a second request.

    From 3.7 on, etcd answers such a request from its index, which has no leases, unless it has to sort by value
    (FastKeysOnly in server/etcdserver/txn/range.go). Sorting the first request by value would change which keys its
    limit selects, so the returned keys are read a second time. Asking for etcd's release first would also take a
    request, and may need the role root.

    Args:
        read_range: a function that calls KV/Range with the given request fields.
        answer: the response to the first request, sorted by key.
    """
    pairs = list(answer.kvs)
    if not pairs or any(pair.lease for pair in pairs):
        return pairs
    key_range = {"key": pairs[0].key, "range_end": pairs[-1].key + b"\0" if pairs[1:] else b""}
    second_answer = read_range(**key_range, revision=answer.header.revision, keys_only=True, sort_target=_SORT_BY_VALUE)
    return sorted(second_answer.kvs, key=lambda pair: pair.key)
