"""Replays the writes of a lost cluster on the new cluster, unless their keys have been changed since."""

from __future__ import annotations

from collections.abc import Iterable
from typing import TYPE_CHECKING, Any, NamedTuple

from nornir_etcd.etcd_client import messages
from nornir_etcd.etcd_client.rpc import call_etcd
from nornir_etcd.exceptions import EtcdRefused

if TYPE_CHECKING:
    from etcd3 import MultiEndpointEtcd3Client

    from nornir_etcd.etcd.raft_log import KeyRange, Write

# These numbers are from Compare.CompareResult and CompareTarget in etcd's api/etcdserverpb/rpc.proto.
_EQUAL = 0
_LESS = 2
_MOD = 2


class WriteOutcome(NamedTuple):
    """The result of replaying one write.

    Attributes:
        write: the write from the lost cluster's Raft log.
        reason: why the write was skipped; empty if it was replayed.
    """

    write: Write
    reason: str


def repeat_writes(
    client: MultiEndpointEtcd3Client, writes: Iterable[Write], *, since: int, timeout: float
) -> list[WriteOutcome]:
    """Replay writes in order, each in its own transaction, and return their outcomes.

    Args:
        client: the client of the connection plugin `etcd`.
        writes: the writes of the lost cluster.
        since: any revision from the lost cluster's last to the new cluster's first. A key that changed after this
            revision is skipped, unless an earlier write of this replay changed it.
        timeout: the time limit in seconds for each transaction.

    Raises:
        EtcdError: the member does not answer. It is safe to run again, because no write is applied twice.
    """
    written_revisions: dict[bytes, int] = {}
    outcomes = []
    for write in writes:
        reason = "etcd does not allow repeating it"
        if write.operation:
            try:
                reason = _repeat_write(client, write, since, written_revisions, timeout)
            except EtcdRefused as error:  # For example, the key's lease has expired.
                reason = f"etcd refuses it: {error.found}"
        outcomes.append(WriteOutcome(write, reason))
    return outcomes


def _repeat_write(
    client: MultiEndpointEtcd3Client, write: Write, since: int, written_revisions: dict[bytes, int], timeout: float
) -> str:
    """Replay one write. Return why it was skipped; empty if it was applied, now or by an earlier run."""
    operation = messages.RequestOp.FromString(write.operation)
    reads = [{"request_range": {"key": key_range.key, "range_end": key_range.end}} for key_range in write.keys]
    unchanged = [_unchanged_condition(key_range, since, written_revisions) for key_range in write.keys]
    answer = call_etcd(client, "KV/Txn", timeout, compare=unchanged, success=[operation], failure=reads)
    if not answer.succeeded:
        return "" if _has_value(write, operation, answer) else "changed since"
    if write.kind == "txn" and not answer.responses[0].response_txn.succeeded:
        return "its own condition does not hold"
    written_revisions.update({key_range.key: answer.header.revision for key_range in write.keys if not key_range.end})
    return ""


def _unchanged_condition(keys: KeyRange, since: int, written_revisions: dict[bytes, int]) -> dict[str, Any]:
    """Return the transaction's comparison that holds if no other client has changed the keys."""
    if keys.key in written_revisions and not keys.end:
        return {"result": _EQUAL, "target": _MOD, "key": keys.key, "mod_revision": written_revisions[keys.key]}
    return {"result": _LESS, "target": _MOD, "key": keys.key, "range_end": keys.end, "mod_revision": since + 1}


def _has_value(write: Write, operation: Any, answer: Any) -> bool:
    """Return whether the key already has the write's value, which means that an earlier run replayed the write."""
    current = answer.responses[0].response_range.kvs
    return write.kind == "put" and len(current) == 1 and current[0].value == operation.request_put.value
