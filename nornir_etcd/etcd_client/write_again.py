"""Replays the writes of a lost cluster on the new cluster, unless their keys have been changed since."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from functools import cache, partial
from typing import TYPE_CHECKING, Any, NamedTuple

from nornir_etcd.etcd_client import messages
from nornir_etcd.etcd_client.permissions import covers, writable_keys
from nornir_etcd.etcd_client.revisions import oldest_revision
from nornir_etcd.etcd_client.rpc import auth_enabled, call_etcd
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


class _Baseline:
    """Knows for each key the revision after which a change must have come from another client.

    Args:
        since: that revision for the keys that the replay has not written.
        oldest: the oldest revision that etcd can still read.
    """

    def __init__(self, since: int, oldest: int) -> None:
        self.oldest = oldest
        self._since = since
        self._written: dict[KeyRange, int] = {}
        self._ranges: set[KeyRange] = set()

    def record(self, write: Write, revision: int) -> None:
        """Note that the replay has made a write at this revision."""
        self._written.update(dict.fromkeys(write.keys, revision))
        self._ranges.update(keys for keys in write.keys if keys.end)

    def revision_of(self, keys: KeyRange) -> int:
        """Return the revision of the replay's last write to all of these keys, or else `since`."""
        revisions = [self._written.get(keys, self._since)]
        if not keys.end:
            revisions += [self._written[written] for written in self._ranges if covers([written], keys)]
        return max(revisions)


def repeat_writes(
    client: MultiEndpointEtcd3Client, writes: Iterable[Write], *, since: int, timeout: float
) -> list[WriteOutcome]:
    """Replay writes in order, each in its own transaction, and return their outcomes.

    A deletion counts as a change, unless the key was also created after `since`, or the deletion has been compacted.

    etcd checks permissions only when it applies an entry (server/etcdserver/apply_auth.go), so a log also has the
    requests that were denied. If authentication is on, a write is therefore only replayed if its user may make it.

    Args:
        client: the client of the connection plugin `etcd`.
        writes: the writes of the lost cluster.
        since: any revision from the lost cluster's last to the new cluster's first. A key that changed after this
            revision is skipped, unless an earlier write of this replay changed it.
        timeout: the time limit in seconds for each transaction.

    Raises:
        EtcdError: the member does not answer. It is safe to run again, because no write is applied twice.
    """
    baseline = _Baseline(since, oldest_revision(client, timeout=timeout))
    has_users = auth_enabled(client, timeout=timeout)
    writable = cache(partial(writable_keys, client, timeout=timeout))
    outcomes = []
    for write in writes:
        reason = "etcd does not allow repeating it"
        if write.operation:
            try:
                denial = _denial(write, writable) if has_users else ""
                reason = denial or _repeat_write(client, write, baseline, timeout)
            except EtcdRefused as error:  # For example, the key's lease has expired.
                reason = f"etcd refuses it: {error.found}"
        outcomes.append(WriteOutcome(write, reason))
    return outcomes


def _denial(write: Write, writable: Callable[[bytes], list[KeyRange]]) -> str:
    """Return why etcd would deny a write to the user who has sent it; empty if it would not."""
    if write.user and all(covers(writable(write.user), keys) for keys in write.keys):
        return ""
    return "its user has no permission for it"


def _repeat_write(client: MultiEndpointEtcd3Client, write: Write, baseline: _Baseline, timeout: float) -> str:
    """Replay one write. Return why it was skipped; empty if it was applied, now or by an earlier run."""
    operation = messages.RequestOp.FromString(write.operation)
    reads = [{"request_range": {"key": key_range.key, "range_end": key_range.end}} for key_range in write.keys]
    unchanged = [_unchanged_condition(client, key_range, baseline, timeout) for key_range in write.keys]
    answer = call_etcd(client, "KV/Txn", timeout, compare=unchanged, success=[operation], failure=reads)
    if not answer.succeeded:
        return "" if _is_applied(write, operation, answer) else "changed since"
    if not _has_written(answer):  # A transaction may write on either branch.
        return "" if answer.responses[0].response_txn.succeeded else "its own condition does not hold"
    baseline.record(write, answer.header.revision)
    return ""


def _has_written(answer: Any) -> bool:
    """Return whether the branch that a transaction has taken does more than read."""
    others = (response for response in answer.responses if not response.HasField("response_range"))
    return any(not response.HasField("response_txn") or _has_written(response.response_txn) for response in others)


def _unchanged_condition(
    client: MultiEndpointEtcd3Client, keys: KeyRange, baseline: _Baseline, timeout: float
) -> dict[str, Any]:
    """Return the transaction's comparison that holds if no other client has changed the keys."""
    revision = baseline.revision_of(keys)
    if not keys.end:
        # A deleted key has the mod_revision 0, so only a comparison for equality notices a deletion.
        readable = max(revision, baseline.oldest)
        before = call_etcd(client, "KV/Range", timeout, key=keys.key, revision=readable, keys_only=True).kvs
        if before:
            expected = min(before[0].mod_revision, revision)  # After a compaction, even this version may be too new.
            return {"result": _EQUAL, "target": _MOD, "key": keys.key, "mod_revision": expected}
    return {"result": _LESS, "target": _MOD, "key": keys.key, "range_end": keys.end, "mod_revision": revision + 1}


def _is_applied(write: Write, operation: Any, answer: Any) -> bool:
    """Return whether the key is already as the write would leave it, for example after an earlier run."""
    current = answer.responses[0].response_range.kvs
    if write.kind == "delete":
        return not current
    return write.kind == "put" and len(current) == 1 and current[0].value == operation.request_put.value
