"""Makes the writes of a lost cluster again, if nobody has changed their keys since."""

from __future__ import annotations

from collections.abc import Iterable
from typing import TYPE_CHECKING, Any, NamedTuple

from nornir_etcd.etcd_client import messages
from nornir_etcd.etcd_client.rpc import call_etcd
from nornir_etcd.exceptions import EtcdRefused

if TYPE_CHECKING:
    from etcd3 import MultiEndpointEtcd3Client

    from nornir_etcd.etcd.raft_log import KeyRange, Write

# Compare.CompareResult and CompareTarget in etcd's api/etcdserverpb/rpc.proto
_EQUAL = 0
_LESS = 2
_MOD = 2


class WriteOutcome(NamedTuple):
    """What became of a write.

    Attributes:
        write: the write.
        reason: why it was not made again; empty if it was.
    """

    write: Write
    reason: str


def repeat_writes(
    client: MultiEndpointEtcd3Client, writes: Iterable[Write], *, since: int, timeout: float
) -> list[WriteOutcome]:
    """Make writes again, in order, each in a transaction.

    Args:
        client: `connection` of the plugin `etcd`.
        writes: the writes.
        since: the last revision of the lost cluster, or any up to the first one of the new cluster. A key that has
            changed later is left as it is, unless a write before has changed it.
        timeout: seconds for each transaction.

    Raises:
        EtcdError: the member does not answer. Writes that were made are not made twice: run again.
    """
    own_revisions: dict[bytes, int] = {}
    outcomes = []
    for write in writes:
        reason = "etcd does not allow repeating it"
        if write.operation:
            try:
                reason = _repeat_write(client, write, since, own_revisions, timeout)
            except EtcdRefused as error:  # for example, its lease has ended
                reason = f"etcd refuses it: {error.found}"
        outcomes.append(WriteOutcome(write, reason))
    return outcomes


def _repeat_write(
    client: MultiEndpointEtcd3Client, write: Write, since: int, own_revisions: dict[bytes, int], timeout: float
) -> str:
    """Make a write. Return why it was not made; empty if it was, or if an earlier run has made it."""
    operation = messages.RequestOp.FromString(write.operation)
    reads = [{"request_range": {"key": key_range.key, "range_end": key_range.end}} for key_range in write.keys]
    unchanged = [_is_unchanged_condition(key_range, since, own_revisions) for key_range in write.keys]
    answer = call_etcd(client, "KV/Txn", timeout, compare=unchanged, success=[operation], failure=reads)
    if not answer.succeeded:
        return "" if _has_value(write, operation, answer) else "changed since"
    if write.kind == "txn" and not answer.responses[0].response_txn.succeeded:
        return "its own condition does not hold"
    own_revisions.update({key_range.key: answer.header.revision for key_range in write.keys if not key_range.end})
    return ""


def _is_unchanged_condition(keys: KeyRange, since: int, own_revisions: dict[bytes, int]) -> dict[str, Any]:
    """Return the condition that nobody else has changed the keys."""
    if keys.key in own_revisions and not keys.end:
        return {"result": _EQUAL, "target": _MOD, "key": keys.key, "mod_revision": own_revisions[keys.key]}
    return {"result": _LESS, "target": _MOD, "key": keys.key, "range_end": keys.end, "mod_revision": since + 1}


def _has_value(write: Write, operation: Any, answer: Any) -> bool:
    """Whether the key has the value already, so that an earlier run has made the write."""
    current = answer.responses[0].response_range.kvs
    return write.kind == "put" and len(current) == 1 and current[0].value == operation.request_put.value
